//! Has a keeper copy its shards to the other keepers, before it is revoked (NODE-52).

use cs_identity::{NodeId, Rights};
use cs_keeper::Links;
use cs_proto::api::HandOverProgress;
use cs_proto::build;
use cs_proto::wire::{ABILITY_HANDOVER, Frame, HandOver};

use crate::backup::{Keepers, View};
use crate::base::context::Context;
use crate::base::text::counted;

/// The last handover that this device has asked for.
pub(super) struct Handover {
    keeper: NodeId,
    number: u64,
    progress: HandOverProgress,
    /// How many segments the other keepers cannot restore without it.
    stranded: u64,
}

impl Keepers {
    /// Asks a member to hand over its shards, and returns its last report.
    pub(crate) fn hand_over(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        keeper: NodeId,
        number: u64,
    ) -> HandOverProgress {
        let may_revoke = view.replica.members.rights_of(cx, &cx.me).contains(Rights::MANAGE);
        let is_running = may_revoke && self.connected(view.links).contains(&keeper);
        let members = &view.replica.members;
        if is_running && members.has_stores() {
            let progress = self.mend_without(cx, view, keeper, number);
            if !progress.over
                || members.is_store(&keeper)
                || members.all_keepers().iter().all(|it| *it == keeper || members.is_store(it))
            {
                return progress;
            }
        }
        if !is_running || !view.links[&keeper].can(ABILITY_HANDOVER) {
            return build!(HandOverProgress { over: true, unable: is_running });
        }
        let others = self
            .client
            .roster
            .trusted(view.links)
            .iter()
            .filter(|other| **other != keeper && !members.is_store(other))
            .count() as u32;
        let what = HandOver::Ask { number, others };
        view.links.send_frame(cx, keeper, &Frame::HandOver { space: view.id.into(), what });
        self.handover.take_if(|it| (it.keeper, it.number) != (keeper, number));
        let new = Handover { keeper, number, progress: HandOverProgress::default(), stranded: 0 };
        self.handover.get_or_insert(new).progress.clone()
    }

    /// Does the handover on this device, since keepers and stores cannot reach each other (NODE-145).
    fn mend_without(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        keeper: NodeId,
        number: u64,
    ) -> HandOverProgress {
        let mending = &mut self.mending;
        self.handover.take_if(|it| (it.keeper, it.number) != (keeper, number));
        let handover = self.handover.get_or_insert_with(|| {
            (mending.leaving, mending.progress) = (Some((keeper, Default::default())), (0, 0));
            mending.plan(view, cx.now);
            mending.advance(cx, view, &mut self.client, false);
            Handover { keeper, number, progress: HandOverProgress::default(), stranded: 0 }
        });
        let (over, (bytes, compared)) = (mending.leaving.is_none() || !mending.is_busy(), mending.progress);
        if let Some((_, stranded)) = mending.leaving.take_if(|_| over) {
            handover.stranded = stranded.len() as u64;
        }
        build!(HandOverProgress { bytes, compared, over })
    }

    pub(crate) fn on_handover(&mut self, cx: &mut Context, view: &View<'_>, from: NodeId, what: HandOver) {
        match what {
            HandOver::Ask { number, others }
                if self.store.is_open() && view.links.rights_of(&from).contains(Rights::MANAGE) =>
            {
                let what =
                    self.client.run(cx, view, |cx, roster| self.store.hand_over(cx, roster, number, others));
                view.links.send_frame(cx, from, &Frame::HandOver { space: view.id.into(), what });
            }
            HandOver::Report { number, bytes, compared, stranded } => {
                if let Some(handover) =
                    self.handover.as_mut().filter(|it| (it.keeper, it.number) == (from, number))
                {
                    handover.progress =
                        build!(HandOverProgress { bytes, compared, over: stranded.is_some() });
                    handover.stranded = stranded.unwrap_or(0);
                }
            }
            _ => {}
        }
    }

    /// Returns a warning if the last handover has left pieces that only this keeper has.
    pub(crate) fn stranded_notice(&self, cx: &Context, keeper: &NodeId) -> Option<String> {
        let handover = self.handover.as_ref().filter(|it| it.keeper == *keeper && it.stranded > 0)?;
        Some(format!(
            "No other keeper could take {} of {}, so keepers lose the old versions in {}.",
            counted(handover.stranded, "shard", "shards"),
            cx.called(keeper),
            if handover.stranded == 1 { "it" } else { "them" }
        ))
    }
}
