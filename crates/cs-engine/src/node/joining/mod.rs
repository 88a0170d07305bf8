//! Joins a space: finds the inviter, redeems an invitation or a code, and receives the control
//! statements (NODE-6, NODE-7). These are the signed changes of rights and keys.
//!
//! A [`Joining`] asks one peer at a time. An invitation names the inviter. A code does not: its
//! first half gives a *rendezvous key*, under which the inviter publishes its addresses. Anybody
//! could publish there. So the devices authenticate each other in a key exchange, with the second
//! half of the code as the password. Each exchange lets the other side test only one guess of the
//! code.
//!
//! `invitations` and `welcoming` are the inviter's side, and
//! `entering` creates the space. `recovery` joins without
//! an inviter, by one of the `recovery_keys`.

pub(crate) mod asking;
pub(crate) mod entering;
pub(crate) mod invitations;
pub(crate) mod recovery;
pub(crate) mod recovery_keys;
mod slips;
pub(crate) mod welcoming;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_crypto::invite::{AwaitingProof, Code, Joiner, Meeting};
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{Message, Purpose, Refusal};
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::node::joining::entering::Entry;
use crate::node::serving::places;
use crate::replica::tag_of;

pub(crate) const FOR_A_DEVICE: &str =
    "This code lets a device read the space. A machine that keeps it for others must not be able to.";

const RETYPE: &str = "Compare it with the code on the other device, and type it again. It is not spent.";

/// The time after which a join has failed, unless the user sets another one.
const LIMIT: Duration = Duration::from_secs(45);

/// The same for a code that fails its check, until a device offers it. Only an older version makes such codes.
const SLIP_LIMIT: Duration = Duration::from_secs(10);

/// The pause before the inviter of an invitation is dialled again. The first dial may have come before any relay.
const REDIAL_AFTER: Duration = Duration::from_secs(3);

/// The longest time limit that the user can set.
const LIMIT_MAX: Duration = Duration::from_secs(60 * 60);

/// Maximum number of times that this device proves to one peer that it knows the code. A second
/// proof is needed if the session ended before the answer came.
const PROOFS_PER_PEER: usize = 2;

/// The most proofs of a code that one join sends. Each lets its receiver guess the code once.
const PROOFS_MAX: usize = 8;

/// The most bytes of statements from one peer. This bounds the memory that a false inviter can
/// take. It has room for four full eras (NODE-82).
pub(crate) const MAX_WELCOME: usize = 256 << 20;

/// The invitation or code with which this device joins.
pub(crate) enum Means {
    Invitation(TicketWith),
    Code(Code),
}

/// The progress of a join.
enum Stage {
    /// Waits for a peer that may be the inviter.
    Seeking,
    /// A session with this peer is being opened.
    Dialling(NodeId),
    /// The invitation was sent to this peer.
    Shown(NodeId),
    /// The code fails its check. This peer was asked whether its own code has one.
    Doubting(NodeId),
    /// The first message of the key exchange was sent.
    Exchanging(NodeId, Joiner),
    /// The proof of the code was sent.
    Proven(NodeId, AwaitingProof),
    /// The inviter has admitted this device, and the folder is being opened.
    Admitted,
}

/// A join in progress.
pub(crate) struct Joining {
    pub(crate) command: CommandId,
    pub(crate) means: Means,
    pub(crate) entry: Entry,
    /// The space that has the folder already, and that the invitation must be for.
    pub(crate) again: Option<SpaceId>,
    /// The peer that has said that its space uses the BitTorrent DHT (NODE-88).
    pub(crate) internet_by: Option<NodeId>,
    pub(crate) deadline: Duration,
    /// The deadline from the time that a peer is found.
    full_deadline: Duration,
    /// When the inviter of an invitation is dialled again.
    pub(crate) redial_at: Option<Duration>,
    /// The addresses of the last peer that was found and dialled, until it answers.
    pub(crate) unanswered: Option<Vec<SocketAddr>>,
    asking: asking::Asking,
    stage: Stage,
    /// The number of proofs that each peer got.
    proofs: BTreeMap<NodeId, usize>,
    last: Option<Refusal>,
    /// The sender of an incomplete [`Message::Welcome`], and the statements received so far.
    welcome: Option<(NodeId, Vec<ByteVec>)>,
}

