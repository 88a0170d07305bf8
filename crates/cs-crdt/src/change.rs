//! One author's bundle of edits: what replicas send each other.

use alloc::{boxed::Box, string::String, vec::Vec};

use crate::{
    actor::{Actor, Dot},
    path::Hop,
    places::Places,
    state::context::Seen,
    state::fold::Fold,
    state::marks::Mark,
    state::tree::Target,
    value::Scalar,
};

/// The kinds of values that a place can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// A scalar, replaced as a whole: a multi-value register.
    Register,
    /// A map from strings to places.
    Map,
    /// A list of places.
    List,
    /// Text that is edited character by character.
    Text,
    /// A set of scalars; adding wins over a concurrent removal.
    Set,
    /// A number. Concurrent increments of it add up.
    Counter,
    /// On or off; switching on wins over a concurrent switching off.
    Flag,
    /// A tree of places, whose nodes move.
    Tree,
    /// The least of all writes.
    Min,
    /// The greatest of all writes.
    Max,
    /// The sum of one number from each author.
    Sum,
    /// The union of one set from each author.
    Union,
    /// A map that is there whole or not at all. Only a [`Rule`](crate::Rule) names this kind: a
    /// document reports a record as a [`Map`](Self::Map).
    ///
    /// If one device removes a record while another edits in it, the record stays, with all its
    /// members and the edit. With [`delete_wins`](crate::Rule::delete_wins) it is gone, and
    /// [`quarantine`](crate::Document::quarantine) lists the edit. It is also gone if the list or
    /// plain map around it was removed.
    ///
    /// Write a new record as a whole. An edit of a member of a missing record returns
    /// [`NotFound`](crate::EditError::NotFound). Without `delete_wins`, the members of a removed
    /// record stay in snapshots until [`compact`](crate::Document::compact). The first release
    /// does not know records (CRDT-28).
    ///
    /// ```
    /// use cs_crdt::{Document, Path, Schema, Value};
    ///
    /// let rules = Value::from_json(r#"{"rules": [{"path": "/todo/*", "kind": "record"}]}"#)?;
    /// let mut phone = Document::new([1; 32]);
    /// phone.set_schema(Some(Schema::from_json(&rules)?));
    /// phone.merge_json(0, &Value::from_json(r#"{"todo": [{"what": "milk", "done": false}]}"#)?)?;
    /// let mut laptop = phone.fork([2; 32]);
    /// phone.edit(1, |tx| tx.remove(Path::from("todo").index(0)))?;
    /// laptop.edit(1, |tx| tx.set(Path::from("todo").index(0).key("done"), true))?;
    /// phone.merge(&laptop)?;
    /// assert_eq!(phone.to_json().to_string(), r#"{"todo":[{"done":true,"what":"milk"}]}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    Record,
    /// An array or object that is replaced as one value, such as a pair of coordinates or a variant
    /// of an enum. Concurrent writes are a conflict, and never mix. Only a [`Rule`](crate::Rule) names
    /// this kind: a document reports a [`Register`](Self::Register), and no path leads into it.
    ///
    /// Replicas of version 0.1.0 show it as a string (CRDT-30).
    Whole,
}

/// A bundle of edits by one author, which takes effect as a whole. Its dots name their authors by
/// an index into its own table of actors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The author, then the others it mentions, ascending.
    pub(crate) actors: Vec<Actor>,
    /// The counter of the first dot. The counters of an author have no gaps.
    pub(crate) first: u64,
    /// The author's wall clock, in milliseconds since 1970. Of concurrent values, the one with the
    /// latest clock is shown. Nothing proves that the clock was right.
    pub(crate) unix_ms: u64,
    /// The dots of others that the author has seen since its previous change.
    pub(crate) deps: Seen,
    /// The places that edits name. Number 0 is the root, and number i + 1 is the entry i.
    pub(crate) places: Vec<PlaceRef>,
    pub(crate) edits: Vec<Edit>,
}

