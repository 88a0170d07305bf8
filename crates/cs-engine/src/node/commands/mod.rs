//! Answers the requests of people and programs, which come from the local API. Each gets exactly
//! one answer.
//!
//! [`Node::command`] gives each request to the method that answers it. Some answers must wait for a
//! folder, a file or another device. Such a method returns `None`, and the answer follows as an
//! [`Output::Answer`](crate::Output::Answer) with the number of the command.

mod absent;
mod applications;
pub(crate) mod backups;
mod bounds;
mod browsing;
mod conflicts;
mod copies;
mod deferring;
mod doctor;
mod documents;
mod editing;
mod held;
mod left_behind;
mod listing;
pub(crate) mod overwrites;
mod parts;
mod past;
mod places;
mod policy;
mod purging;
pub(crate) mod revoking;
pub(crate) mod sharing;
mod succession;
mod waiting;
pub(crate) mod withheld;

pub(crate) use deferring::Deferred;
pub(crate) use sharing::{Creating, Terms};
pub(crate) use waiting::Waits;

use std::path::PathBuf;

use cs_crypto::invite::{Code, CodeError};
use cs_folder::RelPath;
use cs_identity::SpaceId;
use cs_proto::api::{
    API_VERSION, Call, CopiesQuery, KeepWith, Ours, Problem, ProblemCode, RecoverWith, Reply, Request,
    Response, Status,
};
use cs_proto::build;
use cs_proto::ticket::{TicketError, TicketWith};

use crate::backup::KeeperTerms;
use crate::base::answer::{Answer, done, not_found, rel_path};
use crate::base::changes;
use crate::base::ports::CommandId;
use crate::files::merging::chunk_reads::Asker;
use crate::files::selection::Selection;
use crate::history::entries;
use crate::node::joining::entering::Entry;
use crate::node::joining::recovery::Recovery;
use crate::node::joining::{Joining, Means, recovery_keys};
use crate::node::people::{builds, devices, trust};
use crate::node::stores::{attaching, seeking};
use crate::node::{Node, conditions, introductions, pausing, restored};
use crate::space::guests;

