//! Recent deletions of files. A new file at such a path turns the deletion into an overwrite.

use std::collections::VecDeque;
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::OpId;
use cs_identity::wire::{put_varint, take_varint};

use super::{Overwrite, Seen};
use crate::base::cache::{Cache, Held};
use crate::base::pages::packing::{Authors, Packed, put_ids, take_ids};
use crate::base::pages::{SavedPages, Sparse};
use crate::files::deletions::guard::{Amount, STEP, WINDOW};

/// The deletions of each [`STEP`], the oldest first. They are forgotten together, without being read.
#[derive(Debug, Default)]
pub(crate) struct Deleted(VecDeque<(Seen, Sparse<Deletion>)>);

/// Some fields of an [`Overwrite`].
#[derive(Clone, Debug)]
struct Deletion {
    written: u64,
    clock: u64,
    bytes: Option<OpId>,
    size: u64,
    whole: Option<Amount>,
}

impl Deleted {
    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|(_, some)| some.is_empty())
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|(_, some)| some.len()).sum()
    }

    pub(super) fn add(
        &mut self,
        cache: Option<Cache>,
        Overwrite { path, written, clock, bytes, size, whole, .. }: Overwrite,
    ) {
        let (seen, mut newest) = self.0.pop_back().unwrap_or_default();
        newest.spill_to(cache);
        newest.replace(&path, Some(Deletion { written, clock, bytes, size, whole }));
        self.0.push_back((seen, newest));
    }

    /// Returns the overwrite by which a deleted path gets the bytes `new`.
    pub(super) fn take(&mut self, path: &RelPath, new: Option<OpId>) -> Option<Overwrite> {
        let all = self.0.iter_mut().filter_map(|(_, some)| some.replace(path, None));
        let Deletion { written, clock, bytes, size, whole } = all.max_by_key(|it| it.clock)?;
        Some(Overwrite { path: path.clone(), written, clock, bytes, size, new, whole, has_copy: false })
    }

    pub(super) fn forget_old(&mut self, now: Duration) {
        self.0.retain_mut(|(seen, some)| {
            !some.is_empty() && now < *seen.get_or_insert(now) + WINDOW + 2 * STEP
        });
        if self.0.back().is_some_and(|(seen, _)| seen.is_some_and(|at| at + STEP <= now)) {
            self.0.push_back(Default::default());
        }
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<Vec<SavedPages>> {
        self.0.iter_mut().map(|(_, some)| some.save(held)).collect()
    }

    pub(crate) fn restored(held: &mut Held, saved: Vec<SavedPages>) -> Option<Self> {
        saved
            .into_iter()
            .map(|some| Some((None, Sparse::restored(held, some)?)))
            .collect::<Option<_>>()
            .map(Self)
    }
}

impl Packed for Deletion {
    fn pack(&self, _: &mut Authors, out: &mut Vec<u8>) {
        let whole = self.whole.unwrap_or_default();
        [self.written, self.clock, self.size, whole.files, whole.bytes]
            .into_iter()
            .for_each(|it| put_varint(out, it));
        put_ids(self.bytes.as_slice(), out);
    }

    fn unpack(_: &Authors, input: &mut &[u8]) -> Option<Self> {
        let mut next = || take_varint(input).ok();
        let (written, clock, size) = (next()?, next()?, next()?);
        // The space had at least this file.
        let whole = Some(Amount { files: next()?, bytes: next()? }).filter(|whole| whole.files > 0);
        Some(Self { written, clock, bytes: take_ids(input)?.pop(), size, whole })
    }
}
