//! Conversions from and to the types of the crate `crdts`.

use std::collections::BTreeSet;

use crdts::{CmRDT, GCounter, GSet, LWWReg, MVReg, Orswot, PNCounter};
use cs_crdt::convert::{Export, Import};
use cs_crdt::{Document, EditError, Scalar, Transaction};
use proptest::{collection::vec, prelude::*};

/// A replica, the number for its edit, and a replica whose state it joins before.
type Step = (usize, i64, Option<usize>);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    vec((0..3usize, -5..6i64, proptest::option::of(0..3usize)), 1..20)
}

/// Returns the join of three replicas after their edits.
fn edited(steps: &[Step], edit: fn(&mut Transaction<'_>, i64) -> Result<(), EditError>) -> Document {
    let mut replicas = [1, 2, 3].map(|id| Document::new([id; 32]));
    for &(who, number, from) in steps {
        if let Some(saved) = from.map(|from| replicas[from].save()) {
            replicas[who].join(&saved).unwrap();
        }
        replicas[who].edit(number.unsigned_abs(), |tx| edit(tx, number)).unwrap();
    }
    let mut all = Document::new([4; 32]);
    replicas.iter().for_each(|replica| all.join(&replica.save()).unwrap());
    all
}

fn imported(content: &impl Import) -> Result<Document, EditError> {
    let mut document = Document::new([5; 32]);
    document.edit(0, |tx| content.import(tx, "x"))?;
    Ok(document)
}

proptest! {
    #![proptest_config(crate::cases(64))]

    #[test]
    fn counters_keep_their_total(steps in steps()) {
        let total: i64 = steps.iter().map(|step| step.1).sum();
        let counter = PNCounter::export(&edited(&steps, |tx, by| tx.increment("x", by)), "x")?;
        prop_assert_eq!(counter.read(), total.into());
        prop_assert_eq!(imported(&counter)?.counter("x"), Some(total.into()));

        let total: u64 = steps.iter().map(|step| step.1.unsigned_abs()).sum();
        let counter = GCounter::export(&edited(&steps, |tx, by| tx.increment("x", by.abs())), "x")?;
        prop_assert_eq!(counter.read(), total.into());
        prop_assert_eq!(imported(&counter)?.counter("x"), Some(total.into()));
    }

    #[test]
    fn registers_keep_their_winner_and_their_conflicts(steps in steps()) {
        let document = edited(&steps, |tx, number| tx.set("x", number));
        prop_assert_eq!(imported(&LWWReg::export(&document, "x")?)?.value("x"), document.value("x"));

        let (mut register, values) = (MVReg::export(&document, "x")?, document.values("x"));
        prop_assert_eq!(&register.read().val, &values);
        let has_conflict = values.iter().any(|value| *value != values[0]);
        prop_assert_eq!(imported(&register).err(), has_conflict.then_some(EditError::Inconvertible));
        register.apply(register.write(9.into(), register.read_ctx().derive_add_ctx(document.actor())));
        prop_assert_eq!(imported(&register)?.value("x"), Some(9.into()));
    }

    #[test]
    fn sets_keep_their_members(mut steps in steps()) {
        steps.push((0, 0, None));
        let document = edited(&steps, |tx, n| if n < 0 { tx.discard("x", -n) } else { tx.add("x", n) });
        let members: BTreeSet<_> = (0..6).filter(|n| document.contains("x", *n)).map(Scalar::Int).collect();
        let (growing, set) = (GSet::export(&document, "x")?, Orswot::export(&document, "x")?);
        prop_assert_eq!(&growing.read(), &members);
        prop_assert_eq!(BTreeSet::from_iter(set.read().val), members);
        prop_assert_eq!(imported(&set)?.value("x"), document.value("x"));
        prop_assert_eq!(imported(&set)?.save(), imported(&growing)?.save());
    }
}

#[test]
fn content_that_does_not_fit_is_refused() {
    let counter = |by, times| edited(&vec![(0, by, None); times], |tx, by| tx.increment("x", by * i64::MAX));
    assert_eq!(GCounter::export(&counter(-1, 1), "x"), Err(EditError::Inconvertible));
    assert_eq!(PNCounter::export(&counter(1, 3), "x").err(), Some(EditError::Inconvertible));
    let large = PNCounter::export(&counter(1, 2), "x").unwrap();
    assert_eq!(imported(&large).err(), Some(EditError::Inconvertible));
    assert_eq!(GSet::export(&counter(1, 1), "x"), Err(EditError::WrongKind));
    assert_eq!(GSet::export(&counter(1, 1), "y"), Err(EditError::NotFound));
}
