//! Computes the current key and the devices of one person from that person's statements.

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use thiserror::Error;

use super::statement::{
    Certificate, Commitment, Consent, MAX_DEVICES, PersonAction, PersonDraft, PersonStatement,
};
use crate::clone::CloneProof;
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::signature::verify_batch;
use crate::signed::Signed;

/// The result of [`PersonLog::insert`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PersonInserted {
    /// The statement is new. It took effect, or it proves a fork.
    New,
    /// The log has it already.
    Duplicate,
    /// The statement comes after a fork, or belongs to an epoch that is over, and changes nothing.
    Void,
}

/// Why a statement was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PersonFault {
    /// It belongs to another person.
    #[error("it belongs to another person")]
    WrongPerson,
    /// The statement that it builds on is unknown. Insert that one first, then try again.
    #[error("the statement before it is missing")]
    Missing(OpId),
    /// The signer is not the person's current key, or not the committed successor.
    #[error("its signer may not sign for the person")]
    NoAuthority,
    /// A device or key that the statement names did not consent.
    #[error("a key named in it did not consent")]
    NoConsent,
    /// The claimed time is before that of the statement it builds on.
    #[error("the claimed time goes backwards")]
    Backwards,
    /// The person has [`MAX_DEVICES`] devices already.
    #[error("too many devices")]
    TooManyDevices,
    /// The limit of known people is reached.
    #[error("no room for another person")]
    Full,
}

/// The log of one person, which determines the person's devices (rules ID-18 to ID-20).
///
/// The result depends only on the set of statements. An *epoch* is the part of the log between two
/// changes of key. Conflicts are resolved as follows:
///
/// - If two successions end one epoch, neither counts. The person goes back to the key and devices
///   with which that epoch began. If a person has two foundings, neither counts, and the person has
///   no devices.
/// - If an epoch has two statements with the same number, only the earlier statements count. This
///   lasts until the next succession.
///
/// The log keeps at most 1,024 statements of the current epoch, and the first statement of each
/// epoch. Of each conflict, it keeps the two statements with the lowest IDs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersonLog {
    person: NodeId,
    epochs: Vec<Epoch>,
}

/// The statements of one key. The *opening* is the founding or succession that began the epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Epoch {
    opening: Signed<PersonStatement>,
    /// A second opening of this epoch, which makes both openings void. If there are more than two,
    /// the log keeps the two with the lowest IDs, so that replicas agree.
    rival: Option<Signed<PersonStatement>>,
    /// The statements after the opening, up to where they fork.
    line: Vec<Signed<PersonStatement>>,
    /// The conflicting statements that follow `line`, if the log forks there. Only the two with the
    /// lowest IDs are kept.
    fork: Option<[Signed<PersonStatement>; 2]>,
}

/// A device of a person.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Member {
    certificate: Certificate,
    from_ms: u64,
}

/// The current key of a person, and the person's devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersonState {
    /// The person's first key, which stays their ID after a change of key.
    pub person: NodeId,
    /// The current key, which signs for the person.
    pub primary: NodeId,
    /// The commitment to the next key, if there is one.
    pub next: Option<Commitment>,
    /// The number of successions so far.
    pub epoch: u64,
    /// Whether a fork froze the log, so that new statements do not count. If two statements have
    /// the same number, a succession unfreezes the log. If two successions conflict, the log stays
    /// frozen.
    pub is_frozen: bool,
    devices: BTreeMap<NodeId, Member>,
}

impl PersonState {
    /// The certified devices, ascending, each with the time from which it belongs to the person.
    /// Expired ones are included, and the current key is not.
    pub fn certificates(&self) -> impl Iterator<Item = (&Certificate, u64)> {
        self.devices.values().map(|member| (&member.certificate, member.from_ms))
    }

    /// Whether a key belongs to the person at a time: the current key, or a device whose
    /// certificate has begun and not ended.
    pub fn has(&self, key: &NodeId, unix_ms: u64) -> bool {
        *key == self.primary
            || self
                .devices
                .get(key)
                .is_some_and(|member| member.from_ms <= unix_ms && unix_ms < member.certificate.until_ms)
    }