impl Node {
    fn call(&mut self, id: CommandId, call: Call) {
        let result = match call {
            Call::Request(request) => return self.command(id, request),
            Call::Text(asked) => {
                return documents::answer_with_text(&mut self.cx, &mut self.spaces, id, asked);
            }
            Call::Copies(query) => copies::safe(&self.cx, &mut self.spaces, query).map(Response::from),
            Call::Check(query) => copies::check(&mut self.cx, &mut self.spaces, query).map(Response::Check),
            Call::ContinueCheck(ticket) => {
                let may_go_on =
                    if self.is_disk_full { copies::check_no_stores(&self.spaces, &ticket) } else { Ok(()) };
                may_go_on
                    .and_then(|()| copies::continue_check(&mut self.cx, &mut self.spaces, &ticket))
                    .map(Response::Check)
            }
            Call::HandOver(query) => {
                copies::hand_over(&mut self.cx, &mut self.spaces, &query).map(Response::HandOver)
            }
            Call::LastCopies(query) => {
                copies::last_copies(&self.cx, &mut self.spaces, &query).map(Response::LastCopies)
            }
            Call::Overwrites(query) => {
                overwrites::answer(&mut self.cx, &mut self.spaces, &query).map(Response::Overwrites)
            }
            Call::Withheld(query) => {
                withheld::answer(&mut self.cx, &mut self.spaces, query).map(Response::Withheld)
            }
            Call::Access(query) => revoking::access(&self.cx, &self.spaces, &query).map(Response::Access),
            Call::Builds { space } => {
                builds::list(&self.cx, &self.spaces, space.as_deref()).map(Response::Builds)
            }
            Call::Past(query) => past::list(&self.cx, &self.spaces, query).map(Response::Past),
            Call::ListPage(query) => listing::page(&self.cx, &self.spaces, &query).map(Response::ListPage),
            Call::HeldPage(query) => held::page(&self.cx, &self.spaces, &query).map(Response::HeldPage),
            Call::Known(query) => Ok(Response::Known(deferring::known(&self.spaces, &query))),
            Call::Browse(query) => browsing::browse(&self.cx, &self.spaces, &query).map(Response::Browse),
            Call::Version(query) => {
                browsing::version(&self.cx, &self.spaces, query).map(|it| Response::Stored(it.into()))
            }
            Call::Conditions => Ok(Response::Conditions(conditions::report(self))),
            Call::Traffic => Ok(Response::Traffic { devices: self.traffic.report(&self.peers) }),
            Call::Rewind(asked) => {
                past::rewind(&mut self.cx, &mut self.spaces, &asked).map(Response::Rewound)
            }
            Call::Succeed(asked) => {
                succession::succeed(self, &asked).map(|it| Response::Successor(it.into()))
            }
            Call::Follow(asked) => succession::follow(self, &asked).map(Response::Successors),
            Call::KeepWith(asked) => match self.keep(id, asked) {
                Some(Err(problem)) => Err(problem),
                _ => return,
            },
            Call::AttachStore(asked) => match attaching::begin(self, id, *asked) {
                Ok(()) => return,
                Err(problem) => Err(problem),
            },
            Call::Stores => Ok(attaching::list(self, None)),
            Call::RecoverWith(asked) if !asked.stores.is_empty() => return seeking::begin(self, id, asked),
            Call::RecoverWith(asked) => match self.recover_space(id, asked, Vec::new()) {
                Ok(()) => return,
                Err(problem) => Err(problem),
            },
            Call::Backups(query) => backups::list(&self.cx, &mut self.spaces, &query).map(Response::Backups),
            Call::NameMoment(asked) => {
                backups::name(&mut self.cx, &mut self.spaces, &asked).map(Response::from)
            }
            Call::Uses(query) => self.uses(&query).map(Response::Uses),
            Call::Internet(_)
            | Call::Offer(_)
            | Call::Offers
            | Call::Own(_)
            | Call::Serve(_)
            | Call::Attach(_)
            | Call::ForgetServer { .. } => {
                let Some(result) = introductions::call(self, id, call) else { return };
                result
            }
            other => {
                let Some(result) = self.call_of_application(id, other).transpose() else { return };
                result
            }
        };
        self.cx.respond(id, result);
    }

    /// Answers the calls that the typed client makes. `None` means that the answer follows.
    fn call_of_application(&mut self, id: CommandId, call: Call) -> Result<Option<Response>, Problem> {
        let Self { cx, spaces, waits, .. } = self;
        match call {
            Call::Write(asked) => return applications::write(cx, spaces, id, *asked),
            Call::Show(asked) => return applications::show(cx, spaces, asked).map(|it| Some(it.into())),
            Call::Chunk { space, version, chunk } => {
                absent::chunk(cx, spaces, Asker::Bytes(id), space.as_deref(), &version, &chunk);
            }
            Call::Value(asked) => return editing::value(cx, spaces, asked).map(Some),
            Call::Edit(asked) => return editing::edit(cx, spaces, asked).map(Some),
            Call::Undo(asked) => return editing::turn(cx, spaces, asked, cs_crdt::Document::undo).map(Some),
            Call::Redo(asked) => return editing::turn(cx, spaces, asked, cs_crdt::Document::redo).map(Some),
            Call::Rivals(asked) => return editing::rivals(cx, spaces, asked).map(Some),
            Call::Choose(asked) => return editing::choose(cx, spaces, asked).map(Some),
            Call::RenameDocument(asked) => return editing::rename(cx, spaces, asked).map(Some),
            Call::Patches(asked) => waits.patches(cx, spaces, id, asked)?,
            Call::Create(asked) => self.create_space(id, asked)?,
            Call::Wait(asked) => waits.wait(cx, spaces, id, asked)?,
            Call::Watch(asked) => waits.watch(cx, spaces, id, asked)?,
            Call::Present(asked) => waits.present(cx, spaces, id, asked)?,
            Call::Revision { after } => waits.revision_after(cx, id, after),
            _ => {
                return Err(Problem::new(
                    ProblemCode::Usage,
                    "This cosync does not know the request.",
                    "Update cosync.",
                ));
            }
        }
        Ok(None)
    }

