//! Shares a folder as a new space, and invites devices to spaces.

use std::path::PathBuf;

use cs_folder::Event;
use cs_identity::control::Statement;
use cs_identity::{Rights, Signed, SpaceId, TIME_END_MS};
use cs_proto::api::{
    self, Access, Create, InviteWith, Invited, Problem, ProblemCode, Reply, Uses, UsesQuery,
};
use cs_proto::build;

use crate::backup::stores;
use crate::base::answer::{Answer, done, not_found, rel_path};
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::files::selection::Selection;
use crate::network::discovery::Discovery;
use crate::node::Node;
use crate::node::commands::{folder_problem, places};
use crate::node::introductions::managers;
use crate::node::joining::invitations::Invitation;
use crate::node::joining::recovery_keys;
use crate::replica::keys::Keyring;
use crate::replica::members::{access_name, admission, room};
use crate::space::{guests, settings};

/// A new space whose folder is being opened. Nothing of it is stored yet.
pub(crate) struct Creating {
    command: CommandId,
    genesis: Signed<Statement>,
    keys: Keyring,
    name: String,
    dir: PathBuf,
    /// The first invitation. `None` for none.
    terms: Option<Terms>,
    parts: Selection,
}

/// The rights that an invitation grants, and their time limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    /// The rights of the invited device. `None` for a keeper.
    pub(crate) access: Option<Access>,
    /// The lifetime of the invitation in seconds.
    pub(crate) expires_s: u64,
    /// Whether the invited device may read what was written before. `None` means that the policy of
    /// the space decides.
    pub(crate) history: Option<bool>,
    /// When the access ends, as Unix time in milliseconds. `None` for never.
    pub(crate) until: Option<u64>,
}

impl Terms {
    /// Returns when the invitation expires, as Unix time in milliseconds.
    pub(crate) fn expires_unix_ms(&self, cx: &Context) -> u64 {
        cx.unix_ms() + self.expires_s.saturating_mul(1000).min(1 << 40)
    }

    /// Returns a problem if the end of the access is in the past, too far away, or set for a
    /// manager.
    pub(crate) fn check(&self, cx: &Context) -> Result<(), Problem> {
        let wrong = |what| Err(Problem::new(ProblemCode::Usage, what, "For example: `--until 30d`."));
        match self.until {
            Some(until) if until <= cx.unix_ms() => wrong("The access would have ended already."),
            Some(until) if until > TIME_END_MS => wrong("The end of the access is too far away."),
            Some(_) if self.access == Some(Access::Manage) => {
                wrong("A device that manages the space has no end of access: it could invite itself again.")
            }
            _ => Ok(()),
        }
    }
}

impl Node {
    pub(crate) fn share(
        &mut self,
        command: CommandId,
        dir: PathBuf,
        name: Option<String>,
        terms: Terms,
    ) -> Option<Answer> {
        if let Some(space) = self.spaces.values_mut().find(|s| s.files.dir.as_ref() == Some(&dir)) {
            let id = space.id;
            let had_failed = space.files.has_failed();
            space.files.take_up(&mut self.cx, &space.replica);
            if had_failed
                && space.replica.members.may_invite(&self.cx).and(space.signer.check_not_restored()).is_err()
            {
                return Some(done(format!("{} is the folder of `{}` again.", dir.display(), space.name)));
            }
            return Some(self.invite_by_policy(id, terms));
        }
        self.share_new(command, dir, name, terms)
    }

    /// Makes a space for a folder that has none. It may be inside or around the folders of other
    /// spaces.
    pub(crate) fn share_new(
        &mut self,
        command: CommandId,
        dir: PathBuf,
        name: Option<String>,
        terms: Terms,
    ) -> Option<Answer> {
        self.begin_creating(command, dir, name, Some(terms), Selection::default()).err().map(Err)
    }

    /// Makes a space without an invitation, and its folder if that is missing.
    pub(super) fn create_space(&mut self, command: CommandId, asked: Create) -> Result<(), Problem> {
        let dir = PathBuf::from(asked.folder);
        if let Some(problem) = guests::overlap(&self.cx, &self.spaces, &dir) {
            return Err(problem);
        }
        let only = asked.only.into_iter().map(rel_path).collect::<Result<Vec<_>, _>>()?;
        let parts = if only.is_empty() { Selection::default() } else { Selection::only(&only) };
        self.begin_creating(command, dir, Some(asked.name), None, parts)
    }