/// A place, given as its parent and one step from there. The parent is listed earlier.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PlaceRef {
    pub(crate) parent: u32,
    pub(crate) hop: Hop,
}

/// One edit. It uses one dot for each item that it inserts, or one dot if it inserts none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Edit {
    pub(crate) place: u32,
    /// The dots that it replaces: those of its place, of the member of a set, or of removed
    /// elements.
    pub(crate) seen: Seen,
    pub(crate) action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Put(Scalar),
    /// Removes what it has seen, and writes nothing.
    Clear,
    /// Writes the *own mark* of a map, list, text or tree. This records that the container exists,
    /// even if it is empty.
    Make(Made),
    Increment(i64),
    Enable,
    Add(Scalar),
    Discard(Scalar),
    Insert {
        left: Option<Dot>,
        right: Option<Dot>,
        items: Vec<Item>,
    },
    Splice {
        left: Option<Dot>,
        right: Option<Dot>,
        text: Box<str>,
    },
    Remove {
        first: Dot,
        count: u64,
    },
    /// Moves a list's element between two items. `seen` has its earlier positions.
    Move {
        element: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
    },
    /// Writes to a fold register. `seen` has the earlier writes that this one replaces.
    Fold {
        fold: Fold,
        values: Box<[Scalar]>,
    },
    /// Formats text. `replaced` has the earlier marks that this one makes needless, ascending.
    Mark {
        mark: Box<Mark>,
        replaced: Vec<Dot>,
    },
    /// Creates a node of a tree.
    Plant(Target),
    /// Moves a node of a tree. `seen` has its earlier positions (*spots*), and the dots that kept
    /// it alive.
    Graft {
        node: Dot,
        from: Option<Dot>,
        target: Target,
    },
    /// Removes nodes, listed in ascending order. `seen` has the dots that kept them alive.
    Prune(Vec<Dot>),
    /// Keeps an edited node alive, even if others remove it at the same time. `seen` has the dots
    /// that kept it alive before.
    Touch(Dot),
    /// Removes the values of one kind from the place, but only those that `seen` covers.
    Drop(Kind),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Made {
    Map,
    List,
    Text,
    Tree,
}

/// A new list element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    Scalar(Scalar),
    Made(Made),
}

impl Action {
    /// How many dots the action uses.
    pub(crate) fn width(&self) -> u64 {
        match self {
            Self::Insert { items, .. } => items.len() as u64,
            Self::Splice { text, .. } => text.chars().count() as u64,
            _ => 1,
        }
    }

    /// Whether the action needs a change of version 2 (CRDT-2).
    pub(crate) fn is_later(&self) -> bool {
        match self {
            Self::Move { .. } | Self::Fold { .. } | Self::Mark { .. } | Self::Plant(_) => true,
            Self::Graft { .. } | Self::Prune(_) | Self::Touch(_) | Self::Drop(_) => true,
            Self::Make(made) => *made == Made::Tree,
            Self::Insert { items, .. } => items.contains(&Item::Made(Made::Tree)),
            _ => false,
        }
    }

    /// Whether `holds` is true for all dots that the action names.
    fn all_dots(&self, mut holds: impl FnMut(Dot) -> bool) -> bool {
        let mut all = |dots: &[Option<Dot>]| dots.iter().all(|dot| dot.is_none_or(&mut holds));
        match self {
            Self::Insert { left, right, .. } | Self::Splice { left, right, .. } => all(&[*left, *right]),
            Self::Remove { first, count } => holds(first.plus(count.saturating_sub(1))),
            Self::Move { element, left, right } => all(&[Some(*element), *left, *right]),
            Self::Mark { mark, replaced } => {
                all(&[mark.from.dot(), mark.to.dot()]) && replaced.iter().copied().all(holds)
            }
            Self::Plant(Target { parent, left, right }) => all(&[*parent, *left, *right]),
            Self::Graft { node, from, target: Target { parent, left, right } } => {
                all(&[Some(*node), *from, *parent, *left, *right])
            }
            Self::Prune(nodes) => nodes.iter().copied().all(holds),
            Self::Touch(node) => holds(*node),
            _ => true,
        }
    }