    fn command(&mut self, id: CommandId, request: Request) {
        let Self { cx, spaces, .. } = self;
        let answer = match request {
            Request::Share { folder, name, access, expires_s, history } => {
                let terms = Terms { access: Some(access), expires_s, history, until: None };
                self.share(id, PathBuf::from(folder), name, terms)
            }
            Request::InviteWith(invite) => self.invite_with(id, invite),
            Request::Join { ticket, folder, limit_s } => {
                let folder = folder.map(|folder| (folder, Ours::default()));
                self.join(id, &ticket, folder, (Vec::new(), false), limit_s)
            }
            Request::JoinWith { ticket, folder, limit_s, ours, only, listed } => self.join(
                id,
                &ticket,
                (!folder.is_empty()).then_some((folder, ours)),
                (only, listed),
                limit_s,
            ),
            Request::Keep { ticket, room, dir, place, limit_s } => {
                self.keep(id, build!(KeepWith { ticket, room, dir, place, limit_s }))
            }
            Request::Recover { key, space, folder, limit_s } => {
                let asked = build!(RecoverWith { key, space, folder: Some(folder), limit_s });
                self.recover_space(id, asked, Vec::new()).err().map(Err)
            }
            Request::Recoverable { key, limit_s } => {
                self.begin_recovery(id, &key, None, Default::default(), limit_s).err().map(Err)
            }
            Request::Dht(ask) => {
                let device = |name: &str| trust::find_device(cx, spaces, None, name, &cx.petnames()).ok();
                self.discovery.ask_dht(cx, device, id, &ask)
            }
            Request::Logs { all, device, since_s, level } => {
                conditions::log(self);
                let Self { cx, spaces, .. } = self;
                self.gatherings.logs(cx, spaces, &self.peers, id, (since_s, level.as_deref()), (all, device))
            }
            Request::Settle { space, path, base64, seen } => {
                conflicts::settle_conflict(cx, spaces, id, space.as_deref(), path, &base64, seen.as_deref())
            }
            Request::Content { space, path, version } => {
                conflicts::content(cx, spaces, id, space.as_deref(), path, version.as_deref())
            }
            Request::Chunk { space, version, chunk } => {
                return absent::chunk(cx, spaces, Asker::Base64(id), space.as_deref(), &version, &chunk);
            }
            Request::Free { space, paths, copies } => {
                parts::free(cx, spaces, id, space.as_deref(), &paths, copies)
            }
            Request::Leave { space } => places::leave_space(cx, spaces, id, space.as_deref()),
            Request::LeaveEmpty { space } => parts::leave_empty(cx, spaces, id, space.as_deref()),
            Request::Difference { space, path, from, to } => conflicts::difference(
                cx,
                spaces,
                id,
                space.as_deref(),
                path,
                (from.as_deref(), to.as_deref()),
            ),
            Request::Get { .. }
            | Request::Read { .. }
            | Request::Put { .. }
            | Request::Merge { .. }
            | Request::Set { .. } => documents::answer(cx, spaces, id, request),
            other => Some(self.answer(other)),
        };
        if let Some(mut result) = answer {
            if let Ok(reply) = &mut result {
                trust::name_authors(&self.cx, reply);
            }
            self.cx.outbox.answer(id, result);
        }
    }