    fn open(statement: &PersonStatement) -> Self {
        let (person, from_ms) = (statement.person, statement.unix_ms);
        let primary = opened_by(statement);
        let (next, listed) = match &statement.action {
            PersonAction::Succeed { next, devices, .. } => (*next, &devices[..]),
            PersonAction::Found { next } => (*next, &[][..]),
            _ => (None, &[][..]),
        };
        let member = |certificate: &Certificate| {
            (certificate.device, Member { certificate: certificate.clone(), from_ms })
        };
        let devices = listed.iter().map(member).collect();
        Self { person, primary, next, epoch: statement.epoch, is_frozen: false, devices }
    }

    fn step(&mut self, statement: &PersonStatement) {
        match &statement.action {
            PersonAction::Certify(certificate) => {
                let member = Member { certificate: certificate.clone(), from_ms: statement.unix_ms };
                self.devices.insert(certificate.device, member);
            }
            PersonAction::Withdraw { device } => {
                self.devices.remove(device);
            }
            _ => {}
        }
    }
}

/// The key that this founding or succession makes the current key.
fn opened_by(opening: &PersonStatement) -> NodeId {
    match &opening.action {
        PersonAction::Succeed { primary, .. } => *primary,
        _ => opening.person,
    }
}

impl PersonLog {
    /// Creates a log from its founding.
    ///
    /// # Errors
    /// [`PersonFault::Missing`] if the statement is not a founding.
    pub fn new(founding: Signed<PersonStatement>) -> Result<Self, PersonFault> {
        if let Some(backlink) = founding.backlink {
            return Err(PersonFault::Missing(backlink));
        }
        Ok(Self { person: founding.person, epochs: Vec::from([Epoch::new(founding)]) })
    }

    /// The person's first key, which stays their ID after a change of key.
    pub const fn person(&self) -> NodeId {
        self.person
    }

    /// The person's current key and all former ones.
    pub(crate) fn primaries(&self) -> impl Iterator<Item = NodeId> {
        self.epochs.iter().filter(|epoch| epoch.rival.is_none()).map(|epoch| opened_by(&epoch.opening))
    }

    /// Adds a statement. Costs a signature check for each consent in it, and a pass over the
    /// current epoch.
    ///
    /// # Errors
    /// [`PersonFault`]; the log is unchanged.
    pub fn insert(&mut self, statement: Signed<PersonStatement>) -> Result<PersonInserted, PersonFault> {
        if statement.person != self.person {
            return Err(PersonFault::WrongPerson);
        }
        if self.statements().any(|known| known.id() == statement.id()) {
            return Ok(PersonInserted::Duplicate);
        }
        if statement.is_establishing() { self.insert_opening(statement) } else { self.insert_step(statement) }
    }

    /// Handles a succession, or a second founding.
    fn insert_opening(&mut self, statement: Signed<PersonStatement>) -> Result<PersonInserted, PersonFault> {
        let index = usize::try_from(statement.epoch).unwrap_or(usize::MAX);
        if let Some(backlink) = statement.backlink {
            let before = index.checked_sub(1).and_then(|before| self.epochs.get(before));
            let before = before.ok_or(PersonFault::Missing(backlink))?;
            if before.rival.is_some() {
                return Ok(PersonInserted::Void);
            }
            if before.opening.id() != backlink {
                return Err(PersonFault::Missing(backlink));
            }
            check_succession(&before.opening, &statement)?;
        }
        match self.epochs.get_mut(index) {
            Some(epoch) => {
                epoch.contend(statement);
                self.epochs.truncate(index + 1);
            }
            None => {
                // The succession lists the devices again, so the statements of the epoch before are
                // not needed.
                if let Some(before) = self.epochs.last_mut() {
                    (before.line, before.fork) = (Vec::new(), None);
                }
                self.epochs.push(Epoch::new(statement));
            }
        }
        Ok(PersonInserted::New)
    }

