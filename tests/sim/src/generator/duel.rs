//! Two devices that are apart rename, swap, delete and edit the same few things.
//!
//! Each names only what its own folder has. Other steps take every rename as known to all, and so seldom meet like this.

use std::collections::BTreeSet;

use super::steps::edit_of;
use super::tree::Kind;
use super::{Draw, Feature, Role};
use crate::{Action, Onto, Step};

/// How many names there are. The first two are in use at the start.
const NAMES: usize = 4;

struct Duel<'a> {
    draw: &'a mut Draw,
    kind: Kind,
    /// Whether each thing is in a directory, which is renamed in its place.
    is_wrapped: bool,
}

/// Returns the steps of a duel, which begin with a rest.
pub(super) fn duel(draw: &mut Draw) -> Vec<Step> {
    let mut kinds = vec![Kind::File];
    kinds.extend(draw.has(Feature::Texts).then_some(Kind::Text));
    if draw.has(Feature::Groups) {
        kinds.extend([Kind::Repository, Kind::Database].repeat(3));
    }
    let mut devices = draw.all(&[Role::Device]).into_iter().cycle();
    let Some((first, second)) = devices.next().zip(devices.next()) else { return Vec::new() };
    let mut duel = Duel { kind: draw.chance.pick(&kinds), is_wrapped: draw.chance.one_in(4), draw };
    let mut opening = vec![duel.edit(first, 0), duel.edit(second, 1), Action::Rest];
    opening.extend((0..2).filter_map(|name| duel.program([first, second], name)));
    opening.push(Action::Partition { sides: 1 << first });
    let mut steps = Vec::from_iter(opening.into_iter().map(|action| Step { after_ms: 500, action }));
    let mut sides = [first, second].map(|node| (node, BTreeSet::from([0, 1])));
    let has_swaps = duel.draw.has(Feature::Swaps);
    for _ in 0..2 + duel.draw.chance.below(4) {
        let (node, used) = &mut sides[duel.draw.chance.index(2)];
        steps.extend(duel.fault(*node).map(|action| Step { after_ms: 3_000, action }));
        let action = if has_swaps { duel.swap_or_edit(*node) } else { duel.turn(*node, used) };
        steps.push(Step { after_ms: duel.draw.chance.pick(&[20, 3_000, 3_000]), action });
    }
    if has_swaps {
        steps.extend(duel.reunion([first, second]));
    }
    steps
}

/// Returns the steps by which a new device joins before anybody has decided the duel.
pub(super) fn newcomer(draw: &mut Draw) -> [Step; 2] {
    let inviter = draw.one(&[Role::Device]);
    draw.roles.push(Role::Device);
    let join = draw.admission(inviter, draw.roles.len() - 1, 0);
    [
        Step { after_ms: 3_000, action: Action::Heal },
        Step { after_ms: draw.chance.pick(&[0, 30_000]), action: join },
    ]
}

impl Duel<'_> {
    /// Returns a fault, after which the next turn happens unseen or cannot be signed.
    fn fault(&mut self, node: usize) -> Option<Action> {
        let down_ms = 5_000;
        if self.draw.has(Feature::DamagedDevices) && self.draw.chance.one_in(3) {
            return Some(Action::LoseIndex { node, down_ms });
        }
        (self.draw.has(Feature::Crashes) && self.draw.chance.one_in(4))
            .then_some(Action::Kill { node, down_ms })
    }

    /// Returns what a user does next, whose folder has the names `used`.
    fn turn(&mut self, node: usize, used: &mut BTreeSet<usize>) -> Action {
        let (name, other) = (self.draw.chance.index(NAMES), self.draw.chance.index(NAMES));
        let from = used.range(name..).chain(used.iter()).next().copied().filter(|from| *from != other);
        let Some(from) = from.filter(|_| !self.draw.chance.one_in(5)) else {
            used.insert(other);
            return self.edit(node, other);
        };
        let onto = if used.contains(&other) { Onto::Exchange } else { Onto::FreeName };
        if self.draw.chance.one_in(6) {
            used.remove(&from);
            return Action::Delete { node, space: 0, path: self.path(from) };
        }
        if used.insert(other) {
            used.remove(&from);
        }
        Action::Rename { node, space: 0, from: self.path(from), to: self.path(other), onto }
    }

    fn swap_or_edit(&mut self, node: usize) -> Action {
        let name = self.draw.chance.index(2);
        if self.draw.chance.one_in(3) {
            return self.edit(node, name);
        }
        Action::Rename {
            node,
            space: 0,
            from: self.path(name),
            to: self.path(1 - name),
            onto: Onto::Exchange,
        }
    }

    /// Lets the devices connect again, and returns the turns that happen just then.
    fn reunion(&mut self, devices: [usize; 2]) -> Vec<Step> {
        let mut steps = vec![Step { after_ms: self.draw.chance.pick(&[200, 3_000]), action: Action::Heal }];
        for _ in 0..1 + self.draw.chance.below(2) {
            let node = self.draw.chance.pick(&devices);
            let longest_ms = self.draw.chance.pick(&[100, 600, 2_000]);
            steps
                .push(Step { after_ms: self.draw.chance.below(longest_ms), action: self.swap_or_edit(node) });
        }
        steps
    }

    fn edit(&mut self, node: usize, name: usize) -> Action {
        let path = self.thing(name);
        edit_of(self.draw, self.kind, (node, 0), path)
    }

    /// Perhaps gives a repository a program, which waits on the other device.
    fn program(&mut self, devices: [usize; 2], name: usize) -> Option<Action> {
        (self.kind == Kind::Repository && self.draw.chance.one_in(2)).then(|| {
            let (node, is_hook) = (self.draw.chance.pick(&devices), self.draw.chance.one_in(2));
            Action::AddProgram { node, space: 0, path: self.thing(name), is_hook }
        })
    }

    fn thing(&self, name: usize) -> String {
        let inner = if self.is_wrapped { format!("/{}", self.kind.name(0)) } else { String::new() };
        self.path(name) + &inner
    }

    fn path(&self, name: usize) -> String {
        format!("duel/{}", if self.is_wrapped { Kind::Dir } else { self.kind }.name(name))
    }
}