    /// Answers requests about spaces, files and documents, and forwards the others.
    fn answer(&mut self, request: Request) -> Answer {
        let Self { cx, spaces, .. } = self;
        match request {
            Request::Status => Ok(Reply::Status(conditions::report(self).status)),
            Request::Invite { space, access, expires_s, history } => {
                let id = spaces.find(space.as_deref())?;
                self.invite(id, Terms { access: Some(access), expires_s, history, until: None })
            }
            Request::InviteKeeper { space, expires_s } => {
                let id = spaces.find(space.as_deref())?;
                self.invite(id, Terms { access: None, expires_s, history: None, until: None })
            }
            Request::Safe { space, path } => {
                copies::safe(&self.cx, &mut self.spaces, build!(CopiesQuery { space, path }))
            }
            Request::SafeEach { space, path } => {
                copies::safe(&self.cx, &mut self.spaces, build!(CopiesQuery { space, path, each: true }))
            }
            Request::Comparison { space } => {
                let id = spaces.find(space.as_deref())?;
                Ok(Reply::Comparison(spaces[&id].comparison(cx)))
            }
            Request::SettleComparison { space, ours } => {
                let id = spaces.find(space.as_deref())?;
                let space = spaces.get_mut(&id).expect("find returns spaces that are here");
                space.settle_comparison(cx, ours)?;
                done("The folder joins the space.".to_owned())
            }
            Request::List { space, prefix } => {
                let id = spaces.find(space.as_deref())?;
                Ok(Reply::Entries { entries: listing::all(&spaces[&id], &prefix) })
            }
            Request::Arriving { space } => {
                let id = spaces.find(space.as_deref())?;
                Ok(Reply::Entries { entries: spaces[&id].listing().arriving() })
            }
            Request::PutEach { space, path, values } => {
                documents::put_each(cx, spaces, space.as_deref(), &path, &values)
            }
            Request::Absent { space, path } => absent::absent(cx, spaces, space.as_deref(), path),
            Request::Layout { space, path } => absent::layout(spaces, space.as_deref(), path),
            Request::Log { space, path, limit } => {
                let id = spaces.find(space.as_deref())?;
                let path = path.map(|it| spaces[&id].tree.path_shown_as(it)).transpose()?;
                Ok(Reply::Log {
                    entries: entries::newest(
                        cx,
                        &spaces[&id].replica,
                        &spaces[&id].tree,
                        path.as_ref(),
                        limit,
                    ),
                })
            }
            Request::Changes { after } => {
                let (last, events) = changes::after(cx, after);
                Ok(Reply::Changes { last, events })
            }
            Request::Restore { space, path, version } => {
                conflicts::restore(cx, spaces, space.as_deref(), path, version.as_deref())
            }
            Request::Revert { space, path } => conflicts::revert(cx, spaces, space.as_deref(), path),
            Request::Arrival { space, path } => {
                let (id, path) = spaces.locate(space.as_deref(), path)?;
                Ok(Reply::Arrival(spaces[&id].arrival(&path)))
            }
            Request::Conflicts { space, path } => {
                let id = spaces.find(space.as_deref())?;
                let path = path.map(|it| spaces[&id].tree.path_shown_as(it)).transpose()?;
                Ok(Reply::Conflicts { conflicts: spaces[&id].listing().conflicts(cx, path.as_ref()) })
            }
            Request::Resolve { space, path, keep } => {
                conflicts::resolve(cx, spaces, space.as_deref(), path, &keep, None)
            }
            Request::Decide { space, path, keep, seen } => {
                conflicts::resolve(cx, spaces, space.as_deref(), path, &keep, Some(&seen))
            }
            Request::Deletions { space, accept } => self.deletions(space.as_deref(), accept, None),
            Request::DecideDeletions { space, accept, paths } => {
                self.deletions(space.as_deref(), accept, Some(paths))
            }
            Request::HeldDeletions { space } => {
                let all = held::from(&spaces[&spaces.find(space.as_deref())?], None);
                Ok(Reply::Deletions { deletions: all.map(|(_, deletion)| deletion).collect() })
            }
            other => self.answer_about_devices(other),
        }
    }

