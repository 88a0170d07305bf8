//! The ways in which a world can fail.

/// A condition that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Violation {
    /// After `handle_timeout`, the next deadline was not later. The node would run in a loop.
    #[error("n{node} has a deadline that is already past")]
    Stuck {
        /// The number of the node that would loop.
        node: usize,
    },
    /// A node that acts as the first protocol version got a message that it treats as a protocol
    /// violation.
    #[error("n{node} is of the first version, but got a message of a later one")]
    NotUnderstood {
        /// The number of the node that got the message.
        node: usize,
    },
    /// Something that a node confirmed before a crash is missing after it.
    #[error("n{node} lost what it had confirmed: {what}")]
    Forgot {
        /// The number of the node that crashed.
        node: usize,
        /// The missing content.
        what: String,
    },
    /// A node removed its last copy of a content that no user had replaced.
    #[error("n{node} removed an old version that no user had replaced: {stamp}")]
    Evicted {
        /// The number of the node that removed it.
        node: usize,
        /// The first line of the content.
        stamp: String,
    },
    /// A store cannot be opened after a crash.
    #[error("n{node} cannot open its store: {error}")]
    Unopenable {
        /// The number of the node that cannot start.
        node: usize,
        /// The error from opening the store.
        error: cs_store::OpenError,
    },
    /// A node has more bytes in its queue for a peer than it may.
    #[error("n{node} has {bytes} bytes in the queue of one session")]
    Unbounded {
        /// The number of the sending node.
        node: usize,
        /// The number of bytes.
        bytes: usize,
    },
    /// A node has content that its author had no right to write.
    #[error("n{node} has content that n{author} had no right to write or pass on")]
    Unauthorised {
        /// The number of the node that has the content.
        node: usize,
        /// The number of the node that wrote it.
        author: usize,
    },
    /// A command was not answered.
    #[error("n{node} did not answer")]
    NoAnswer {
        /// The number of the node that got the command.
        node: usize,
    },
    /// A command was sent to a node that does not run.
    #[error("n{node} does not run")]
    Down {
        /// The number of the node that is down.
        node: usize,
    },
    /// `safe` said yes, the device was destroyed, and something that it had did not come back.
    #[error("n{node} was called safe, and {path} was lost with it")]
    NotSafe {
        /// The number of the destroyed node.
        node: usize,
        /// The file or document that is lost.
        path: String,
    },
    /// `safe` said that all is backed up, and a reader did not get something from the keepers.
    #[error("n{node} was called backed up, and the keepers lack {path}")]
    NotBackedUp {
        /// The number of the destroyed node.
        node: usize,
        /// The file or document that the reader lacks.
        path: String,
    },
    /// A rewind did not give the folder of its moment.
    #[error("the rewind on n{node} differs from its moment: {what}")]
    NotRewound {
        /// The number of the node that rewound.
        node: usize,
        /// The first difference.
        what: String,
    },
    /// A device changed something that its disk cannot hold.
    #[error("not carried along: {0}")]
    NotCarried(String),
    /// Members of a space did not become equal.
    #[error("no convergence: {0}")]
    Diverged(String),
    /// A promise to users does not hold, at this place.
    #[error("{0}: {1}")]
    Promise(Breach, String),
    /// The program panicked.
    #[error("panic: {0}")]
    Panic(String),
}

impl Violation {
    /// Whether two violations begin with the same words. Numbers and names may differ.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        let words = |violation: &Self| -> Vec<String> {
            let text = violation.to_string();
            let words = text.split(' ').filter(|word| !word.contains(|c: char| c.is_ascii_digit()));
            words.take(5).map(str::to_owned).collect()
        };
        words(self) == words(other)
    }
}

/// How a promise to users was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages explain the variants")]
pub enum Breach {
    #[error("an old version cannot be read")]
    OldVersionLost,
    #[error("a file that nobody deleted is missing")]
    Missing,
    #[error("a file has content that nobody wrote")]
    Invented,
    #[error("known damage has reached another device")]
    DamageSpread,
    #[error("a repository or database is torn")]
    GroupTorn,
    #[error("an ignored file has left its device")]
    IgnoredShared,
    #[error("a file that was saved for its owner alone has more readers")]
    MoreReaders,
    #[error("git would run a program that nobody has allowed")]
    ProgramRuns,
    #[error("a hook or setting is in another repository than that of its author")]
    ProgramStrayed,
    #[error("a guest has a file that is not for it")]
    GuestGotMore,
    #[error("a revoked device has a new file")]
    RevokedGotMore,
    #[error("a revoked own device still has a space")]
    RevokedStays,
    #[error("a folder is offered to a device that only one side has confirmed")]
    StrangerGotOffer,
    #[error("a revoked device has joined again by an earlier invitation")]
    RevokedReturned,
    #[error("a device uses a hub that neither its user nor a manager has chosen")]
    StrangeHub,
    #[error("all devices say \"up to date\", and differ")]
    NotUpToDate,
    #[error("one store alone lacks what is called backed up")]
    StoreLacks,
    #[error("a recovery lacks files, and reports success")]
    SilentGap,
    #[error("a person is asked without a reason")]
    FalseAlarm,
    #[error("an idle device exceeds its budget")]
    Restless,
    #[error("a device repeats a command to its folder without an end")]
    Spins,
}

impl Breach {
    pub(crate) fn at(self, node: usize, what: &str) -> Violation {
        Violation::Promise(self, format!("n{node}, {what}"))
    }
}