impl Joining {
    /// Prepares a join. It fails after `limit_s` seconds, or after [`LIMIT`] if that is `None`.
    pub(crate) fn new(
        command: CommandId,
        means: Means,
        entry: Entry,
        now: Duration,
        limit_s: Option<u64>,
    ) -> Self {
        let stage = Stage::Seeking;
        let full_deadline = now + time_limit(limit_s);
        let is_slip = limit_s.is_none() && matches!(&means, Means::Code(code) if !slips::is_checked(code));
        Self {
            command,
            means,
            entry,
            again: None,
            internet_by: None,
            deadline: if is_slip { now + SLIP_LIMIT } else { full_deadline },
            full_deadline,
            redial_at: None,
            unanswered: None,
            asking: asking::Asking::new(now),
            stage,
            proofs: BTreeMap::new(),
            last: None,
            welcome: None,
        }
    }

    /// Considers a peer that may be the inviter. Returns `true` if it must be asked.
    pub(crate) fn considers(&mut self, peer: NodeId) -> bool {
        let meant = match &self.means {
            Means::Invitation(ticket) => ticket.inviter == peer,
            Means::Code(_) => self.may_prove_to(&peer),
        };
        if !meant || !matches!(self.stage, Stage::Seeking) {
            return false;
        }
        self.stage = Stage::Dialling(peer);
        self.deadline = self.full_deadline;
        true
    }

    /// Whether a peer may get another proof, and with it a chance to guess the code.
    fn may_prove_to(&self, peer: &NodeId) -> bool {
        let sent = self.proofs.get(peer).copied().unwrap_or(0);
        sent < PROOFS_PER_PEER && self.proofs.values().sum::<usize>() < PROOFS_MAX
    }

    /// Whether this join is asking a peer, or dialling it.
    pub(crate) fn concerns(&self, peer: &NodeId) -> bool {
        match &self.stage {
            Stage::Dialling(p)
            | Stage::Shown(p)
            | Stage::Doubting(p)
            | Stage::Exchanging(p, _)
            | Stage::Proven(p, _) => p == peer,
            Stage::Seeking | Stage::Admitted => false,
        }
    }

    /// Returns the first message for a peer that is now connected, if this join asks it.
    pub(crate) fn session_up(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        exporter: &[u8; 32],
    ) -> Option<Message> {
        // The inviter may be the side that has dialled.
        if self.ticket().is_some() {
            self.considers(peer);
        }
        if !self.concerns(&peer) {
            return None;
        }
        self.unanswered = None;
        match &self.means {
            Means::Invitation(ticket) => {
                self.stage = Stage::Shown(peer);
                let (invitation, proof) = (ticket.id(), ticket.proof(exporter, &cx.me));
                Some(Message::Redeem { invitation, proof, purpose: self.purpose(exporter) })
            }
            Means::Code(_) if !self.may_prove_to(&peer) => {
                self.stage = Stage::Seeking;
                None
            }
            Means::Code(code) if !slips::is_checked(code) => {
                self.stage = Stage::Doubting(peer);
                Some(Message::Code { rendezvous: code.rendezvous(), hello: Vec::new() })
            }
            Means::Code(_) => self.exchange(cx, peer, exporter),
        }
    }

    /// Begins the key exchange for a code, and returns its first message.
    pub(crate) fn exchange(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        exporter: &[u8; 32],
    ) -> Option<Message> {
        let Means::Code(code) = &self.means else { return None };
        let meeting = Meeting { joiner: *cx.me.as_bytes(), inviter: *peer.as_bytes(), binding: *exporter };
        let (joiner, hello) = Joiner::start(code, meeting, cx.random());
        self.stage = Stage::Exchanging(peer, joiner);
        Some(Message::Code { rendezvous: code.rendezvous(), hello })
    }