    /// Answers requests about devices, rights and the settings of spaces.
    fn answer_about_devices(&mut self, request: Request) -> Answer {
        let Self { cx, spaces, .. } = self;
        // These sign statements in several spaces, and must not stop halfway.
        if matches!(
            request,
            Request::DeviceAdd { .. }
                | Request::DeviceRemove { .. }
                | Request::DeviceRecover { .. }
                | Request::RecoveryKey
                | Request::Trust { space: None, .. }
        ) {
            restored::check_none_restored(spaces)?;
        }
        match request {
            Request::TakeOver => restored::take_over(cx, spaces),
            Request::Who { space } => trust::who(cx, spaces, &self.claims, space.as_deref()),
            Request::Name { node, name } => trust::set_petname(cx, spaces, &node, name.as_deref()),
            Request::Devices => devices::devices(cx, spaces),
            Request::DeviceConsent { person } => devices::consent(cx, &person),
            Request::DeviceAdd { node, label, consent } => {
                devices::add_device(cx, spaces, &node, label, &consent)
            }
            Request::DeviceRemove { node } => introductions::own::remove(self, &node),
            Request::DeviceRecover { person, key } => devices::recover(cx, spaces, &person, &key),
            Request::Policies { space } => policy::policies(cx, spaces, space.as_deref()),
            Request::SetPolicy { space, name, value, path } => {
                policy::set_policy(cx, spaces, space.as_deref(), &name, &value, path)
            }
            Request::Rename { space, name } => places::rename_space(cx, spaces, space.as_deref(), &name),
            Request::Move { space, folder } => {
                places::move_folder(cx, spaces, space.as_deref(), PathBuf::from(folder))
            }
            Request::Invitations { space } => self.list_invitations(space.as_deref()),
            Request::Withdraw { code } => self.withdraw_invitation(&code),
            Request::RecoveryKey => {
                recovery_keys::make_recovery_key(cx, spaces, &self.peers, &mut self.discovery)
            }
            Request::Trust { space, node, trust, name } => {
                trust::attest(cx, spaces, space.as_deref(), &node, trust, name)
            }
            Request::Revoke { space, node } => revoking::revoke(self, space.as_deref(), &node),
            Request::Pause { space } => self.pause(space.as_deref(), true),
            Request::PauseFor { space, seconds } => self.pause_for(space.as_deref(), seconds),
            Request::Pauses => Ok(pausing::pauses(spaces)),
            Request::Limits => Ok(self.limits.list(cx)),
            Request::UseMetered { allowed } => self.limits.use_metered(cx, spaces, allowed),
            Request::SetLimit { direction, rate, times, device } => {
                self.limits.set(cx, spaces, direction, rate, times, device.as_deref())
            }
            Request::Resume { space } => self.pause(space.as_deref(), false),
            Request::Doctor { subject } => self.doctor(subject.as_deref()),
            Request::Health => {
                self.health.report(&self.cx, &self.spaces, &self.peers, conditions::indicator(self))
            }
            Request::HealthOfAll => self.health_totals.health_of_all(cx, spaces, &self.peers, &self.health),
            Request::Want { space, paths } => parts::choose_parts(cx, spaces, space.as_deref(), &paths, true),
            Request::Skip { space, paths } => {
                parts::choose_parts(cx, spaces, space.as_deref(), &paths, false)
            }
            Request::Delete { space, paths } => parts::delete(cx, spaces, space.as_deref(), &paths),
            Request::Relocate { space, from, to } => absent::relocate(cx, spaces, space.as_deref(), from, to),
            Request::Purge { space, path } => purging::purge(cx, spaces, space.as_deref(), path),
            Request::Purges { space } => purging::purges(cx, spaces, space.as_deref()),
            Request::Scan { space } => parts::scan(cx, spaces, space.as_deref()),
            Request::ThisDevice => Ok(sharing::this_device(cx, &self.discovery)),
            Request::Net => Ok(Reply::Net(Box::new(self.net()))),
            Request::Stop => Ok(self.leave()),
            _ => unreachable!("`command` or `answer` takes these"),
        }
    }