    fn begin_creating(
        &mut self,
        command: CommandId,
        dir: PathBuf,
        name: Option<String>,
        terms: Option<Terms>,
        parts: Selection,
    ) -> Result<(), Problem> {
        self.spaces.check_room()?;
        stores::inside(&self.cx, &dir).map_or(Ok(()), Err)?;
        let name = name.map(|name| places::own_name(&self.spaces, &name, None)).transpose()?;
        let name = name.unwrap_or_else(|| self.spaces.free_name(&dir));
        let genesis = settings::genesis(&mut self.cx);
        let keys = Keyring::generate(&mut self.cx);
        let id = genesis.space();
        let chunk_key = keys.chunk_key().expect("generated just now");
        self.cx.outbox.open_folder(id, dir.clone(), chunk_key, terms.is_none());
        self.creating.insert(id, Creating { command, genesis, keys, name, dir, terms, parts });
        Ok(())
    }

    /// Takes the events of a folder that is being opened for a new space.
    pub(crate) fn on_created_folder(&mut self, id: SpaceId, event: Event) {
        let Some(creating) = self.creating.remove(&id) else { return };
        let result = match event {
            Event::Opened => self.create(id, &creating).and_then(|()| {
                let space = self.spaces.get_mut(&id).expect("created just now");
                // The folder is open. From here on, the space handles its events, and begins the
                // scan.
                space.on_folder(&mut self.cx, Event::Opened)?;
                match creating.terms {
                    Some(terms) => self.invite_by_policy(id, terms),
                    None => Ok(Reply::Joined { space: id.to_string(), name: creating.name.clone() }),
                }
            }),
            Event::Failed { why } => Err(folder_problem(why)),
            _ => {
                self.creating.insert(id, creating);
                return;
            }
        };
        self.cx.outbox.answer(creating.command, result);
    }

    fn create(&mut self, id: SpaceId, creating: &Creating) -> Result<(), Problem> {
        let Creating { genesis, keys, name, dir, .. } = creating;
        if creating.terms.is_none() {
            // Another call may have taken the name while the folder was opened.
            places::own_name(&self.spaces, name, None).inspect_err(|_| self.cx.outbox.close_folder(id))?;
        }
        let mut space =
            settings::found(&mut self.cx, genesis.clone(), keys.clone(), name.clone(), dir.clone())?;
        space.tree.select(creating.parts.clone());
        self.spaces.insert(id, space);
        settings::keep_settings(&mut self.cx, &self.spaces, id);
        // The files of a part come back with its outer space.
        if guests::around(&self.spaces, &creating.dir)
            .is_none_or(|(outer, _)| outer.replica.members.may_invite(&self.cx).is_err())
        {
            recovery_keys::entrust_to_recovery_key(&mut self.cx, &mut self.spaces, id);
        }
        self.spaces_changed();
        Ok(())
    }

    /// Makes the first invitation. If `history` is given, first sets whether newcomers may read
    /// older content.
    fn invite_by_policy(&mut self, id: SpaceId, terms: Terms) -> Answer {
        if let (Some(given), Some(space)) = (terms.history, self.spaces.get_mut(&id))
            && let Some(policy) = admission::history_policy(&space.replica, given)
        {
            space.state(&mut self.cx, policy)?;
        }
        self.invite(id, terms)
    }

    pub(crate) fn invite(&mut self, id: SpaceId, terms: Terms) -> Answer {
        let (_, depth) = self.spaces[&id].replica.members.managing_grant_of(&self.cx.me)?;
        if terms.access == Some(Access::Manage) && depth < 2 {
            let what =
                "The right to manage was passed on too often, so this device cannot give it to another.";
            return Err(Problem::new(ProblemCode::Forbidden, what, room::RENEW));
        }
        self.spaces[&id].signer.check_not_restored()?;
        let (secret, code) = self.invitations.make(&mut self.cx, id, terms);
        let expires_unix_ms = terms.expires_unix_ms(&self.cx);
        let ticket =
            self.introductions.ticket(&self.cx, &self.spaces, &self.discovery, &self.spaces[&id], secret);
        self.announce_codes();
        Ok(Reply::Invited(Invited {
            space: id.to_string(),
            name: self.spaces[&id].name.clone(),
            code: code.to_string(),
            invitation: ticket.to_string(),
            expires_unix_ms,
        }))
    }

