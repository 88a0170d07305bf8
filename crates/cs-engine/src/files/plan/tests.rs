//! What the planner permits, for any versions and states of a path.

use cs_identity::SecretKey;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use proptest::{bool::weighted, collection::vec, option};

use super::*;
use crate::files::paths::Transfer;
use crate::files::tree::Totals;

#[derive(Clone, Debug)]
struct Case {
    me: NodeId,
    heads: Vec<Head>,
    base: Vec<OpId>,
    standing: Standing,
    state: PathState,
    claim: Option<Wait>,
    consent: Consent,
}

impl Case {
    fn plan_for(&self, intent: Intent, prepared: Option<Deed>) -> Plan {
        let facts = Facts {
            me: self.me,
            path: &RelPath::new("file").unwrap(),
            heads: &self.heads,
            base: &self.base,
            standing: self.standing,
            is_kept: true,
            is_joining: true,
            state: &self.state,
            consent: self.consent,
            around: Waits::of(self.claim.as_slice()),
            prepared,
        };
        plan(intent, &facts)
    }

    fn plan(&self) -> Plan {
        self.plan_for(Intent::Remote, None)
    }

    /// Returns what may be written for an intent.
    fn put(&self, intent: Intent) -> Option<(Content, Vec<OpId>)> {
        match self.plan_for(intent, None).permit()?.deed {
            Deed::Put(content, versions) => Some((content, versions)),
            deed => panic!("{deed:?}"),
        }
    }

    /// Lets the thing happen that the path waits for.
    fn end(&mut self, wait: Wait) {
        match wait {
            Wait::Transfer => self.base = self.state.transfer.take().unwrap().versions,
            Wait::Source => self.state.transfer.as_mut().unwrap().is_stranded = false,
            Wait::Retry => self.state.is_backing_off = false,
            Wait::Unwritten => self.state.is_unwritten = false,
            Wait::Scan => self.state.is_edited = false,
            Wait::Endorsement => self.standing = Standing::Sound,
            Wait::Operation => self.standing = Standing::Void,
            Wait::Guard => self.consent = Consent::Held,
            Wait::Person => self.consent = Consent::Given,
            claim => assert_eq!(self.claim.take(), Some(claim)),
        }
    }
}

fn id(n: u8) -> OpId {
    OpId::from_bytes([n; 32])
}

fn heads(authors: [NodeId; 2]) -> impl Strategy<Value = Vec<Head>> {
    let link = |n| Content::Symlink { target: vec![n] };
    let content = select(vec![Content::Deleted, Content::Deleted, Content::Dir, link(1), link(2)]);
    let head = |(n, (author, clock, content))| Head { id: id(n), author, clock, content };
    vec((select(authors.to_vec()), 0..3u64, content), 0..4)
        .prop_map(move |all| (0..).zip(all).map(head).collect())
}