    pub(super) fn status_without_problems(&self) -> Status {
        let peers = self.peers.iter().map(|(node, peer)| cs_proto::api::Peer {
            name: None,
            node: node.to_string(),
            address: peer.addr.to_string(),
            spaces: self
                .spaces
                .listed()
                .filter(|s| s.links.get(node).is_some_and(|link| !link.rights.is_empty()))
                .map(|s| s.name.clone())
                .collect(),
        });
        Status {
            version: API_VERSION,
            node: self.cx.me.to_string(),
            listen: self.discovery.addrs.iter().map(ToString::to_string).collect(),
            peers: peers.collect(),
            spaces: self.status_of_spaces(),
            dht_contacts: self.discovery.dht.contacts().len(),
            joining: self
                .joins
                .iter()
                .map(Joining::waits_for)
                .chain(self.recoveries.iter().map(Recovery::waits_for))
                .collect(),
        }
    }

    fn status_of_spaces(&self) -> Vec<cs_proto::api::Space> {
        let mut spaces: Vec<_> = self.spaces.listed().map(|space| space.report().status(&self.cx)).collect();
        spaces.sort_by(|a, b| a.name.cmp(&b.name));
        trust::name_devices(&self.cx, spaces.iter_mut().flat_map(|space| &mut space.devices));
        spaces
    }

    fn join(
        &mut self,
        command: CommandId,
        ticket: &str,
        folder: Option<(String, Ours)>,
        (only, is_listed): (Vec<String>, bool),
        limit_s: Option<u64>,
    ) -> Option<Answer> {
        let folder = folder.map(|(dir, ours)| (PathBuf::from(dir), ours));
        let only: Vec<RelPath> = match only.into_iter().map(rel_path).collect() {
            Ok(only) => only,
            Err(problem) => return Some(Err(problem)),
        };
        let means = match parse_means(ticket) {
            Ok(means) => means,
            Err(problem) => return Some(Err(problem)),
        };
        let again = folder.as_ref().and_then(|(dir, _)| self.spaces.space_in(dir));
        let taken = folder.as_ref().filter(|_| !again.is_some_and(|id| self.may_be_for(id, &means)));
        if let Some(problem) = taken
            .and_then(|(dir, _)| guests::overlap(&self.cx, &self.spaces, dir))
            .or_else(|| self.own_invitation(&means))
            .or_else(|| self.spaces.check_room().err().filter(|_| again.is_none()))
        {
            return Some(Err(problem));
        }
        let entry = Entry { folder, ..Entry::default() };
        let mut joining = Joining::new(command, means, entry, self.cx.now, limit_s);
        joining.again = again;
        if is_listed || !only.is_empty() {
            joining.entry.parts = Selection::only(&only);
        }
        if !is_listed {
            joining.entry.only = only;
        }
        self.joins.push(joining);
        self.begin_join(command);
        None
    }

    /// Whether an invitation may be for a space. A code does not show who made it.
    fn may_be_for(&self, id: SpaceId, means: &Means) -> bool {
        let Means::Invitation(ticket) = means else { return true };
        self.spaces[&id].replica.members.is_member(&ticket.inviter)
    }

    fn own_invitation(&self, means: &Means) -> Option<Problem> {
        let is_own = matches!(means, Means::Invitation(ticket) if ticket.inviter == self.cx.me);
        is_own.then(|| {
            Problem::new(
                ProblemCode::BadInvitation,
                "This invitation was made on this very device.",
                "Join on the other device, or with another `--home`.",
            )
        })
    }

