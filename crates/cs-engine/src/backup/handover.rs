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
        if !is_running || !view.links[&keeper].can(ABILITY_HANDOVER) {
            return build!(HandOverProgress { over: true, unable: is_running });
        }
        let others =
            self.client.roster.trusted(view.links).iter().filter(|other| **other != keeper).count() as u32;
        let what = HandOver::Ask { number, others };
        view.links.send_frame(cx, keeper, &Frame::HandOver { space: view.id.into(), what });
        self.handover.take_if(|it| (it.keeper, it.number) != (keeper, number));
        let new = Handover { keeper, number, progress: HandOverProgress::default(), stranded: 0 };
        self.handover.get_or_insert(new).progress.clone()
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
            counted(handover.stranded, "piece", "pieces"),
            cx.called(keeper),
            if handover.stranded == 1 { "it" } else { "them" }
        ))
    }
}