    fn insert_step(&mut self, statement: Signed<PersonStatement>) -> Result<PersonInserted, PersonFault> {
        let missing = PersonFault::Missing(statement.backlink.unwrap_or(statement.id()));
        let index = usize::try_from(statement.epoch).unwrap_or(usize::MAX);
        let is_last = index + 1 == self.epochs.len();
        let epoch = self.epochs.get_mut(index).ok_or(missing)?;
        let number = usize::try_from(statement.seq).unwrap_or(usize::MAX);
        let forked_at = epoch.fork.as_ref().map(|_| epoch.line.len() + 1);
        if !is_last || epoch.rival.is_some() || forked_at.is_some_and(|forked| forked < number) {
            return Ok(PersonInserted::Void);
        }
        let state = epoch.state_before(number).ok_or(missing)?;
        let before = match number.checked_sub(2) {
            None => &epoch.opening,
            Some(before) => epoch.line.get(before).ok_or(missing)?,
        };
        if statement.backlink != Some(before.id()) {
            return Err(missing);
        }
        if statement.signer != state.primary {
            return Err(PersonFault::NoAuthority);
        }
        if statement.unix_ms < before.unix_ms {
            return Err(PersonFault::Backwards);
        }
        if let PersonAction::Certify(certificate) = &statement.value().action
            && state.devices.len() >= MAX_DEVICES
            && !state.devices.contains_key(&certificate.device)
        {
            return Err(PersonFault::TooManyDevices);
        }
        verify_batch(&statement.consents()).map_err(|_| PersonFault::NoConsent)?;
        epoch.place(number, statement);
        Ok(PersonInserted::New)
    }

    /// Adds statements in any order. Returns how many were new.
    pub fn extend(&mut self, statements: impl IntoIterator<Item = Signed<PersonStatement>>) -> usize {
        let mut open: Vec<Signed<PersonStatement>> = statements.into_iter().collect();
        let mut taken = 0;
        loop {
            let before = open.len();
            open.retain(|statement| match self.insert(statement.clone()) {
                Ok(inserted) => {
                    taken += usize::from(inserted == PersonInserted::New);
                    false
                }
                Err(PersonFault::Missing(_)) => true,
                Err(_) => false,
            });
            if open.len() == before {
                return taken;
            }
        }
    }

    /// The current key of the person, and its devices.
    pub fn state(&self) -> PersonState {
        // If two successions conflict, the state goes back to the beginning of the epoch that they
        // end.
        let contested = self.epochs.last().is_some_and(|epoch| epoch.rival.is_some());
        let last = self.epochs.len() - 1;
        match self.epochs.get(last.saturating_sub(usize::from(contested))) {
            Some(epoch) if contested => PersonState { is_frozen: true, ..PersonState::open(&epoch.opening) },
            Some(epoch) => {
                let mut state = PersonState::open(&epoch.opening);
                epoch.line.iter().for_each(|statement| state.step(statement));
                state.is_frozen = epoch.fork.is_some();
                state
            }
            None => unreachable!("a log begins with its founding and never loses it"),
        }
    }

    /// Proof of the fork that froze the log.
    pub fn clone_proof(&self) -> Option<CloneProof<PersonStatement>> {
        let epoch = self.epochs.last()?;
        let openings = epoch.rival.as_ref().map(|rival| (&epoch.opening, rival));
        let (a, b) = openings.or_else(|| epoch.fork.as_ref().map(|[a, b]| (a, b)))?;
        CloneProof::new(a, b)
    }

    /// All statements that a new replica needs, in an order in which it can insert them.
    pub fn statements(&self) -> impl Iterator<Item = &Signed<PersonStatement>> {
        self.epochs.iter().flat_map(|epoch| {
            let openings = core::iter::once(&epoch.opening).chain(&epoch.rival);
            openings.chain(&epoch.line).chain(epoch.fork.iter().flatten())
        })
    }

