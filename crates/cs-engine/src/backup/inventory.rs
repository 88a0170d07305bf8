//! Asks each backup for the chunks of all kept versions, before a check reads them (NODE-50).
//!
//! A backup *owes* an old version that it once had, or that another backup in reach can give it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId};
use cs_keeper::{Answer, Segment};
use cs_proto::wire::Listed;

use crate::backup::answers::is_complete;
use crate::backup::backups::BackupId;
use crate::backup::batch::{Version, Walk};
use crate::backup::client::Client;
use crate::backup::lookup::{Lists, Lookup, ReadChunk, sealed_names};
use crate::backup::sender::whole_up_to;
use crate::backup::uploads::Uploads;
use crate::backup::{View, once_stored};
use crate::base::context::Context;

/// One lookup takes further versions until it has this many chunks.
const CHUNKS: usize = 4096;

/// The old versions that each backup owes and lacks. Only backups whose keepers have all answered are here.
pub(crate) type Owed = BTreeMap<BackupId, BTreeSet<OpId>>;

pub(super) struct Inventory {
    walk: Walk,
    keepers: BTreeSet<NodeId>,
    lists: Lists,
    /// The versions whose lists of chunks are being read.
    large: BTreeMap<OpId, Item>,
    ready: VecDeque<Item>,
    asked: Option<(Vec<Item>, Lookup)>,
    /// All segments with chunks of these versions.
    pub(super) segments: BTreeSet<Segment>,
    pub(super) owed: Owed,
}

struct Item {
    version: OpId,
    is_old: bool,
    chunks: Vec<ChunkId>,
}

impl Inventory {
    pub(super) fn begin(view: &View<'_>, client: &Client, top: Option<RelPath>) -> Self {
        Self {
            walk: Walk::new(top),
            keepers: client.roster.trusted(view.links).into_iter().collect(),
            lists: Lists::default(),
            large: BTreeMap::new(),
            ready: VecDeque::new(),
            asked: None,
            segments: BTreeSet::new(),
            owed: BackupId::all(&view.replica.members).into_iter().map(|it| (it, BTreeSet::new())).collect(),
        }
    }

    pub(super) fn take_chunk(&mut self, now: Duration, client: &mut Client, read: &ReadChunk<'_>) {
        self.lists.take(now, client, read);
    }

    pub(super) fn take_answer(&mut self, answer: &Answer) {
        if let Some((_, lookup)) = &mut self.asked {
            lookup.take(answer);
        }
    }

    /// Asks about further versions. Returns whether all are done.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &mut Client,
        uploads: &Uploads,
    ) -> bool {
        self.keepers.retain(|keeper| client.roster.offers().contains_key(keeper));
        self.owed
            .retain(|it, _| it.keepers(&view.replica.members).iter().all(|it| self.keepers.contains(it)));
        if let Some((items, lookup)) = self.asked.take_if(|(_, lookup)| lookup.advance(cx, view, client)) {
            self.judge(cx, view, uploads, &items, &lookup);
        }
        if self.asked.is_none() && !self.keepers.is_empty() {
            if self.ready.is_empty() {
                self.list_more(cx, view, client);
            }
            self.ask(cx, view, client);
        }
        self.keepers.is_empty() || self.walk.is_over() && self.large.is_empty() && self.asked.is_none()
    }

    fn list_more(&mut self, cx: &Context, view: &View<'_>, client: &mut Client) {
        if self.large.is_empty() {
            self.walk.next_versions(cx, view).into_iter().for_each(|version| self.add(version));
        }
        for (version, chunks) in self.lists.poll(cx.now, client) {
            if let Some(mut item) = self.large.remove(&version) {
                item.chunks.extend(chunks.into_iter().flatten());
                self.ready.push_back(item);
            }
        }
    }

    fn add(&mut self, (head, age): Version) {
        let chunks = Vec::from_iter(head.content.refs().iter().map(|chunk| chunk.id));
        let item = Item { version: head.id, is_old: age.is_some(), chunks };
        if self.lists.add(head.id, &head.content) {
            self.large.insert(head.id, item);
        } else if !item.chunks.is_empty() {
            self.ready.push_back(item);
        }
    }

    fn ask(&mut self, cx: &mut Context, view: &View<'_>, client: &mut Client) {
        let (mut items, mut chunks) = (Vec::new(), BTreeSet::new());
        while let Some(item) = self.ready.pop_front_if(|_| chunks.len() < CHUNKS) {
            chunks.extend(item.chunks.iter().copied());
            items.push(item);
        }
        if !items.is_empty() {
            let mut lookup = Lookup::new(self.keepers.clone(), sealed_names(view, &chunks));
            lookup.advance(cx, view, client);
            self.asked = Some((items, lookup));
        }
    }

    fn judge(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        uploads: &Uploads,
        items: &[Item],
        lookup: &Lookup,
    ) {
        let (members, confirmed) = (&view.replica.members, &uploads.confirmed);
        // For each sealed name, a bit for each backup that can give it.
        let mut holders = BTreeMap::<[u8; 32], u64>::new();
        for (segment, found) in lookup.found.iter().filter(|(it, _)| !uploads.broken.contains(*it)) {
            self.segments.insert(*segment);
            let complete = self.owed.keys().filter(|backup| {
                let belongs = |keeper: &NodeId| BackupId::of(members, keeper) == **backup;
                is_complete(&found.claims, belongs, (found.enough, found.total.into()), whole_up_to(members))
            });
            let bits = complete.fold(0, |bits, backup| bits | confirmed.numbering.bit(*backup));
            found.names.iter().for_each(|name| *holders.entry(*name).or_default() |= bits);
        }
        let secrets = view.replica.keys.storage_secrets(None);
        let holders_of =
            |chunk| secrets.iter().filter_map(|it| holders.get(&it.name(chunk))).fold(0, |a, b| a | b);
        for item in items.iter().filter(|item| item.is_old) {
            let have = item.chunks.iter().fold(u64::MAX, |bits, chunk| bits & holders_of(chunk));
            once_stored::add(cx, &view.id, Listed::short(&item.version), have);
            let owe = if have == 0 { confirmed.once_in(cx, &view.id, &item.version) } else { !have };
            for (backup, versions) in &mut self.owed {
                if owe & confirmed.numbering.bit(*backup) != 0 {
                    versions.insert(item.version);
                }
            }
        }
    }
}
