//! Registers whose concurrent writes make one value: least, greatest, sum, union (CRDT-11).
//!
//! Numbers compare by value, and an integer is less than an equal float. A sum of integers is exact
//! and shown as the nearest `i64`. If floats are among them, all are added as floats in the order
//! of authors, then counters.

use alloc::{boxed::Box, collections::BTreeSet, vec::Vec};
use core::cmp::Ordering;

use crate::{
    actor::{Actors, Dot},
    change::Kind,
    state::context::{Context, Seen},
    state::entries::Entries,
    state::join::Join,
    value::{Float, Scalar, Value},
};

/// How a register computes one value from all writes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fold {
    /// The least of all writes. Only a reset can raise it.
    Min,
    /// The greatest of all writes. Only a reset can lower it.
    Max,
    /// The sum of the last write of each author.
    Sum,
    /// The union of the last write of each author.
    Union,
}

impl Fold {
    pub(crate) const ALL: [Self; 4] = [Self::Min, Self::Max, Self::Sum, Self::Union];

    pub(crate) fn kind(self) -> Kind {
        match self {
            Self::Min => Kind::Min,
            Self::Max => Kind::Max,
            Self::Sum => Kind::Sum,
            Self::Union => Kind::Union,
        }
    }

    pub(crate) fn of(kind: Kind) -> Option<Self> {
        Self::ALL.into_iter().find(|fold| fold.kind() == kind)
    }

    /// Whether a register of this kind can take these values.
    pub(crate) fn admits(self, values: &[Scalar]) -> bool {
        match (self, values) {
            (Self::Union, []) => false,
            (Self::Union, _) => values.is_sorted_by(|a, b| a < b),
            (Self::Sum, [Scalar::Int(_) | Scalar::Float(_)]) => true,
            (Self::Min | Self::Max, [_]) => true,
            _ => false,
        }
    }
}

/// The writes to a fold register that no later write replaced.
pub(crate) type Writes = Entries<Box<[Scalar]>>;

/// The fold registers of one place, one for each way to fold.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Folds([Writes; 4]);

impl Folds {
    pub(crate) fn is_blank(&self) -> bool {
        self.0.iter().all(Entries::is_empty)
    }

    pub(crate) fn writes(&self, fold: Fold) -> &Writes {
        let [min, max, sum, union] = &self.0;
        match fold {
            Fold::Min => min,
            Fold::Max => max,
            Fold::Sum => sum,
            Fold::Union => union,
        }
    }

    pub(crate) fn writes_mut(&mut self, fold: Fold) -> &mut Writes {
        let [min, max, sum, union] = &mut self.0;
        match fold {
            Fold::Min => min,
            Fold::Max => max,
            Fold::Sum => sum,
            Fold::Union => union,
        }
    }

    /// The value of the register; `None` if there are no writes.
    pub(crate) fn value(&self, fold: Fold, actors: &Actors) -> Option<Value> {
        let writes = self.writes(fold);
        let all = || writes.iter().flat_map(|(_, values)| values.iter());
        if writes.is_empty() {
            return None;
        }
        Some(match fold {
            Fold::Min => Value::Scalar(all().min_by(|a, b| compare(a, b))?.clone()),
            Fold::Max => Value::Scalar(all().max_by(|a, b| compare(a, b))?.clone()),
            Fold::Sum => Value::Scalar(self.sum(actors)),
            Fold::Union => {
                let members: BTreeSet<&Scalar> = all().collect();
                Value::Array(members.into_iter().cloned().map(Value::Scalar).collect())
            }
        })
    }

    /// Returns the writes that an undo must make to restore those that `is_meant` selects. Own
    /// writes stay separate. The writes of others are folded into one.
    pub(crate) fn again(
        &self,
        fold: Fold,
        actors: &Actors,
        is_own: impl Fn(u32) -> bool,
        is_meant: impl Fn(Dot) -> bool,
    ) -> Vec<Box<[Scalar]>> {
        let (mut own, mut others) = (Vec::new(), Self::default());
        for (dot, values) in self.writes(fold).iter().filter(|(dot, _)| is_meant(*dot)) {
            if is_own(dot.actor) {
                own.push(values.clone());
            } else {
                others.writes_mut(fold).insert(dot, values.clone());
            }
        }
        let worth = match others.value(fold, actors) {
            Some(Value::Array(members)) => members,
            value => value.into_iter().collect(),
        };
        let scalar = |value| if let Value::Scalar(scalar) = value { Some(scalar) } else { None };
        let worth: Box<[Scalar]> = worth.into_iter().filter_map(scalar).collect();
        Some(worth).filter(|worth| !worth.is_empty()).into_iter().chain(own).collect()
    }