    fn dots_mut(&mut self) -> impl Iterator<Item = &mut Dot> {
        let mut more: &mut [Dot] = &mut [];
        let few: [Option<&mut Dot>; 5] = match self {
            Self::Insert { left, right, .. } | Self::Splice { left, right, .. } => {
                [left.as_mut(), right.as_mut(), None, None, None]
            }
            Self::Remove { first, .. } => [Some(first), None, None, None, None],
            Self::Move { element, left, right } => [Some(element), left.as_mut(), right.as_mut(), None, None],
            Self::Mark { mark, replaced } => {
                more = replaced;
                let Mark { from, to, .. } = &mut **mark;
                [from.dot_mut(), to.dot_mut(), None, None, None]
            }
            Self::Plant(Target { parent, left, right }) => {
                [parent.as_mut(), left.as_mut(), right.as_mut(), None, None]
            }
            Self::Graft { node, from, target: Target { parent, left, right } } => {
                [Some(node), from.as_mut(), parent.as_mut(), left.as_mut(), right.as_mut()]
            }
            Self::Touch(node) => [Some(node), None, None, None, None],
            Self::Prune(dots) => {
                more = dots;
                [None, None, None, None, None]
            }
            _ => [None, None, None, None, None],
        };
        few.into_iter().flatten().chain(more)
    }

    /// Puts lists of dots in order, after their authors were renumbered.
    fn sort_dots(&mut self) {
        match self {
            Self::Prune(dots) | Self::Mark { replaced: dots, .. } => dots.sort_unstable(),
            _ => {}
        }
    }
}

impl Change {
    /// The actor that made the change.
    pub fn author(&self) -> Actor {
        self.actors.first().copied().unwrap_or(Actor([0; 32]))
    }

    /// The actor of a dot that this change refers to, unless that is the author of the change.
    pub(crate) fn other_actor(&self, dot: Dot) -> Option<&Actor> {
        self.actors.get(dot.actor as usize).filter(|_| dot.actor > 0)
    }

    pub(crate) fn set_author(&mut self, author: Actor) {
        if let Some(first) = self.actors.first_mut() {
            *first = author;
        }
    }

    /// The author's wall clock when the change was made, in milliseconds since 1970. The clock may
    /// have been wrong.
    pub fn unix_ms(&self) -> u64 {
        self.unix_ms
    }

    /// Whether the change edits inside this element of a list.
    #[must_use]
    pub fn edits_in(&self, element: crate::Id) -> bool {
        self.places.iter().any(|place| {
            matches!(place.hop, Hop::Element(dot)
                if dot.counter == element.counter && self.actors.get(dot.actor as usize) == Some(&element.actor))
        })
    }

    /// Whether the change only clears the whole document, as far as its author had seen it.
    #[must_use]
    pub fn removes_all(&self) -> bool {
        matches!(self.edits.as_slice(), [Edit { place: 0, action: Action::Clear, .. }])
    }

    /// The counters of the first and the last dot of the change.
    pub fn counters(&self) -> (u64, u64) {
        let width = self.edits.iter().map(|edit| edit.action.width()).fold(0, u64::saturating_add);
        (self.first, self.first.saturating_add(width).saturating_sub(1))
    }

    /// Whether `holds` is true for all dots that the change refers to. They must be applied before
    /// the change. An actor may occur several times.
    pub(crate) fn all_references(&self, mut holds: impl FnMut(Dot) -> bool) -> bool {
        self.deps.iter().all(|(actor, counter)| holds(Dot::new(actor, counter)))
            && self.places.iter().all(|place| match place.hop {
                Hop::Element(dot) => holds(dot),
                Hop::Key(_) => true,
            })
            && self.edits.iter().all(|edit| edit.all_references(&mut holds))
    }

