//! Makes a random script from a seed.
//!
//! A seed first draws its world: features, machines, limits, and a weight for each kind of step. Most
//! features are off in most worlds, so the others meet often (Groce et al., "Swarm Testing", 2012).

mod duel;
mod features;
mod steps;
mod tree;

use crate::{Action, BUCKET, Chance, DISK, Means, Onto, Script, Step, System};
pub use features::{Feature, PRESETS};
use steps::{Make, STEPS};
pub(crate) use tree::{GUEST_DIR, MOVED_OUT, PRIVATE_NAMES, guest_dir_of};
use tree::{SUBJECTS, Tree};

/// The most spaces in a world, without that of the guests.
const SPACES_MAX: usize = 3;

/// The number of the space that guests get.
pub(crate) const GUEST_SPACE: usize = SPACES_MAX;

/// What a caller fixes about random worlds. The seed draws the rest.
#[derive(Clone, Debug)]
pub struct Generator {
    /// The features of every world.
    pub features: Option<Vec<Feature>>,
    /// The number of machines.
    pub nodes: Option<usize>,
    /// The number of steps after the machines have joined.
    pub steps: usize,
}

impl Generator {
    /// Returns the features of a seed's world.
    #[must_use]
    pub fn features(&self, seed: u64) -> Vec<Feature> {
        let mut chance = Chance::new(seed, "features");
        match &self.features {
            Some(chosen) => features::of_chosen(&mut chance, chosen),
            None => features::draw(&mut chance),
        }
    }

    /// Returns the script of a seed.
    #[must_use]
    pub fn script(&self, seed: u64) -> Script {
        let mut draw = Draw::new(seed, self.features(seed), self.nodes);
        let mut steps =
            Vec::from_iter(draw.settings().into_iter().map(|action| Step { after_ms: 0, action }));
        steps.extend(draw.opening().into_iter().map(|action| Step { after_ms: 1_500, action }));
        // A machine that recovers needs the next free number.
        let has_room = !draw.has(Feature::Losses) && self.nodes.is_none();
        if draw.has(Feature::Duels) {
            steps.extend(duel::duel(&mut draw));
            if has_room && draw.has(Feature::Groups) && Chance::new(seed, "newcomer").one_in(2) {
                steps.extend(duel::newcomer(&mut draw));
            }
            steps.push(Step { after_ms: 3_000, action: Action::Rest });
        }
        let urn = if draw.has(Feature::CloseUps) {
            let first = [steps::edit_subject(&mut draw), Action::Rest];
            steps.extend(first.map(|action| Step { after_ms: 0, action }));
            draw.few_kinds()
        } else {
            draw.all_kinds()
        };
        let longest_ms = draw.chance.pick(&[2_000, 6_000, 30_000]);
        let second_guest_at = (has_room && draw.has(Feature::Guests))
            .then(|| Chance::new(seed, "second guest").index(2 * self.steps + 1));
        for at in 0..self.steps {
            if second_guest_at == Some(at) {
                steps.extend(draw.second_guest());
            }
            let most_ms = if draw.chance.one_in(3) { longest_ms } else { 250 };
            let make = draw.chance.pick(&urn);
            draw.choose_user();
            let is_at_once = draw.has(Feature::Bursts) && draw.chance.one_in(2);
            let after_ms = if is_at_once { 0 } else { draw.chance.below(most_ms) };
            steps.push(Step { after_ms, action: make(&mut draw) });
        }
        Script { seed, nodes: draw.roles.len(), steps }
    }
}

/// The file that a host deletes in the directory of guests, some seconds before it invites one.
pub(crate) const FLEETING: &str = "fleeting";

/// As what a machine enters the first space.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It only lets the others find each other, so any device can be lost.
    Bootstrap,
    Device,
    /// A device that cannot read what was written before it joined.
    LateDevice,
    Keeper,
    Guest,
    /// It is in no space, and users may attach it as a hub.
    Server,
}

/// The world of one seed, while its steps are drawn.
struct Draw {
    chance: Chance,
    features: Vec<Feature>,
    roles: Vec<Role>,
    spaces: usize,
    stores: &'static [&'static str],
    tree: Tree,
    /// How many steps a user takes in a row, on average.
    turn: u64,
    /// The device and the space of the present step.
    node: usize,
    space: usize,
}

