//! The keys of a space, as far as this device has them.
//!
//! An *epoch* is a time in which everybody writes with the same key, which is derived from the
//! epoch's secret, its *root*. A control statement begins an epoch. For each reader, the statement
//! holds the root in a *box* that only this reader can open. A new epoch begins after a revocation,
//! and after 30 days (cs-crypto, CRYPTO-20 and CRYPTO-21). Each manager in turn gets an hour to
//! begin it.
//!
//! Two keys never change: one *blinds* paths (hides their names by keyed hashes), and the other
//! makes the IDs of chunks. So blinded paths and chunk IDs are the same in all epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use cs_crypto::epoch::{self, BlindKey, ChunkKey, EpochId, EpochRoot, EpochSecrets, Epochs, Next, PathKey};
use cs_crypto::sealed::StorageSecret;
use cs_folder::RelPath;
use cs_identity::control::Action;
use cs_identity::{BlindPath, NodeId, PathError, SpaceId, Tag};
use cs_proto::wire::BUNDLE;

use crate::base::context::Context;
use crate::base::key::Key;
use crate::replica::bundles::{BOX_NUMBER, Bundles};

/// The age at which an epoch is replaced: 30 days. A root that leaked unnoticed decrypts only what
/// was written in that time.
const EPOCH_PERIOD_MS: u64 = 30 * 24 * 60 * 60 * 1000;
/// The time between the turns of two managers: an hour, which is longer than a device in use
/// usually sleeps.
const EPOCH_STAGGER_MS: u64 = 60 * 60 * 1000;
/// The least time between two replacements of an epoch because of its age. If the clocks of two
/// managers are years apart, they could otherwise keep replacing each other's epochs.
const EPOCH_REST: Duration = Duration::from_secs(24 * 60 * 60);

/// The keys that this device has, and what it knows of all epochs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keyring {
    /// The roots by epoch. Two managers may begin epochs with the same number at once, so a number
    /// can have several.
    roots: BTreeMap<EpochId, EpochRoot>,
    /// All epochs, as the statements describe them.
    known: Epochs,
    /// The first epoch after each revocation. See [`Keyring::storage`].
    generations: Vec<EpochId>,
    /// These epochs as their authors saw them.
    pub(super) once_first: Vec<EpochId>,
    /// The bundles whose whole chains were opened.
    opened: BTreeSet<[u8; 32]>,
    /// The epoch to write with. No revoked device has its key or can still get it.
    writing: Option<EpochId>,
    /// When `writing` last changed to another epoch, in this run of the node.
    changed_at: Option<Duration>,
    blind: Option<BlindKey>,
    chunk: Option<ChunkKey>,
    /// The chunk key, with the table that decides where chunks end. It is made when first needed.
    cutting: OnceLock<cs_folder::ChunkKey>,
}

impl Keyring {
    /// Makes the keys of a new space.
    pub(crate) fn generate(cx: &mut Context) -> Self {
        let root = EpochRoot::generate(cx.random());
        let id = EpochId { number: 0, commitment: root.commitment() };
        Self {
            roots: BTreeMap::from([(id, root)]),
            blind: Some(BlindKey::generate(cx.random())),
            chunk: Some(ChunkKey::generate(cx.random())),
            ..Self::default()
        }
    }

    /// Makes the keys of a new space that gives chunks the same IDs as another one.
    pub(crate) fn generate_for_chunks_of(cx: &mut Context, other: &Self) -> Self {
        Self { chunk: other.chunk.clone(), ..Self::generate(cx) }
    }

    /// Chooses the epoch to write with, from all epochs, readers and revocations.
    pub(crate) fn review(
        &mut self,
        now: Duration,
        known: Epochs,
        readers: &BTreeSet<[u8; 32]>,
        revoked: &BTreeSet<[u8; 32]>,
    ) {
        let writing = match known.next(readers, revoked) {
            Next::Write(id) => Some(id),
            Next::Rotate { .. } => None,
        };
        if self.writing.is_some() && self.writing != writing {
            self.changed_at = Some(now);
        }
        self.writing = writing;
        self.generations = known.generations();
        self.known = known;
    }