    /// Whether a peer was asked if its code has a check symbol. An answer means yes, and a refusal no.
    pub(crate) fn doubts(&self, peer: &NodeId) -> bool {
        matches!(&self.stage, Stage::Doubting(asked) if asked == peer)
    }

    /// Returns why the join failed, if the inviter's code has a check symbol that the typed one lacks.
    pub(crate) fn slip() -> Problem {
        Problem::new(ProblemCode::BadInvitation, "The code is mistyped: a character is wrong.", RETYPE)
    }

    fn purpose(&self, exporter: &[u8; 32]) -> Option<Purpose> {
        let again = self.again.map(|space| Purpose::Space(tag_of(&space, exporter)));
        again.or(self.entry.keeps.as_ref().map(|_| Purpose::Keeper))
    }

    /// Returns why the join failed, if the invitation has another purpose.
    pub(crate) fn wrong_purpose(&self) -> Problem {
        match &self.entry.folder {
            Some((dir, _)) => Problem::new(
                ProblemCode::Folder,
                format!("{} is the folder of another space.", dir.display()),
                "Choose a folder of its own. The invitation was not used.",
            ),
            None => Problem::new(
                ProblemCode::BadInvitation,
                FOR_A_DEVICE,
                "Ask for a code made by `cosync invite --keeper`. This one was not used.",
            ),
        }
    }

    /// Returns why a root that has left cannot join with fewer rights.
    pub(crate) fn still_root() -> Problem {
        Problem::new(
            ProblemCode::Forbidden,
            "This device created the space, so it would have all rights again, and not those of the invitation.",
            "Run `cosync succeed` on the inviting device, and join again: the invitation remains valid.",
        )
    }

    /// Returns its invitation. `None` if it uses a code.
    pub(crate) fn ticket(&self) -> Option<&TicketWith> {
        match &self.means {
            Means::Invitation(ticket) => Some(ticket),
            Means::Code(_) => None,
        }
    }

    /// Returns the rendezvous key of its code. `None` if it uses no code.
    pub(crate) fn rendezvous(&self) -> Option<[u8; 32]> {
        match &self.means {
            Means::Code(code) => Some(code.rendezvous()),
            Means::Invitation(_) => None,
        }
    }

    /// Returns what the join is waiting for, for `status`.
    pub(crate) fn waits_for(&self) -> String {
        match &self.stage {
            Stage::Seeking if self.proofs.is_empty() => match &self.means {
                Means::Code(code) if !slips::is_checked(code) => {
                    "the code is mistyped, unless an older cosync made it; looking for one".to_owned()
                }
                Means::Code(_) => "looking for the device that offers the code".to_owned(),
                Means::Invitation(ticket) => {
                    format!("looking for the inviting device {}", ticket.inviter.short())
                }
            },
            Stage::Seeking => "looking for another way to the inviting device".to_owned(),
            // This device learns the name of the other one only after it has joined.
            Stage::Dialling(_) => "connecting to the inviting device".to_owned(),
            Stage::Shown(_) | Stage::Doubting(_) | Stage::Exchanging(..) | Stage::Proven(..) => {
                "waiting for the inviting device to admit this one".to_owned()
            }
            Stage::Admitted => "admitted; opening the folder".to_owned(),
        }
    }

    /// Whether the inviter has admitted this device.
    pub(crate) fn is_admitted(&self) -> bool {
        matches!(self.stage, Stage::Admitted)
    }

    /// Handles a peer that disconnected or could not be reached.
    pub(crate) fn peer_failed(&mut self, now: Duration, peer: &NodeId) {
        if self.concerns(peer) {
            self.stage = Stage::Seeking;
            self.redial_at = self.ticket().map(|_| now + REDIAL_AFTER);
        }
    }