impl Draw {
    fn new(seed: u64, features: Vec<Feature>, nodes: Option<usize>) -> Self {
        let mut chance = Chance::new(seed, "script");
        let has = |feature| features.contains(&feature);
        let cast = [
            (Role::Bootstrap, has(Feature::Losses) && nodes != Some(1)),
            (Role::Device, true),
            (Role::Keeper, has(Feature::Keepers)),
            (Role::Device, true),
            (Role::Guest, has(Feature::Guests)),
            (Role::Keeper, has(Feature::Keepers) && chance.one_in(2)),
            (Role::LateDevice, has(Feature::LateDevices)),
            (Role::Keeper, has(Feature::Keepers) && chance.one_in(2)),
            (Role::Server, has(Feature::Teams)),
            (Role::Server, has(Feature::Teams)),
        ];
        let mut roles =
            Vec::from_iter(cast.into_iter().filter_map(|(role, is_cast)| is_cast.then_some(role)));
        let further = chance.pick(&[0, 0, 0, 0, 1, 1, 1, 3]) + usize::from(has(Feature::OwnDevices));
        roles.resize(nodes.unwrap_or(roles.len() + further), Role::Device);
        let spaces = if has(Feature::Spaces) { roles.len().div_ceil(4).min(SPACES_MAX) } else { 1 };
        let stores = chance.pick(&[&[DISK][..], &[BUCKET], &[DISK, BUCKET], &[DISK, BUCKET]]);
        let subject = has(Feature::CloseUps).then(|| chance.pick(&SUBJECTS));
        let tree = Tree::new(Chance::new(seed, "tree"), has(Feature::Guests), subject);
        let turn = chance.pick(&[1, 2, 6]);
        Self { chance, features, roles, spaces, stores, tree, turn, node: 0, space: 0 }
    }

    fn has(&self, feature: Feature) -> bool {
        feature == Feature::Files || self.features.contains(&feature)
    }

    /// Returns the kinds of steps of all features, each as often as it weighs in this world.
    fn all_kinds(&mut self) -> Vec<Make> {
        let mut urn = Vec::new();
        for (feature, weight, make) in STEPS {
            if self.has(*feature) {
                urn.extend(std::iter::repeat_n(*make, weight * self.chance.pick(&[1, 2, 4, 8])));
            }
        }
        urn
    }

    /// The same for a close-up.
    fn few_kinds(&mut self) -> Vec<Make> {
        let all = Vec::from_iter(STEPS.iter().filter(|it| self.has(it.0)).map(|it| it.2));
        let mut urn = Vec::from_iter((0..5).map(|_| self.chance.pick(&all)));
        urn.extend([steps::edit_subject as Make; 4]);
        urn.extend((0..3).map(|_| self.chance.pick(&steps::AT_SUBJECT)));
        urn
    }

    /// Returns the actions that must come before any folder is opened.
    fn settings(&mut self) -> Vec<Action> {
        let settings = [
            (Feature::SmallLimits, Action::UseSmallLimits),
            (Feature::RareScans, Action::ScanRarely),
            (Feature::NoRoom, Action::EvictAtOnce),
        ];
        let mut actions = Vec::from_iter(settings.into_iter().filter(|it| self.has(it.0)).map(|it| it.1));
        if self.has(Feature::Systems) {
            let systems =
                [System::Linux, System::Windows, self.chance.pick(&[System::Apfs, System::HfsPlus])];
            let in_turn = systems.into_iter().cycle().skip(self.chance.index(systems.len()));
            actions.extend(
                (0..self.roles.len()).zip(in_turn).map(|(node, system)| Action::Install { node, system }),
            );
        }
        actions
    }

    /// Returns the actions by which the machines share and join, without faults.
    fn opening(&mut self) -> Vec<Action> {
        let devices = self.all(&[Role::Device]);
        let founder = devices[0];
        let founder_of = |space: usize| devices[space % devices.len()];
        let mut actions =
            Vec::from_iter((0..self.spaces).map(|space| Action::Share { node: founder_of(space), space }));
        for path in self.tree.files() {
            actions.push(Action::Write { node: founder, space: 0, path, len: self.len() });
        }
        if self.has(Feature::Guests) && self.has(Feature::Moments) && self.chance.one_in(2) {
            // The user tidies up before the guests come.
            let (node, space, path) = (founder, 0, format!("{GUEST_DIR}/tidied"));
            actions.push(Action::Write { node, space, path: path.clone(), len: self.len() });
            actions.push(Action::NoteMoment { node, space });
            actions.push(Action::Rename {
                node,
                space,
                from: path,
                to: "tidied".into(),
                onto: Onto::FreeName,
            });
        }
        for node in founder..self.roles.len() {
            for space in 0..self.spaces {
                if space == self.home(node) || self.chance.one_in(8) {
                    let admission = self.admission(founder_of(space), node, space);
                    actions.push(self.with_damage(admission));
                }
            }
        }
        if self.has(Feature::Stores) {
            actions.extend(self.stores.iter().map(|&store| Action::Attach {
                node: founder,
                space: 0,
                store: store.into(),
            }));
        }
        if self.has(Feature::Stores) || self.has(Feature::Keepers) {
            actions.push(Action::MakePaperKey { node: founder });
        }
        actions.push(Action::NoteMoment { node: founder, space: 0 });
        if self.has(Feature::OwnDevices) {
            for pair in devices.windows(2) {
                actions.push(Action::CallOwn { node: pair[0], other: pair[1] });
                if !self.chance.one_in(4) {
                    actions.push(Action::CallOwn { node: pair[1], other: pair[0] });
                }
            }
        }
        if self.has(Feature::Restores) {
            actions.extend(devices.iter().map(|&node| Action::BackUp { node }));
        }
        actions
    }

