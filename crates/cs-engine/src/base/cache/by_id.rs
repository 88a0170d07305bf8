//! A value for each of many operations, in memory only while it is used.

use std::collections::BTreeMap;

use cs_identity::OpId;
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use super::{Address, Cached, Held};

pub(crate) type SavedById = Vec<(u8, Address)>;

/// By the first byte of the ID, and by the next 16.
#[derive(Debug, Default)]
pub(crate) struct ById<V>(BTreeMap<u8, Cached<BTreeMap<ByteArray<16>, V>>>);

impl<V: Copy + Encode<()> + for<'a> Decode<'a, ()>> ById<V> {
    pub(crate) fn get(&self, id: &OpId) -> Option<V> {
        let (part, key) = split(id);
        self.0.get(&part)?.get().get(&key).copied()
    }

    pub(crate) fn insert(&mut self, id: &OpId, value: V) {
        let (part, key) = split(id);
        self.0.entry(part).or_default().edit().insert(key, value);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ByteArray<16>, &V)> {
        self.0.values().flat_map(Cached::get)
    }

    /// Frees the memory of all that is saved.
    pub(crate) fn unload(&mut self) {
        self.0.values_mut().for_each(Cached::unload);
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<SavedById> {
        self.0.iter_mut().map(|(part, it)| Some((*part, it.save(held)?))).collect()
    }

    pub(crate) fn restored(held: &mut Held, saved: SavedById) -> Option<Self> {
        let parts = saved.into_iter().map(|(part, it)| Some((part, Cached::restore(held, it)?)));
        parts.collect::<Option<_>>().map(Self)
    }
}

fn split(id: &OpId) -> (u8, ByteArray<16>) {
    let [part, rest @ ..] = id.as_bytes();
    (*part, (*rest.first_chunk().expect("an ID has 32 bytes")).into())
}