    /// Takes the inviter's answer in the key exchange. Returns the proof to send.
    pub(crate) fn answered(&mut self, peer: NodeId, exporter: &[u8; 32], answer: &[u8]) -> Option<Message> {
        match std::mem::replace(&mut self.stage, Stage::Seeking) {
            Stage::Exchanging(p, joiner) if p == peer => {
                let (awaiting, proof) = joiner.read_answer(answer).ok()?;
                *self.proofs.entry(peer).or_default() += 1;
                self.stage = Stage::Proven(peer, awaiting);
                Some(Message::CodeProof { proof: proof.to_vec(), purpose: self.purpose(exporter) })
            }
            other => {
                self.stage = other;
                None
            }
        }
    }

    /// Collects the statements from one part of a [`Message::Welcome`]. Returns all of them after
    /// the last part.
    pub(crate) fn collect(
        &mut self,
        peer: NodeId,
        part: Vec<ByteVec>,
        has_more: bool,
    ) -> Result<Option<Vec<ByteVec>>, Fault> {
        let mut all = self.welcome.take().filter(|(from, _)| *from == peer).map_or_else(Vec::new, |it| it.1);
        all.extend(part);
        if all.iter().map(|bytes| size_of::<ByteVec>() + bytes.len()).sum::<usize>() > MAX_WELCOME {
            return Err(Fault::Flood);
        }
        if !has_more {
            return Ok(Some(all));
        }
        self.welcome = Some((peer, all));
        Ok(None)
    }

    /// Takes a welcome. Returns `true` if it is from the peer that was asked. With a code, that
    /// peer must also prove that it knows the code.
    pub(crate) fn welcomed(&mut self, peer: NodeId, proof: &[u8]) -> bool {
        match std::mem::replace(&mut self.stage, Stage::Seeking) {
            Stage::Shown(p) if p == peer => self.stage = Stage::Admitted,
            Stage::Proven(p, awaiting) if p == peer => {
                if awaiting.read_proof(proof).is_err() {
                    self.last = Some(Refusal::Unknown);
                    return false;
                }
                self.stage = Stage::Admitted;
            }
            other => {
                self.stage = other;
                return false;
            }
        }
        true
    }

    /// Takes a refusal. The join has failed, since another attempt would be refused too.
    pub(crate) fn refused(&mut self, why: Refusal) -> Problem {
        self.stage = Stage::Seeking;
        self.last = Some(why);
        self.failure()
    }

    /// Returns why the join failed, for the user.
    pub(crate) fn failure(&self) -> Problem {
        let again = match self.entry.keeps {
            Some(_) => "Ask for a new one: `cosync invite --keeper` on the other device.",
            None => "Ask for a new one: `cosync invite` on the other device.",
        };
        match (self.last.or(self.asking.ended), &self.means) {
            (Some(Refusal::Used), _) => Problem::new(
                ProblemCode::BadInvitation,
                "This invitation is used up: it has admitted as many devices as it may.",
                again,
            ),
            (Some(Refusal::Expired), _) => Problem::new(
                ProblemCode::BadInvitation,
                "This invitation has expired, or was withdrawn.",
                again,
            ),
            (Some(Refusal::Unknown), Means::Code(_)) => Problem::new(
                ProblemCode::BadInvitation,
                "The code is wrong or spent. After one wrong attempt, a code no longer works.",
                again,
            ),
            (Some(Refusal::Unknown), Means::Invitation(_)) => Problem::new(
                ProblemCode::BadInvitation,
                "The inviting device does not know this invitation.",
                again,
            ),
            (None, _) if matches!(self.stage, Stage::Shown(_) | Stage::Proven(..)) => Problem::new(
                ProblemCode::Unreachable,
                "The inviting device is connected, and has not answered. It first scans its folder, and shares what has changed.",
                "Join again when `cosync status` there waits for no scan or decision: the invitation remains valid.",
            ),
            (None, Means::Code(_)) if !self.proofs.is_empty() => Problem::new(
                ProblemCode::Unreachable,
                "The device that offers this code disconnected before it admitted this one.",
                again,
            ),
            (None, Means::Code(_)) if self.unanswered.is_some() => Problem::new(
                ProblemCode::Unreachable,
                format!(
                    "The device that offers this code was found, but does not answer at {}.",
                    list(self.unanswered.as_deref().unwrap_or_default())
                ),
                "If cosync still runs there, a firewall is likely. Let that UDP port in, and join again: the code is not spent.",
            ),
            (None, Means::Code(code)) if !slips::is_checked(code) => Problem::new(
                ProblemCode::Unreachable,
                "No device was found that offers this code. It is mistyped, unless an older cosync made it.",
                RETYPE,
            ),
            (None, Means::Code(_)) if !self.asking.silent().is_empty() => Problem::new(
                ProblemCode::Unreachable,
                format!(
                    "No device was found that offers this code. cosync was seen at {}, and does not answer there.",
                    list(&self.asking.silent())
                ),
                "If the code is from there, a firewall is likely. Let that UDP port in, and join again: the code is not spent.",
            ),
            (None, Means::Code(_)) => Problem::new(
                ProblemCode::Unreachable,
                "No device was found that offers this code.",
                "Check that nobody has used it, and that cosync runs there. A code works only in one network, or with \
                 a common hub. Otherwise use the full invitation. On a server, use `cosync serve`.",
            ),
            (None, Means::Invitation(ticket)) => self.out_of_reach(ticket),
        }
    }