    /// Joins a space to store it for its members.
    fn keep(&mut self, command: CommandId, asked: KeepWith) -> Option<Answer> {
        let KeepWith { ticket, room, dir, place, hold_s, limit_s, .. } = asked;
        if hold_s > Some(KeepWith::MAX_HOLD_S) {
            let what = "A hold is at most a year.";
            return Some(Err(Problem::new(ProblemCode::Usage, what, "For example: `--hold 14d`.")));
        }
        let (dir, place) = (dir.unwrap_or_default().into_bytes(), place.unwrap_or_default());
        let keeps = KeeperTerms { room, dir, place, hold_s };
        let means = match parse_means(&ticket) {
            Ok(means) => means,
            Err(problem) => return Some(Err(problem)),
        };
        if let Some(problem) = self.own_invitation(&means) {
            return Some(Err(problem));
        }
        let entry = Entry { keeps: Some(keeps), ..Entry::default() };
        self.joins.push(Joining::new(command, means, entry, self.cx.now, limit_s));
        self.begin_join(command);
        None
    }

    /// Carries out the user's decision about deletions that are held back: all of them, or those at
    /// and below some paths.
    fn deletions(&mut self, named: Option<&str>, accept: bool, paths: Option<Vec<String>>) -> Answer {
        let id = self.spaces.find(named)?;
        let only: Option<Vec<RelPath>> =
            paths.map(|paths| paths.into_iter().map(rel_path).collect::<Result<_, _>>()).transpose()?;
        let space = self.spaces.get_mut(&id).expect("find returns spaces that are here");
        space.files.check_deletions_known()?;
        let count = space.decide_held(&mut self.cx, accept, only.as_deref())?;
        match (count, accept) {
            (0, _) if only.is_some() => Err(not_found(
                "No deletion at or below these paths is held back.".to_owned(),
                "`cosync deletions list` names those that are.",
            )),
            (0, _) => done("No deletions are held back.".to_owned()),
            (1, true) => done("1 file that another device deleted is deleted here too.".to_owned()),
            (n, true) => done(format!("{n} files that other devices deleted are deleted here too.")),
            (1, false) => done("1 file is back on all devices.".to_owned()),
            (n, false) => done(format!("{n} files are back on all devices.")),
        }
    }
}

/// Checks that a text is a well-formed code or invitation. It uses no network, and finds most
/// mistakes of copying.
///
/// # Errors
/// [`ProblemCode::BadInvitation`], with a hint what to do.
pub fn check_ticket(ticket: &str) -> Result<(), Problem> {
    parse_means(ticket).map(|_| ())
}

/// The length of a code without its dash.
pub(crate) const CODE: usize = 10;

/// Reads a code or an invitation.
pub(crate) fn parse_means(ticket: &str) -> Result<Means, Problem> {
    let hint = "Copy it again in full, or ask for a new one: `cosync invite` on the other device.";
    match ticket.parse::<TicketWith>() {
        Ok(ticket) if ticket.is_server => Err(Problem::new(
            ProblemCode::BadInvitation,
            "This is the token of a server, and not an invitation to a space.",
            "Use it with `cosync attach`.",
        )),
        Ok(ticket) => Ok(Means::Invitation(ticket)),
        Err(TicketError::NotATicket) => match ticket.trim().parse::<Code>() {
            Ok(code) => Ok(Means::Code(code)),
            Err(CodeError::Length) if ticket.len() < CODE => Err(Problem::new(
                ProblemCode::BadInvitation,
                format!("`{ticket}` is too short: a code has ten letters and digits (XXXXX-XXXXX)."),
                hint,
            )),
            Err(_) => Err(Problem::new(
                ProblemCode::BadInvitation,
                "This is neither a code (XXXXX-XXXXX) nor an invitation (cosync:…).",
                hint,
            )),
        },
        Err(error) => Err(Problem::new(
            ProblemCode::BadInvitation,
            format!("The invitation is damaged: {error}."),
            hint,
        )),
    }
}

pub(crate) fn folder_problem(why: String) -> Problem {
    Problem::new(ProblemCode::Folder, why, "Choose an existing directory that this user may read and write.")
}