    /// Whether a new epoch must begin before anything can be written.
    pub(crate) fn must_rotate(&self) -> bool {
        self.writing.is_none()
    }

    /// Returns the readers that have no key of the present epoch. That happens if one manager
    /// begins an epoch while another one admits a reader.
    pub(crate) fn unserved(&self, readers: &[NodeId]) -> Vec<NodeId> {
        let Some(id) = self.writing.filter(|id| self.roots.contains_key(id)) else { return Vec::new() };
        let devices: BTreeSet<[u8; 32]> = readers.iter().map(|reader| *reader.as_bytes()).collect();
        let unserved: BTreeSet<&[u8; 32]> = self.known.unserved(&id, &devices).collect();
        readers.iter().filter(|reader| unserved.contains(reader.as_bytes())).copied().collect()
    }

    /// Returns the statement that gives the key of the present epoch to `readers`.
    pub(crate) fn box_for(&self, cx: &mut Context, space: SpaceId, readers: &[NodeId]) -> Option<Action> {
        self.box_of(cx, space, self.writing?, readers)
    }

    pub(super) fn box_of(
        &self,
        cx: &mut Context,
        space: SpaceId,
        id: EpochId,
        readers: &[NodeId],
    ) -> Option<Action> {
        Some(self.seal(cx, space, id.number, self.roots.get(&id)?.clone(), readers))
    }

    /// Returns the statements that give a reader the keys of all epochs known here: a box of the
    /// newest, and a bundle if there are more (NODE-81).
    pub(crate) fn hand_over(
        &self,
        cx: &mut Context,
        space: SpaceId,
        bundles: &Bundles,
        reader: NodeId,
    ) -> Vec<Action> {
        let present = self.writing.filter(|id| self.roots.contains_key(id));
        let newest = present.or(self.roots.last_key_value().map(|(id, _)| *id));
        let mut actions = Vec::from_iter(newest.and_then(|id| self.box_of(cx, space, id, &[reader])));
        if self.roots.len() > 1
            && let Some((mut new, key)) = bundles.extend(space, &self.roots)
            && let (Some(last), Some((_, sealed))) =
                (new.last_mut(), self.boxes(cx, space, BOX_NUMBER, key, &[reader]).pop())
        {
            last.reader = Some(((*reader.as_bytes()).into(), sealed.into()));
            actions
                .extend(new.iter().map(|bundle| Action::Extension { kind: BUNDLE, body: bundle.to_bytes() }));
        }
        actions
    }

    /// Takes the keys in the bundles that were given to the owner of `key`. Returns whether one
    /// was new.
    pub(crate) fn take_bundles(&mut self, key: &Key, space: SpaceId, bundles: &Bundles) -> bool {
        let before = self.roots.len();
        for (id, sealed) in bundles.given_to(&key.node_id()) {
            if !self.opened.contains(id)
                && let Some(secrets) = key.open_epoch(space, BOX_NUMBER, id, sealed)
                && bundles.open(space, secrets.root, &mut self.roots)
            {
                self.opened.insert(*id);
            }
        }
        self.roots.len() > before
    }

    /// Takes some keys of another keyring.
    pub(crate) fn adopt(&mut self, other: Self, is_wanted: impl Fn(&EpochId) -> bool) {
        self.roots.extend(other.roots.into_iter().filter(|(id, _)| is_wanted(id)));
    }

    /// Whether this keyring has all keys of another.
    pub(crate) fn has_all_of(&self, other: &Self) -> bool {
        other.roots.keys().all(|id| self.roots.contains_key(id))
    }