    /// Lets some guests come just after damage that nothing has read.
    fn with_damage(&mut self, admission: Action) -> Action {
        let file = self.tree.files().into_iter().find(|path| guest_dir_of(path).is_some());
        match (admission, file) {
            (Action::JoinAsGuest { inviter, node, .. }, Some(path))
                if self.has(Feature::DamagedDevices) && self.chance.one_in(3) =>
            {
                Action::DamageBeforeGuest { inviter, node, path, at: self.number() }
            }
            (admission, _) => admission,
        }
    }

    /// Returns the steps by which another guest comes, when the directory has a past.
    fn second_guest(&mut self) -> Vec<Step> {
        self.roles.push(Role::Guest);
        let (node, guest) = (self.one(&[Role::Device]), self.roles.len() - 1);
        let (rests, space, path) = (self.chance.one_in(2), 0, format!("{GUEST_DIR}/{FLEETING}"));
        let join = self.admission(node, guest, space);
        if rests {
            return [Action::Rest, join].map(|action| Step { after_ms: 0, action }).into();
        }
        let write = Action::Write { node, space, path: path.clone(), len: 100 };
        let delete = Action::Delete { node, space, path };
        let pause = |node, paused| Action::Pause { node, space: GUEST_SPACE, paused };
        let actions = match self.has(Feature::Decisions).then(|| self.one(&[Role::Device])) {
            // The inviter has met nobody since its start.
            None => {
                let apart = Action::Partition { sides: 1 << node | 1 << guest };
                vec![write, apart, Action::Kill { node, down_ms: 100 }, delete, join]
            }
            Some(host) if host == node => vec![write, pause(node, true), delete, join],
            // Another host comes back with its own version of the file.
            Some(host) => {
                let away = Action::Stop { node: host, down_ms: 29_900 };
                vec![Action::Rest, pause(host, true), write, away, delete, join, pause(host, false)]
            }
        };
        actions.into_iter().map(|action| Step { after_ms: 10_000, action }).collect()
    }

    fn admission(&mut self, inviter: usize, node: usize, space: usize) -> Action {
        match self.roles[node] {
            Role::Bootstrap | Role::Server => Action::Heal,
            Role::Device => {
                let means = self.chance.pick(&[Means::Code, Means::Invitation, Means::Invitation]);
                Action::Join { inviter, node, space, means }
            }
            Role::LateDevice => Action::JoinLate { inviter, node, space: 0 },
            Role::Keeper => Action::Keep { inviter, node, space: 0 },
            Role::Guest => Action::JoinAsGuest { inviter, node, space: 0, part: GUEST_SPACE },
        }
    }

    /// Returns the space that a machine is sure to join.
    fn home(&self, node: usize) -> usize {
        self.all(&[Role::Device]).iter().position(|device| *device == node).map_or(0, |at| at % self.spaces)
    }

    /// Chooses who takes the next step. People often take several in a row.
    fn choose_user(&mut self) {
        if self.chance.one_in(self.turn) {
            // A machine that recovers gets the next free number.
            let has_recovered = self.has(Feature::Losses) && self.chance.one_in(6);
            self.node =
                if has_recovered { self.roles.len() } else { self.one(&[Role::Device, Role::LateDevice]) };
            self.space =
                if self.chance.one_in(8) { self.chance.index(self.spaces) } else { self.home(self.node) };
        }
    }

    fn all(&self, roles: &[Role]) -> Vec<usize> {
        (0..self.roles.len()).filter(|node| roles.contains(&self.roles[*node])).collect()
    }

    /// Returns a machine with one of these roles, or the first if none has any.
    fn one(&mut self, roles: &[Role]) -> usize {
        let all = self.all(roles);
        all.get(self.chance.index(all.len())).copied().unwrap_or(0)
    }

    fn machine(&mut self) -> usize {
        self.chance.index(self.roles.len())
    }

    /// Returns a space that a user shares only after the opening.
    fn later_space(&mut self) -> usize {
        1 + self.chance.index(SPACES_MAX - 1)
    }

    fn store(&mut self) -> String {
        self.chance.pick(self.stores).to_owned()
    }

    /// Returns the length of a file. With small limits, the long ones count as large.
    fn len(&mut self) -> usize {
        let is_long = self.chance.one_in(if self.has(Feature::LargeFiles) { 2 } else { 24 });
        if is_long { 200_000 + self.chance.index(1_300_000) } else { self.chance.index(3_000) }
    }

    /// Returns a number that chooses among things which only the world knows, such as bytes.
    fn number(&mut self) -> usize {
        self.chance.index(1 << 30)
    }

    fn down_ms(&mut self) -> u64 {
        let most = self.chance.pick(&[2_000, 2_000, 40_000]);
        1 + self.chance.below(most)
    }
}