fn case() -> impl Strategy<Value = Case> {
    let [me, other] = [1, 2].map(|n| SecretKey::from_bytes([n; 32]).node_id());
    let ids = || subsequence((0..4).map(id).collect::<Vec<_>>(), 0..3);
    let transfer =
        (ids(), any::<bool>()).prop_map(|(versions, is_stranded)| Transfer { versions, is_stranded });
    let state = (option::of(transfer), [weighted(0.1); 4]).prop_map(
        |(transfer, [is_edited, is_unwritten, is_backing_off, is_refused])| PathState {
            transfer,
            is_edited,
            is_unwritten,
            is_backing_off,
            refused: is_refused.then(Totals::default),
            ..PathState::default()
        },
    );
    let standing = select(vec![Standing::Sound, Standing::Forked, Standing::Void]);
    let claim = option::weighted(0.1, select(vec![Wait::Follow, Wait::Merge, Wait::Rename, Wait::Write]));
    let consent = select(vec![Consent::Undecided, Consent::Held, Consent::Given]);
    (heads([me, other]), ids(), standing, state, claim, consent).prop_map(
        move |(heads, base, standing, state, claim, consent)| Case {
            me,
            heads,
            base,
            standing,
            state,
            claim,
            consent,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn nothing_replaces_content_that_may_be_only_here(case in case()) {
        let has_edit = case.state.is_edited || case.state.is_unwritten;
        if has_edit || case.claim.is_some() || case.standing == Standing::Forked {
            let puts = [Intent::Remote, Intent::Member, Intent::Upkeep].map(|it| case.put(it));
            prop_assert_eq!(puts, [None, None, None]);
        }
    }

    #[test]
    fn a_deletion_needs_all_versions_and_consent(case in case()) {
        let puts = [Intent::Remote, Intent::Member].map(|it| case.put(it));
        if puts.iter().flatten().any(|(content, _)| *content == Content::Deleted) {
            prop_assert!(case.heads.iter().all(|head| head.content == Content::Deleted));
            match case.heads.iter().max_by_key(|head| (head.clock, head.id)) {
                Some(last) => prop_assert!(last.author == case.me || case.consent == Consent::Given),
                None => prop_assert_eq!(case.standing, Standing::Void),
            }
        }
    }

    /// The next edit supersedes the applied versions, so it would decide a conflict unseen.
    #[test]
    fn applied_versions_are_the_deletions_and_those_with_the_applied_content(case in case()) {
        if let Some((content, versions)) = case.put(Intent::Remote) {
            for head in &case.heads {
                let is_seen = [&content, &Content::Deleted].contains(&&head.content);
                prop_assert_eq!(versions.contains(&head.id), is_seen);
            }
        }
    }

    #[test]
    fn an_intent_with_few_reasons_gets_no_permit_for_other_paths(case in case()) {
        prop_assert_eq!(case.put(Intent::Restore).is_some(), case.state.refused.is_some());
        prop_assert_eq!([Intent::IgnoreFile, Intent::Prefetch].map(|it| case.put(it)), [None, None]);
        if let Some((content, _)) = case.put(Intent::Cancel) {
            prop_assert!(content == Content::Deleted && case.base.is_empty() && case.state.has_download());
        }
        for intent in [Intent::Merge, Intent::Document, Intent::Write, Intent::Free, Intent::Purge] {
            prop_assert_eq!(case.plan_for(intent, None), Plan::Rest);
        }
    }

    #[test]
    fn only_the_one_newest_version_is_freed_and_only_unchanged(case in case()) {
        let deed = Deed::Free { versions: case.base.clone(), until_ms: 1 };
        let PathState { is_edited, is_unwritten, is_backing_off, refused, .. } = case.state;
        let is_changed = is_edited || is_unwritten || is_backing_off || refused.is_some();
        let is_only = is_settled(&case.heads, &case.base) && tree::losers(&case.heads).count() == 0;
        let permitted = case.plan_for(Intent::Free, Some(deed.clone())).permit().map(|permit| permit.deed);
        prop_assert_eq!(permitted, (is_only && !is_changed).then_some(deed));
    }

    #[test]
    fn the_order_of_arrival_does_not_matter(case in case()) {
        let mut reversed = case.clone();
        reversed.heads.reverse();
        prop_assert_eq!(case.plan(), reversed.plan());
    }

    #[test]
    fn each_wait_names_its_cause_and_one_action_brings_the_path_to_rest(mut case in case()) {
        let mut steps = Vec::new();
        loop {
            let wait = match case.plan() {
                Plan::Rest => break,
                Plan::Wait(wait) => Some(wait),
                Plan::Permit(_) => {
                    let (_, versions) = case.put(Intent::Remote).unwrap();
                    case.state.transfer = Some(Transfer { versions, is_stranded: true });
                    None
                }
            };
            prop_assert!(!steps.contains(&wait), "{wait:?} again after {steps:?}");
            steps.push(wait);
            wait.into_iter().for_each(|wait| case.end(wait));
        }
    }
}