    /// Invites a device to a space or to a part of it, for `invite`.
    pub(crate) fn invite_with(&mut self, command: CommandId, invite: InviteWith) -> Option<Answer> {
        let InviteWith { space, path, access, expires_s, history, until_unix_ms: until } = invite;
        let terms = Terms { access: Some(access), expires_s, history, until };
        let part = self.spaces.find(space.as_deref()).and_then(|id| {
            terms.check(&self.cx)?;
            let path = path.filter(|path| !path.trim_matches('/').is_empty()).map(rel_path).transpose()?;
            Ok((id, path.map(|path| guests::invited_part(&self.cx, &self.spaces, id, &path)).transpose()?))
        });
        match part {
            Err(problem) => Some(Err(problem)),
            Ok((id, None)) => Some(self.invite(id, terms)),
            Ok((_, Some(dir))) => match guests::part_at(&self.cx, &self.spaces, &dir) {
                Some(inner) => Some(self.invite(inner, terms)),
                None => self.share_new(command, dir, None, terms),
            },
        }
    }

    /// Returns the invitations that can still be used, for `invitations`.
    pub(crate) fn list_invitations(&self, named: Option<&str>) -> Answer {
        let only = named.map(|_| self.spaces.find(named)).transpose()?;
        let open = self.invitations.open(self.cx.unix_ms()).into_iter();
        let open = open.filter(|one| only.is_none_or(|only| only == one.space()));
        let shown = |one: &Invitation| {
            let space = self.spaces.get(&one.space())?;
            let rights = one.access().map_or(Rights::RELAY, Access::rights);
            Some(api::Invitation {
                space: space.name.clone(),
                code: one.code.clone(),
                access: access_name(rights).to_owned(),
                expires_unix_ms: one.expires_unix_ms,
            })
        };
        Ok(Reply::Invitations { invitations: open.filter_map(shown).collect() })
    }

    /// Sets or shows how many devices invitations admit, for `invite --uses` and `invitations`.
    pub(super) fn uses(&mut self, query: &UsesQuery) -> Result<Uses, Problem> {
        if let Some(text) = &query.invitation {
            if !(1..=UsesQuery::MOST).contains(&query.most) {
                let what = format!("An invitation admits 1 to {} devices.", UsesQuery::MOST);
                return Err(Problem::new(ProblemCode::Usage, what, "Make several invitations for more."));
            } else if !self.invitations.set_uses(&mut self.cx, text.trim(), query.most) {
                return Err(no_invitation(text));
            }
            self.announce_codes();
        }
        let only = query.space.as_deref().map(|named| self.spaces.find(Some(named))).transpose()?;
        let (open, used) =
            (self.invitations.open(self.cx.unix_ms()), self.invitations.used(self.cx.unix_ms()));
        let spaces = self.spaces.values().filter(|space| only.is_none_or(|only| only == space.id));
        let several = open.iter().filter(|one| one.uses().1 > 1);
        Ok(build!(Uses {
            invitations: several.map(|one| (one.code.clone(), one.uses())).collect(),
            spent: open.iter().filter(|one| one.is_spent()).map(|one| one.code.clone()).collect(),
            used_by: used.map(|(code, by)| (code.to_owned(), self.cx.called(&by))).collect(),
            of_others: spaces.flat_map(|space| managers::list(&self.cx, space)).collect(),
        }))
    }

    /// Withdraws an invitation, for `invitations --withdraw`.
    pub(crate) fn withdraw_invitation(&mut self, code: &str) -> Answer {
        if self.introductions.offers.decline(code) {
            self.introductions.changed(self.cx.now);
            return done("The offer is declined.".to_owned());
        }
        if !self.invitations.withdraw(&mut self.cx, code.trim()) {
            return managers::withdraw(self, code.trim()).unwrap_or_else(|| Err(no_invitation(code)));
        }
        self.announce_codes();
        done(format!("Nobody can use {code} any more."))
    }
}

fn no_invitation(code: &str) -> Problem {
    let what = format!("No invitation that can still be used has the code `{code}`.");
    not_found(what, "`cosync invitations` lists those that can.")
}

pub(crate) fn this_device(cx: &Context, discovery: &Discovery) -> Reply {
    let is_found_by_code = discovery.is_on_lan || discovery.serves || !discovery.bootstrap_nodes().is_empty();
    Reply::ThisDevice { name: cx.name_of(&cx.me), is_found_by_code }
}
