//! What a device shows of itself while it has a document open (NODE-113).

use cs_identity::wire::{self, DecodeError};
use cs_identity::{Domain, NodeId, Signable, SpaceId};

/// Ability of the sender of a `Hello`: it understands [`Frame::Presence`](super::Frame::Presence).
pub const ABILITY_PRESENCE: u64 = 1 << 25;

const VERSION: u8 = 1;
const MAX_PATH: usize = 4096;

/// The state of one device in one document. Its device signs it, since others pass it on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Presence {
    /// The space of the document.
    pub space: SpaceId,
    /// The device.
    pub device: NodeId,
    /// The device's hybrid clock. A later state replaces an earlier one.
    pub clock: u64,
    /// The path of the document.
    pub path: Vec<u8>,
    /// JSON of at most [`Self::MAX_JSON`] bytes. Empty if the device has closed the document.
    pub json: Vec<u8>,
}

impl Presence {
    /// The most bytes of [`Self::json`].
    pub const MAX_JSON: usize = 4096;
    /// The most devices that a frame names as reached.
    pub const MAX_REACHED: usize = 256;

    /// Joins the fields.
    pub fn new(space: SpaceId, device: NodeId, clock: u64, path: Vec<u8>, json: Vec<u8>) -> Self {
        Self { space, device, clock, path, json }
    }
}

impl Signable for Presence {
    type Error = DecodeError;
    const DOMAIN: Domain = Domain::new("cosync presence v1");
    const MAX_LEN: usize = 128 + MAX_PATH + Self::MAX_JSON;

    fn signer(&self) -> NodeId {
        self.device
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        out.extend_from_slice(self.space.as_bytes());
        out.extend_from_slice(self.device.as_bytes());
        wire::put_varint(out, self.clock);
        wire::put_bytes(out, &self.path);
        wire::put_bytes(out, &self.json);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, VERSION)?;
        Ok(Self {
            space: SpaceId::from_bytes(wire::take_array(input)?),
            device: wire::take_node_id(input)?,
            clock: wire::take_varint(input)?,
            path: wire::take_bytes(input, MAX_PATH)?.to_vec(),
            json: wire::take_bytes(input, Self::MAX_JSON)?.to_vec(),
        })
    }
}