    /// The sum of all writes. It is exact for integers, and shown as the nearest `i64`. If a float
    /// is among them, all are added as floats. The order is that of the authors, so every replica
    /// gets the same sum.
    fn sum(&self, actors: &Actors) -> Scalar {
        let mut shares: Vec<(Dot, &Scalar)> = Vec::new();
        for (dot, values) in self.writes(Fold::Sum).iter() {
            shares.extend(values.iter().map(|value| (dot, value)));
        }
        shares.sort_by(|a, b| actors.compare(a.0, b.0));
        let (mut whole, mut real, mut is_whole) = (0i128, 0f64, true);
        for (_, share) in shares {
            match share {
                Scalar::Int(number) => {
                    whole = whole.saturating_add((*number).into());
                    real += *number as f64;
                }
                Scalar::Float(number) => {
                    is_whole = false;
                    real += number.to_f64();
                }
                _ => {}
            }
        }
        if is_whole {
            return Scalar::Int(whole.clamp(i64::MIN.into(), i64::MAX.into()) as i64);
        }
        let bounded = if real.is_nan() { 0.0 } else { real.clamp(f64::MIN, f64::MAX) };
        Float::new(bounded).map_or(Scalar::Int(0), Scalar::Float)
    }

    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().flat_map(Entries::dots)
    }

    /// The writes that `base` does not cover.
    pub(crate) fn since(&self, base: &Context) -> Self {
        Self(self.0.each_ref().map(|writes| writes.since(base)))
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.0.iter_mut().for_each(|writes| writes.clear(seen));
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.0.iter().for_each(|writes| writes.note(seen));
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            own.join(other, join);
        }
    }
}

/// Compares scalars, numbers of both types by value. An integer is less than an equal float.
pub(crate) fn compare(a: &Scalar, b: &Scalar) -> Ordering {
    match (a, b) {
        (Scalar::Int(a), Scalar::Float(b)) => compare_mixed(*a, b.to_f64()),
        (Scalar::Float(a), Scalar::Int(b)) => compare_mixed(*b, a.to_f64()).reverse(),
        _ => a.cmp(b),
    }
}

/// As [`compare`], but an integer equals a float of the same value.
pub(crate) fn compare_worth(a: &Scalar, b: &Scalar) -> Ordering {
    let is_same = match (a, b) {
        (Scalar::Int(whole), Scalar::Float(real)) | (Scalar::Float(real), Scalar::Int(whole)) => {
            whole_of(*real) == Some(*whole)
        }
        (Scalar::Float(a), Scalar::Float(b)) => a.to_f64() == b.to_f64(),
        _ => false,
    };
    if is_same { Ordering::Equal } else { compare(a, b) }
}

/// The number of the other type with the same value, if there is one.
pub(crate) fn twin(number: &Scalar) -> Option<Scalar> {
    match number {
        Scalar::Int(whole) => {
            Float::new(*whole as f64).filter(|real| whole_of(*real) == Some(*whole)).map(Scalar::Float)
        }
        Scalar::Float(real) => whole_of(*real).map(Scalar::Int),
        _ => None,
    }
}

/// The integer with the same value as a float, if there is one.
pub(crate) fn whole_of(real: Float) -> Option<i64> {
    const TWO_TO_63: f64 = 9_223_372_036_854_775_808.0;
    let real = real.to_f64();
    let whole = real as i64;
    (real < TWO_TO_63 && whole as f64 == real).then_some(whole)
}

fn compare_mixed(whole: i64, real: f64) -> Ordering {
    const TWO_TO_63: f64 = 9_223_372_036_854_775_808.0;
    if real >= TWO_TO_63 {
        return Ordering::Less;
    }
    if real < -TWO_TO_63 {
        return Ordering::Greater;
    }
    let cut = real as i64;
    let rest = if real > cut as f64 {
        Ordering::Less
    } else if real < cut as f64 {
        Ordering::Greater
    } else {
        Ordering::Less
    };
    whole.cmp(&cut).then(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_and_floats_compare_by_value() {
        let float = |value: f64| Scalar::Float(Float::new(value).expect("finite"));
        let ascending = [
            float(-1e300),
            Scalar::Int(i64::MIN),
            Scalar::Int(-1),
            float(-0.5),
            Scalar::Int(0),
            float(0.25),
            Scalar::Int(1),
            float(1.0),
            float(1.5),
            Scalar::Int(i64::MAX),
            float(9_223_372_036_854_775_808.0),
        ];
        for (at, a) in ascending.iter().enumerate() {
            for (to, b) in ascending.iter().enumerate() {
                assert_eq!(compare(a, b), at.cmp(&to), "{a:?} {b:?}");
            }
        }
    }
}