    /// Drafts the person's next statement, for the current key to sign. If the person committed to
    /// a next key, that key must sign a succession.
    pub fn next_draft(&self, action: PersonAction, unix_ms: u64) -> PersonDraft {
        let state = self.state();
        let last = self.epochs.iter().rfind(|epoch| epoch.opening.epoch == state.epoch);
        let opening = last.map(|epoch| epoch.opening.id());
        let is_succession = matches!(action, PersonAction::Succeed { .. });
        let (seq, backlink) = match last {
            Some(epoch) if !is_succession => {
                (epoch.line.len() as u64 + 1, epoch.line.last().map(Signed::id).or(opening))
            }
            _ => (0, opening),
        };
        let latest = last.map_or(0, |epoch| epoch.line.last().unwrap_or(&epoch.opening).unix_ms);
        PersonDraft {
            person: Some(self.person),
            epoch: state.epoch + u64::from(is_succession),
            seq,
            backlink,
            unix_ms: unix_ms.max(latest),
            action,
        }
    }

    /// Drafts a succession that keeps the current devices.
    pub fn succession(
        &self,
        primary: NodeId,
        next: Option<Commitment>,
        consent: Option<Consent>,
    ) -> PersonAction {
        let devices = self.state().devices.into_values().map(|member| member.certificate);
        let devices = devices.filter(|certificate| certificate.device != primary).collect();
        PersonAction::Succeed { primary, next, consent, devices }
    }
}

/// Checks the signer of a succession (rule ID-20). It must be the committed key or, if there is no
/// commitment, the current key.
fn check_succession(
    before: &Signed<PersonStatement>,
    statement: &Signed<PersonStatement>,
) -> Result<(), PersonFault> {
    let (state, PersonAction::Succeed { primary, .. }) =
        (PersonState::open(before), &statement.value().action)
    else {
        return Err(PersonFault::NoAuthority);
    };
    let entitled = match &state.next {
        Some(next) => statement.signer == *primary && *next == Commitment::to(primary),
        None => statement.signer == state.primary,
    };
    if !entitled {
        return Err(PersonFault::NoAuthority);
    }
    if statement.unix_ms < before.unix_ms {
        return Err(PersonFault::Backwards);
    }
    verify_batch(&statement.consents()).map_err(|_| PersonFault::NoConsent)
}

impl Epoch {
    const fn new(opening: Signed<PersonStatement>) -> Self {
        Self { opening, rival: None, line: Vec::new(), fork: None }
    }

    /// Adds another opening of this epoch. Then all openings are void, and so is everything that
    /// follows them.
    fn contend(&mut self, other: Signed<PersonStatement>) {
        let mut all = Vec::from([self.opening.clone(), other]);
        all.extend(self.rival.take());
        all.sort_by_key(Signed::id);
        let mut lowest = all.into_iter();
        if let Some(opening) = lowest.next() {
            *self = Self { rival: lowest.next(), ..Self::new(opening) };
        }
    }

    /// The state just before the statement with this number. `None` if `line` ends before that.
    fn state_before(&self, number: usize) -> Option<PersonState> {
        let line = self.line.get(..number.checked_sub(1)?)?;
        let mut state = PersonState::open(&self.opening);
        line.iter().for_each(|statement| state.step(statement));
        Some(state)
    }

    /// Appends a statement to `line`. If its number is taken, `line` is cut off before that number,
    /// and the fork is recorded. `number` is at most 1 above the last number in `line`.
    fn place(&mut self, number: usize, statement: Signed<PersonStatement>) {
        let index = number - 1;
        let contenders: Vec<Signed<PersonStatement>> = if index < self.line.len() {
            self.line.get(index).cloned().into_iter().collect()
        } else {
            self.fork.take().into_iter().flatten().collect()
        };
        self.line.truncate(index);
        if contenders.is_empty() {
            self.line.push(statement);
            return;
        }
        let mut all = contenders;
        all.push(statement);
        all.sort_by_key(Signed::id);
        let mut lowest = all.into_iter();
        if let (Some(a), Some(b)) = (lowest.next(), lowest.next()) {
            self.fork = Some([a, b]);
        }
    }
}
