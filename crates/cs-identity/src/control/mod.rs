//! The control graph of a space: grants, revocations and policies, replicated to every member.
//! Replicas with the same statements compute the same rights, whatever the order of arrival.
//!
//! A space begins with an [`Action::Genesis`], whose author is the *root*. Every other
//! [`Statement`] names the latest statements that its author had seen. These are its *heads*. It
//! also names the author's own previous statement, its *backlink*. Its *past* is everything that
//! heads and backlinks lead to. An *operation* is a signed change of a document, and has heads too.
//!
//! A *grant* gives rights to a device, its *holder*. The holder can pass the rights on in a new
//! grant. The new grant is *below* the first grant, which is its *parent*. A *cut* revokes a grant.
//! Its [`Frontier`] lists the earlier statements and operations that stay valid, or *count*. A
//! *cascading* cut also revokes all grants below.
//!
//! # Who may sign what
//!
//! The past of a statement alone decides whether it is accepted (rule ID-12). The root may sign
//! everything. Others need a grant with the right in question:
//!
//! - A grant with a parent: its author holds the parent. The new grant lies within the parent's
//!   time, area and rights, and has less depth. No policy forbids it.
//! - A cut: its author holds the revoked grant or a grant above it, or manages the whole prefix of
//!   the revoked grant.
//! - A policy: its author may manage the prefix.
//! - A key epoch: its author may manage the whole space.
//! - An endorsement: its author may write at some path.
//! - A recovery: its author is a guardian, and enough others co-signed. It grants everything, and
//!   can be cut like any grant.
//! - An extension: its author has any grant.
//!
//! Only the root makes grants without a parent, and names guardians.
//!
//! # What counts
//!
//! An accepted statement can lose its effect when a cut or a fork becomes known.
//!
//! **Cuts** revoke grants (rule ID-13). A cut *binds* the grant that it revokes, and a cascading
//! cut also binds all grants below. Operations, statements and further grants made under a bound
//! grant count only inside the [`Frontier`] of every cut that binds it. An operation whose author
//! had seen the cut is always outside the frontier. A grant forms a *chain* with its parent, the
//! parent's parent, and so on. If any grant in the chain does not count, the chain is *void*:
//! nothing made under the grant counts.
//!
//! All accepted cuts apply, even if two managers cut each other at once, or if the author of a cut
//! is cut later. The root or the guardians can then grant again.
//!
//! **Forks** are two statements of one author with one sequence number (rule ID-14). From there on,
//! the author's grants, policies, epochs and endorsements do not count. There is one exception. If
//! a cut binds the author's grant, the branch named in the cut's frontier still counts. The
//! author's cuts still count, so nobody can undo a cut by forking. [`AuthorLog`] has the same rule
//! for operations.
//!
//! **Endorsements** make an excluded operation count (rule ID-16). The endorsing device must have
//! the right to write at the operation's path. An endorsement overrides only cuts and forks in its
//! own past. If the operation's own log forks, its author cannot endorse it; another writer must.
//!
//! **Successions** replace the root (rules ID-40, ID-41). No right allows one, since a root could
//! void any right. So each replica's user chooses an *era*, with [`ControlGraph::in_era`]. The graph
//! then holds only the past of that succession, and the statements that build on it.
//!
//! [`ControlGraph::verdict`] judges operations by these rules. [`ControlGraph::rights`] decides
//! about reads, and ignores frontiers: a revoked grant gives no rights.

mod acceptance;
mod action;
mod author_log;
mod buffer;
mod chain;
mod credential;
mod eras;
mod graph;
mod guardians;
mod history;
mod policy;
mod presentation;
mod reference;
mod standing;
mod statement;
mod validity;
mod verdict;

pub use acceptance::{MAX_CUTS_OF_A_GRANT, MAX_POLICIES_OF_A_PREFIX, StatementFault};
pub use action::{
    Action, DataFrontier, DocumentId, Frontier, Grant, MAX_BOX_BYTES, MAX_BOXES, MAX_FRONTIER_AUTHORS,
    MAX_FRONTIER_DOCUMENTS, MAX_GUARDIANS, MAX_OPAQUE_BYTES, Mark,
};
pub(crate) use action::{ascending, take_op_id};
pub use author_log::AuthorLog;
pub use chain::{Chain, ChainFault, MAX_LINKS};
pub use credential::{CredentialFault, check_credentials};
pub use graph::{ControlGraph, Holding, InsertError, Inserted, MAX_STATEMENTS};
pub use policy::{Grantors, Policy, Redundancy};
pub use presentation::Presentation;
pub use reference::authorise;
pub use statement::{Draft, DraftError, MAX_HEADS, MAX_STATEMENT_BYTES, Statement};
pub use verdict::{OpFacts, Reason, Verdict};