    /// Takes the keys in an epoch statement, if it has a box for this device. Returns whether one
    /// was new.
    pub(crate) fn take(&mut self, key: &Key, space: SpaceId, action: &Action) -> bool {
        let Action::Epoch { number, root_commitment, boxes } = action else { return false };
        let id = EpochId { number: *number, commitment: *root_commitment };
        if self.roots.contains_key(&id) {
            return false;
        }
        let me = key.node_id();
        let Some((_, sealed)) = boxes.iter().find(|(who, _)| *who == me) else { return false };
        let Some(secrets) = key.open_epoch(space, *number, root_commitment, sealed) else { return false };
        self.roots.insert(id, secrets.root);
        // The first box decides these two keys. Otherwise a later epoch could change the names of
        // existing paths and chunks.
        self.blind.get_or_insert(secrets.blind);
        self.chunk.get_or_insert(secrets.chunk);
        true
    }

    /// Whether a statement gives a reader the key of an epoch that this device lacks.
    pub(crate) fn lacks_epoch_of(&self, reader: &NodeId, action: &Action) -> bool {
        let Action::Epoch { number, root_commitment, boxes } = action else { return false };
        let id = EpochId { number: *number, commitment: *root_commitment };
        !self.roots.contains_key(&id) && boxes.iter().any(|(who, _)| who == reader)
    }

    /// Whether this device has no key at all.
    pub(crate) fn is_empty(&self) -> bool {
        self.roots.is_empty()
    }

    /// Returns the keys that seal chunks for keepers: a secret that no revoked device has, and the
    /// key of chunk IDs.
    ///
    /// Epochs whose authors knew the same revocations form a *generation*. They all use the secret
    /// of its first epoch. So equal chunks are stored once until somebody is revoked. A device that
    /// does not have the first epoch uses the present one.
    pub(crate) fn storage(&self) -> Option<(StorageSecret, ChunkKey)> {
        let root = self.roots.get(&self.storage_epoch()?)?;
        Some((storage_secret(root), self.chunk.clone()?))
    }

    fn storage_epoch(&self) -> Option<EpochId> {
        self.generations.iter().rfind(|id| self.roots.contains_key(id)).copied().or(self.writing)
    }

    /// Returns the epochs of [`Keyring::storage_secrets_since`]. `None` if a reader of a version
    /// from `epoch` would not try all of these secrets.
    pub(crate) fn storage_epochs(&self, epoch: u64) -> Option<BTreeSet<u64>> {
        let generations = &self.generations;
        let present = self.storage_epoch().filter(|id| generations.contains(id) || id.number == epoch)?;
        let former = generations.windows(2).filter(|pair| epoch < pair[1].number);
        Some(former.map(|pair| pair[0].number).chain([present.number]).collect())
    }

    /// Returns the epochs whose keys this device has, and a reader lacks. The oldest comes first.
    pub(crate) fn lacked_by(&self, reader: &NodeId) -> impl Iterator<Item = &EpochId> {
        self.roots.keys().filter(move |id| !self.known.serves(id, reader.as_bytes()))
    }