    /// Calls `visit` with each dot that the change refers to.
    pub(crate) fn visit_references(&self, mut visit: impl FnMut(Dot)) {
        self.all_references(|dot| {
            visit(dot);
            true
        });
    }

    /// Renumbers the authors of all dots: `table` has the new index for each old one.
    pub(crate) fn translate(&mut self, table: &[u32]) {
        if table.iter().zip(0..).all(|(new, old)| *new == old) {
            return;
        }
        let fix = |actor: u32| table.get(actor as usize).copied().unwrap_or(u32::MAX);
        let seen = |seen: &Seen| seen.iter().map(|(actor, counter)| Dot::new(fix(actor), counter)).collect();
        self.deps = seen(&self.deps);
        for place in &mut self.places {
            if let Hop::Element(dot) = &mut place.hop {
                dot.actor = fix(dot.actor);
            }
        }
        for edit in &mut self.edits {
            edit.seen = seen(&edit.seen);
            for dot in edit.action.dots_mut() {
                dot.actor = fix(dot.actor);
            }
            edit.action.sort_dots();
        }
    }
}

impl Edit {
    pub(crate) fn all_references(&self, mut holds: impl FnMut(Dot) -> bool) -> bool {
        self.seen.iter().all(|(actor, counter)| holds(Dot::new(actor, counter)))
            && self.action.all_dots(holds)
    }
}

/// Maximum number of actors, places and edits whose memory is kept for another draft.
const RECYCLED_MAX: usize = 24;

/// Most transactions have at most this many edits.
const FEW: usize = 6;

/// A transaction's edits with the places they are for, in the document's numbering of authors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Draft {
    pub(crate) places: Places,
    pub(crate) edits: Vec<Edit>,
    /// Empty: only memory for the change's table of actors.
    pub(crate) actors: Vec<Actor>,
}

impl Draft {
    /// Returns an empty draft. It reuses the memory of `change`, if that is small.
    pub(crate) fn recycle(change: Change) -> Self {
        let Change { mut actors, mut places, mut edits, .. } = change;
        let mut draft = Self::default();
        if actors.capacity() + places.capacity() + edits.capacity() <= RECYCLED_MAX {
            actors.clear();
            places.clear();
            edits.clear();
            (draft.actors, draft.places.list, draft.edits) = (actors, places, edits);
        }
        draft
    }

    /// Adds an edit. If it inserts right after the text or items of the edit before, it becomes
    /// part of that one. `dot` is the first dot of the new edit.
    pub(crate) fn push(&mut self, edit: Edit, dot: Dot) {
        if let Some(last) = self.edits.last_mut()
            && last.place == edit.place
            && edit.seen.is_empty()
            && last.seen.is_empty()
            && continues(&last.action, &edit.action, dot)
        {
            return extend(&mut last.action, edit.action);
        }
        if self.edits.is_empty() {
            self.edits.reserve_exact(FEW);
        }
        self.edits.push(edit);
    }
}

/// Whether `next`, whose first dot is `dot`, inserts right after what `last` inserted.
fn continues(last: &Action, next: &Action, dot: Dot) -> bool {
    let previous = Some(Dot::new(dot.actor, dot.counter.saturating_sub(1)));
    match (last, next) {
        (Action::Splice { right: a, .. }, Action::Splice { left, right: b, .. })
        | (Action::Insert { right: a, .. }, Action::Insert { left, right: b, .. }) => {
            *left == previous && a == b
        }
        _ => false,
    }
}

fn extend(last: &mut Action, next: Action) {
    match (last, next) {
        (Action::Splice { text, .. }, Action::Splice { text: more, .. }) => {
            let mut joined = String::from(core::mem::take(text));
            joined.push_str(&more);
            *text = joined.into();
        }
        (Action::Insert { items, .. }, Action::Insert { items: more, .. }) => items.extend(more),
        _ => {}
    }
}
