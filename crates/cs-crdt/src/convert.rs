//! Converts from and to the counters, registers and sets of the crate [`crdts`].
//!
//! A conversion moves data from one library to the other. It does not keep two replicas in sync: an
//! import is a new edit, and an export has the current content without the record of removals.
//!
//! | type | an import | an export has |
//! |---|---|---|
//! | [`GCounter`], [`PNCounter`] | adds the total to a counter | the increments of each author |
//! | [`LWWReg`] | sets the value | the winner; its marker is Unix milliseconds and [`Id`] |
//! | [`MVReg`] | sets the value, if it has one | all concurrent values |
//! | [`GSet`], [`Orswot`] | adds the members to a set | the members |

use alloc::{collections::BTreeMap, vec::Vec};
use core::{fmt::Debug, hash::Hash};

use crdts::{CmRDT, GCounter, GSet, LWWReg, MVReg, Orswot, PNCounter, mvreg, orswot};

use crate::{Actor, Document, Dot, EditError, Id, Kind, Path, Scalar, Transaction, Value, state::slot::Slot};

/// A type whose content can be written to a document.
pub trait Import {
    /// Writes the content to `path`. Import a counter on one device only, since imports add up.
    ///
    /// # Errors
    /// [`EditError::Inconvertible`] for a total beyond `i64`, or a register with different
    /// concurrent values. Otherwise as for [`Transaction::increment`], [`Transaction::set`] and
    /// [`Transaction::add`].
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError>;
}

/// A type that can be read from a document.
pub trait Export: Sized {
    /// Reads the content at `path`, including any that a schema hides.
    ///
    /// # Errors
    /// [`EditError::NotFound`], also for an empty set, and [`EditError::WrongKind`].
    /// [`EditError::Inconvertible`] if the sum of one author is beyond `u64`, or is negative for a
    /// [`GCounter`].
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError>;
}

impl<A: Ord + Clone> Import for GCounter<A> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        tx.increment(path, exact(self.read())?)
    }
}

impl Export for GCounter<Actor> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let mut counter = Self::new();
        for (actor, sum) in sums(document, &path.into())? {
            counter.apply(counter.inc_many(actor, exact(sum)?));
        }
        Ok(counter)
    }
}

impl<A: Ord + Clone> Import for PNCounter<A> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        tx.increment(path, exact(self.read())?)
    }
}

impl Export for PNCounter<Actor> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let mut counter = Self::new();
        for (actor, sum) in sums(document, &path.into())? {
            let count = if sum < 0 { Self::dec_many } else { Self::inc_many };
            counter.apply(count(&counter, actor, exact(sum.unsigned_abs())?));
        }
        Ok(counter)
    }
}

impl<V: Clone + Into<Value>, M> Import for LWWReg<V, M> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        tx.set(path, self.val.clone())
    }
}

impl Export for LWWReg<Scalar, (u64, Id)> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let (slot, actors) = (slot(document, &path.into(), Kind::Register)?, &document.state.actors);
        let (dot, written) = slot.winner(actors).ok_or(EditError::NotFound)?;
        Ok(Self { val: written.scalar.clone(), marker: (written.unix_ms, Id::new(dot, actors)) })
    }
}

impl<V: Clone + Into<Value>, A: Ord + Clone + Debug> Import for MVReg<V, A> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        let mut values = self.read().val.into_iter().map(Into::<Value>::into);
        let Some(first) = values.next() else { return Ok(()) };
        // One author cannot write concurrent values, and choosing one would lose the others.
        if values.all(|value| value == first) { tx.set(path, first) } else { Err(EditError::Inconvertible) }
    }
}

impl Export for MVReg<Scalar, Actor> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let mut register = Self::new();
        for (dot, written) in slot(document, &path.into(), Kind::Register)?.written(&document.state.actors) {
            register
                .apply(mvreg::Op::Put { clock: named(document, dot).into(), val: written.scalar.clone() });
        }
        Ok(register)
    }
}

impl<M: Ord + Clone + Into<Scalar>> Import for GSet<M> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        add_all(tx, &path.into(), self.read())
    }
}

impl Export for GSet<Scalar> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let mut set = Self::new();
        adds(document, &path.into())?.into_values().flatten().for_each(|member| set.insert(member));
        Ok(set)
    }
}

impl<M: Hash + Eq + Clone + Into<Scalar>, A: Ord + Hash + Clone> Import for Orswot<M, A> {
    fn import(&self, tx: &mut Transaction<'_>, path: impl Into<Path>) -> Result<(), EditError> {
        add_all(tx, &path.into(), self.read().val)
    }
}

impl Export for Orswot<Scalar, Actor> {
    fn export(document: &Document, path: impl Into<Path>) -> Result<Self, EditError> {
        let mut set = Self::new();
        for (dot, members) in adds(document, &path.into())? {
            set.apply(orswot::Op::Add { dot: named(document, dot), members });
        }
        Ok(set)
    }
}

fn exact<T>(number: impl TryInto<T>) -> Result<T, EditError> {
    number.try_into().map_err(|_| EditError::Inconvertible)
}

fn named(document: &Document, dot: Dot) -> crdts::Dot<Actor> {
    crdts::Dot::new(document.state.actors.id(dot.actor), dot.counter)
}

fn slot<'a>(document: &'a Document, path: &Path, kind: Kind) -> Result<&'a Slot, EditError> {
    let slot = document.slot(path).ok_or(EditError::NotFound)?;
    if slot.kind().ok_or(EditError::NotFound)? == kind { Ok(slot) } else { Err(EditError::WrongKind) }
}

/// Returns the sum of each author's increments.
fn sums(document: &Document, path: &Path) -> Result<BTreeMap<Actor, i128>, EditError> {
    let parts = slot(document, path, Kind::Counter)?.parts().ok_or(EditError::NotFound)?;
    let mut sums = BTreeMap::<_, i128>::new();
    for (first, count, each) in parts.counter.runs() {
        let sum = sums.entry(named(document, first).actor).or_default();
        *sum = sum.saturating_add(i128::from(count) * i128::from(each));
    }
    Ok(sums)
}

/// Returns the members of a set by the dots that added them. An [`Orswot`] needs this order.
fn adds(document: &Document, path: &Path) -> Result<BTreeMap<Dot, Vec<Scalar>>, EditError> {
    let parts = slot(document, path, Kind::Set)?.parts().ok_or(EditError::NotFound)?;
    let mut adds = BTreeMap::<_, Vec<_>>::new();
    for (member, entries) in parts.set.members() {
        entries.dots().for_each(|dot| adds.entry(dot).or_default().push(member.clone()));
    }
    Ok(adds)
}

/// Adds members in ascending order, so that equal sets give equal changes.
fn add_all(
    tx: &mut Transaction<'_>,
    path: &Path,
    members: impl IntoIterator<Item = impl Into<Scalar>>,
) -> Result<(), EditError> {
    let mut members: Vec<Scalar> = members.into_iter().map(Into::into).collect();
    members.sort_unstable();
    members.into_iter().try_for_each(|member| tx.add(path, member))
}
