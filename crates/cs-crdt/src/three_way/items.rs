//! Matches the items of three versions of a list (CRDT-29).

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::{
    rows::Names,
    tree::{Body, Entries, Node},
};
use crate::diff::Search;
use crate::identity::{Field, Item, Key, Origin, Shape, origins, unique};

/// Names the items of a list. An item of the base is named by its index. Returns `None` if the list
/// can only be chosen as a whole.
///
/// Also returns the names that are in doubt, since their items may be different records. Edits of
/// both sides must not be combined in them.
pub(crate) fn by_identity(
    versions: [&Entries<'_>; 3],
    has_base: bool,
    searches: &mut [Search; 2],
) -> Option<(Names, BTreeSet<u32>)> {
    let [base, left, right] = versions.map(|list| list.all.iter().map(|it| &it.value).collect::<Vec<_>>());
    let places: Vec<u32> = (0..base.len() as u32).collect();
    let all = || base.iter().chain(&left).chain(&right);
    let is_plain = |item: &&Node<'_>| matches!(item.shape(), Shape::Flag | Shape::Number(_));
    if base.len() == left.len() && base.len() == right.len() && all().all(is_plain) {
        // The list may be a point, a colour or the days of a week: each index has its own meaning.
        return Some(([places.clone(), places.clone(), places], BTreeSet::new()));
    }
    let key = Key::choose(&[&base, &left, &right]);
    if !has_base && !all().all(|item| key.tells_apart(*item)) {
        return None;
    }
    let left = Side::new(&key, &base, left, base.len(), &mut searches[0]);
    let mut right = Side::new(&key, &base, right, base.len() + left.items.len(), &mut searches[1]);
    right.share_additions(&left, &key);
    if left.may_repeat(&right, &key)
        || left.may_revive(&right, &base, &key)
        || right.may_revive(&left, &base, &key)
    {
        return None;
    }
    let unproven = left.unproven().chain(right.unproven());
    let doubted = unproven.filter(|it| it.origin != Origin::New || !key.is_id_of(it.node));
    let names = |side: &Side<'_>| side.items.iter().map(|item| item.name).collect();
    Some(([places, names(&left), names(&right)], doubted.map(|item| item.name).collect()))
}

struct Named<'a> {
    node: &'a Node<'a>,
    origin: Origin,
    name: u32,
}

/// One of the two edited versions.
struct Side<'a> {
    items: Vec<Named<'a>>,
}

impl<'a> Side<'a> {
    /// New items get names from `fresh` on.
    fn new(
        key: &Key<'a>,
        base: &[&'a Node<'a>],
        nodes: Vec<&'a Node<'a>>,
        fresh: usize,
        search: &mut Search,
    ) -> Self {
        let kinds = |nodes: &[&Node<'_>]| nodes.iter().map(|node| node.kind).collect::<Vec<_>>();
        let origins = origins(key, base, &nodes, (0, 0), || search.hunks(&kinds(base), &kinds(&nodes)));
        let items = nodes.into_iter().zip(origins).zip(fresh..).map(|((node, origin), fresh)| Named {
            node,
            origin,
            name: origin.index().unwrap_or(fresh) as u32,
        });
        Self { items: items.collect() }
    }

    /// The items that are not known to be in the base.
    fn unproven(&self) -> impl Iterator<Item = &Named<'a>> {
        self.items.iter().filter(|item| !matches!(item.origin, Origin::Same(_)))
    }

    /// The indexes of new items, by the item of the base that they follow.
    fn additions(&self) -> BTreeMap<Option<usize>, Vec<usize>> {
        let (mut runs, mut after) = (BTreeMap::<_, Vec<_>>::new(), None);
        for (at, item) in self.items.iter().enumerate() {
            match item.origin.index() {
                None => runs.entry(after).or_default().push(at),
                index => after = index,
            }
        }
        runs
    }