    fn out_of_reach(&self, ticket: &TicketWith) -> Problem {
        match is_behind_router(ticket) {
            true => Problem::new(
                ProblemCode::Unreachable,
                format!(
                    "The inviting device {} cannot be reached at {}. It has no public IPv4 address and no hub, so only its own \
                     network can reach it.",
                    ticket.inviter.short(),
                    list(&ticket.addrs)
                ),
                match self.entry.keeps {
                    Some(_) => {
                        "Let that device connect to this one: `cosync serve --room SIZE` makes this machine a hub and keeper, \
                                and prints a token for it. In the same network, check that cosync runs there, and the firewall."
                    }
                    None => {
                        "From another network, ask for an invitation by `cosync invite --internet`. In the same network, \
                             check that cosync runs there and that a firewall lets UDP through: the invitation remains valid."
                    }
                },
            ),
            false if !ticket.bootstrap.is_empty() => Problem::new(
                ProblemCode::Unreachable,
                format!(
                    "The inviting device {} cannot be reached at {}, or through {}.",
                    ticket.inviter.short(),
                    list(&ticket.addrs),
                    list(&Vec::from_iter(ticket.bootstrap.iter().map(|(_, addr)| *addr)))
                ),
                "Check that cosync is running there. If a firewall blocks UDP here, cosync must reach TCP port 443 of \
                 a hub, or start with `HTTPS_PROXY`: see `cosync doctor`. The invitation remains valid.",
            ),
            false => Problem::new(
                ProblemCode::Unreachable,
                format!(
                    "The inviting device {} cannot be reached at {}.",
                    ticket.inviter.short(),
                    list(&ticket.addrs)
                ),
                "Check that cosync is running there and that a firewall lets UDP through, then join again: the \
                 invitation remains valid.",
            ),
        }
    }
}

/// Whether an inviter is in a network, and has named no way to reach it from other networks.
fn is_behind_router(ticket: &TicketWith) -> bool {
    let is_in_network = ticket.addrs.iter().any(|addr| !addr.ip().is_loopback());
    // A router with IPv6 usually has a firewall.
    is_in_network && ticket.bootstrap.is_empty() && places(&ticket.addrs).iter().all(SocketAddr::is_ipv6)
}

pub(crate) fn time_limit(limit_s: Option<u64>) -> Duration {
    limit_s.map_or(LIMIT, |s| Duration::from_secs(s).min(LIMIT_MAX))
}

pub(crate) fn list(addrs: &[SocketAddr]) -> String {
    let addrs: Vec<String> = addrs.iter().map(SocketAddr::to_string).collect();
    if addrs.is_empty() { "any address".to_owned() } else { addrs.join(", ") }
}