    /// Returns the readers that lack keys of this device or of `more` epochs, with the numbers of these epochs.
    pub(super) fn missing_epochs<'a>(
        &'a self,
        readers: &[NodeId],
        more: impl Iterator<Item = &'a EpochId>,
    ) -> BTreeMap<NodeId, BTreeSet<u64>> {
        let mut missing = BTreeMap::<_, BTreeSet<_>>::new();
        for id in self.roots.keys().chain(more) {
            for reader in readers.iter().filter(|reader| !self.known.serves(id, reader.as_bytes())) {
                missing.entry(*reader).or_default().insert(id.number);
            }
        }
        missing
    }

    /// Returns all secrets that may have sealed the chunks of a version written in `epoch`, the
    /// most likely one first.
    pub(crate) fn storage_secrets(&self, epoch: Option<u64>) -> Vec<StorageSecret> {
        let is_of_epoch = |id: &&EpochId| epoch == Some(id.number);
        let own = self.roots.keys().filter(is_of_epoch);
        let own = own.filter(|id| self.generations.binary_search(id).is_err());
        let begun = self.generations.partition_point(|id| epoch.is_none_or(|epoch| id.number <= epoch));
        let (until_then, later) = self.generations.split_at(begun);
        let (earlier, then) = until_then.split_at(begun.saturating_sub(1));
        let ids = then.iter().chain(own).chain(later.iter().rev()).chain(earlier.iter().rev());
        let former = self
            .once_first
            .iter()
            .filter(|id| self.generations.binary_search(id).is_err() && !is_of_epoch(id));
        ids.chain(former).filter_map(|id| self.roots.get(id)).map(storage_secret).collect()
    }

    /// Whether a revocation has replaced a secret for keepers.
    pub(crate) fn has_former_storage(&self) -> bool {
        self.generations.len() > 1
    }

    /// Returns the present secret for keepers, and those that were in use since `epoch`. Older
    /// secrets are left out. With the help of a keeper, a revoked device could guess content from
    /// chunk names made with them.
    pub(crate) fn storage_secrets_since(&self, epoch: u64) -> Vec<StorageSecret> {
        let generations = &self.generations;
        let former = generations.windows(2).filter(|pair| epoch < pair[1].number);
        let former = former.filter_map(|pair| self.roots.get(&pair[0])).map(storage_secret);
        self.storage().map(|(secret, _)| secret).into_iter().chain(former).collect()
    }

    /// Returns the key of chunk IDs.
    pub(crate) fn chunk_key(&self) -> Option<[u8; 32]> {
        self.chunk.as_ref().map(|key| *key.to_bytes())
    }

    /// Returns the key that cuts a file into chunks, and names them.
    pub(crate) fn cutting(&self) -> Option<&cs_folder::ChunkKey> {
        let key = self.chunk_key()?;
        Some(self.cutting.get_or_init(|| cs_folder::ChunkKey::new(key)))
    }

    /// Whether `id` is the name of a chunk with these bytes.
    pub(crate) fn names_chunk(&self, id: &[u8; 32], bytes: &[u8]) -> bool {
        self.chunk_key().is_some_and(|key| cs_crypto::epoch::chunk_id(&key, bytes) == *id)
    }

    /// Returns the blinded path, which is all that devices without a key see. `None` if this device
    /// has no key.
    pub(crate) fn blind(&self, path: &RelPath) -> Option<Result<BlindPath, PathError>> {
        let components: Vec<&[u8]> = path.components().collect();
        let tags = self.blind.as_ref()?.tags(&components).into_iter().map(Tag::from_bytes).collect();
        Some(BlindPath::new(tags))
    }

    /// Returns the number and key of the epoch to write with. `None` if a new one must begin, or if
    /// this device has no key of it.
    pub(crate) fn writing(&self) -> Option<(u64, PathKey)> {
        let id = self.writing?;
        Some((id.number, self.roots.get(&id)?.root_key()))
    }

    /// The same, but for the newest epoch up to the number `limit`, if this device has one.
    pub(crate) fn writing_up_to(&self, limit: Option<u64>) -> Option<(u64, PathKey)> {
        let present = self.writing()?;
        let is_it = |id: &EpochId| Some(id.number) <= limit && self.known.began_ms(id).is_some();
        let mut roots = self.roots.iter().filter(|_| limit.is_some_and(|it| it < present.0));
        Some(roots.rfind(|(id, _)| is_it(id)).map_or(present, |(id, root)| (id.number, root.root_key())))
    }

    /// Returns the number of the newest epoch that had begun at a time, among those whose keys are here.
    pub(crate) fn epoch_at(&self, unix_ms: u64) -> u64 {
        let had_begun = |id: &&EpochId| self.known.began_ms(id).is_some_and(|began| began <= unix_ms);
        self.roots.keys().rfind(had_begun).map_or(0, |id| id.number)
    }

    /// Decrypts what was sealed in an epoch. Tries all roots with that number.
    pub(crate) fn open(&self, number: u64, aad: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        self.keys_of(number).find_map(|key| epoch::open_operation(&key, aad, sealed).ok())
    }

    /// Returns the key that opens this, and nothing else of its epoch.
    pub(crate) fn key_of(&self, number: u64, aad: &[u8], sealed: &[u8]) -> Option<[u8; 32]> {
        self.keys_of(number).find_map(|key| Some(epoch::operation_key(&key, aad, sealed).ok()?.to_bytes()))
    }

    fn keys_of(&self, number: u64) -> impl Iterator<Item = PathKey> {
        let id = |commitment| EpochId { number, commitment };
        self.roots.range(id([0; 32])..=id([0xff; 32])).map(|(_, root)| root.root_key())
    }

    /// Returns the statements that give the keys of all epochs known here to `readers`.
    pub(crate) fn boxes_for(&self, cx: &mut Context, space: SpaceId, readers: &[NodeId]) -> Vec<Action> {
        let roots: Vec<_> = self.roots.iter().map(|(id, root)| (id.number, root.clone())).collect();
        roots.into_iter().map(|(number, root)| self.seal(cx, space, number, root, readers)).collect()
    }

    /// Returns the statement that begins the next epoch, with its key for `readers`.
    pub(crate) fn next_epoch(&self, cx: &mut Context, space: SpaceId, readers: &[NodeId]) -> Action {
        let root = EpochRoot::generate(cx.random());
        self.seal(cx, space, self.known.next_number(), root, readers)
    }

    /// Returns the time until this device must replace the present epoch because of its age. `None`
    /// if another device must.
    pub(crate) fn until_old(&self, cx: &Context, managers: &BTreeSet<[u8; 32]>) -> Option<Duration> {
        let (me, now) = (cx.me.as_bytes(), cx.unix_ms());
        let due =
            self.known.due_at_ms(&self.writing?, now, EPOCH_PERIOD_MS, EPOCH_STAGGER_MS, me, managers)?;
        let rest = self.changed_at.map_or(Duration::ZERO, |at| (at + EPOCH_REST).saturating_sub(cx.now));
        Some(Duration::from_millis(due.saturating_sub(now)).max(rest))
    }

    fn seal(
        &self,
        cx: &mut Context,
        space: SpaceId,
        number: u64,
        root: EpochRoot,
        readers: &[NodeId],
    ) -> Action {
        let root_commitment = root.commitment();
        Action::Epoch { number, root_commitment, boxes: self.boxes(cx, space, number, root, readers) }
    }

    fn boxes(
        &self,
        cx: &mut Context,
        space: SpaceId,
        number: u64,
        root: EpochRoot,
        readers: &[NodeId],
    ) -> Vec<(NodeId, Vec<u8>)> {
        let (Some(blind), Some(chunk)) = (self.blind.clone(), self.chunk.clone()) else { return Vec::new() };
        let secrets = EpochSecrets { root, blind, chunk };
        let sealed = readers.iter().filter_map(|reader| {
            let entropy = cx.random();
            // Sealing fails only for a key of low order, and a `NodeId` is never such a key.
            let sealed = secrets.seal_to(&reader.to_x25519(), space.as_bytes(), number, entropy).ok()?;
            Some((*reader, sealed))
        });
        sealed.collect()
    }
}

fn storage_secret(root: &EpochRoot) -> StorageSecret {
    StorageSecret::generate(blake3::derive_key("cosync 2026 storage secret of an epoch", &*root.to_bytes()))
}

/// Returns the ID of a path's document: 16 bytes that show nothing to devices without a key.
pub(crate) fn document_id(kind: u8, path: &BlindPath) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("cosync 2026 document of a path");
    hasher.update(&[kind]);
    path.tags().iter().for_each(|tag| {
        hasher.update(tag.as_bytes());
    });
    let mut id = [0; 16];
    hasher.finalize_xof().fill(&mut id);
    id
}