    /// Gives one name to items that both sides added: records that alone have the same key, and
    /// other equal items at the start or the end of what both put at one place.
    fn share_additions(&mut self, other: &Self, key: &Key<'a>) {
        let keys = |side: &Self| {
            let new = side.items.iter().zip(0..).filter(|(item, _)| item.origin == Origin::New);
            unique(new.map(|(item, at)| (key.of(item.node).filter(|_| key.tells_apart(item.node)), at)))
        };
        let theirs = keys(other);
        let mut pairs: Vec<(usize, usize)> =
            keys(self).into_iter().filter_map(|(key, at)| at.zip(*theirs.get(&key)?)).collect();
        let runs = other.additions();
        let kind = |side: &Self, at: usize| side.items.get(at).map(|item| item.node.kind);
        let is_equal = |(a, b): &(&usize, &usize)| kind(self, **a) == kind(other, **b);
        for (after, mine) in self.additions() {
            let Some(theirs) = runs.get(&after) else { continue };
            let head = mine.iter().zip(theirs).take_while(is_equal);
            let rest = mine.len().min(theirs.len()) - head.clone().count();
            let tail = mine.iter().rev().zip(theirs.iter().rev()).take(rest).take_while(is_equal);
            pairs.extend(head.chain(tail).map(|(a, b)| (*a, *b)));
        }
        for (mine, theirs) in pairs {
            if let (Some(mine), Some(theirs)) = (self.items.get_mut(mine), other.items.get(theirs)) {
                mine.name = theirs.name;
            }
        }
    }

    /// Whether both sides brought in the same key or value under different names. The result would
    /// have it twice.
    fn may_repeat(&self, other: &Self, key: &Key<'a>) -> bool {
        let own = |side: &Self, other: &Self| -> BTreeSet<_> {
            let shared: BTreeSet<u32> = other.unproven().map(|item| item.name).collect();
            let own = side.unproven().filter(|item| !shared.contains(&item.name)).map(|item| item.node);
            own.map(|node| key.of(node).filter(|_| key.tells_apart(node)).ok_or(node.kind)).collect()
        };
        !own(self, other).is_disjoint(&own(other, self))
    }

    /// Whether an item that seems to be gone on both sides may live on here in an edited form. A
    /// record may have moved as well, while another item must still be in its place.
    fn may_revive(&self, other: &Self, base: &[&'a Node<'a>], key: &Key<'a>) -> bool {
        let shared: BTreeSet<u32> = other.unproven().map(|item| item.node.kind).collect();
        if self.unproven().all(|item| shared.contains(&item.node.kind)) {
            return false;
        }
        let [mine, theirs] = [self, other].map(|side| -> BTreeMap<usize, Origin> {
            side.items.iter().filter_map(|item| Some((item.origin.index()?, item.origin))).collect()
        });
        let mut gone =
            base.iter().zip(0..).filter(|(_, at)| !mine.contains_key(at) && !theirs.contains_key(at));
        gone.any(|(item, at)| match item.shape() {
            Shape::Record => !key.is_id_of(*item),
            _ => mine.range(..at).next_back().is_some_and(|(_, before)| !matches!(before, Origin::Same(_))),
        })
    }
}

impl<'a> Item<'a> for &'a Node<'a> {
    type Value = u32;

    fn value(self) -> u32 {
        self.kind
    }

    fn shape(self) -> Shape {
        match self.text.as_bytes().first() {
            Some(b'{' | b'[') => Shape::Record,
            Some(b'"') => Shape::String,
            Some(b't' | b'f' | b'n') => Shape::Flag,
            _ => Shape::Number(self.text.parse().ok()),
        }
    }

    fn fields(self) -> impl Iterator<Item = (Field<'a>, Self)> {
        let entries = match &self.body {
            Body::List(entries) | Body::Object(entries) => entries.all.as_slice(),
            Body::Scalar => &[],
        };
        entries.iter().enumerate().map(|(at, entry)| {
            (entry.key.as_ref().map_or(Field::Index(at), |(key, _)| Field::Member(key)), &entry.value)
        })
    }
}
