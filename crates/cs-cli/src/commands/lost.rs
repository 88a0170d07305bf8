//! `cosync revoke`, `succeed --all-spaces`, `device remove` and `device recover`: end the access of a
//! device, and of those that it has admitted.

use std::collections::BTreeSet;

use cs_client::other_version;
use cs_proto::api::{
    AccessQuery, AccessReport, Admitted, AdmittedKind, Problem, ProblemCode, Reply, Request, SpaceAccess,
    Succeed, Successor,
};
use cs_proto::build;

use crate::client::Client;
use crate::client::locate::{Effect, Subject, locate};
use crate::commands::args::{self, EndAccess, Revoke};
use crate::commands::copies::{Haste, check_copies};
use crate::commands::{offers, own, stores, succession};
use crate::text::input;
use crate::text::words::{safe, short};

/// Runs `cosync revoke`.
pub(crate) async fn revoke(client: &Client, asked: Revoke) -> Result<(), Problem> {
    let Revoke { space, node, yes, now, admitted, all_spaces } = asked;
    let haste = Haste { yes, now };
    let mut space = space.space;
    let everywhere = client.query(build!(AccessQuery { all_spaces: true, node: node.clone() })).await;
    let own = own::all(&client.line()).await.unwrap_or_default();
    let is_own = |id: &str| own.iter().any(|it| it.node == id && !it.me);
    let is_lost_own = everywhere.as_ref().is_ok_and(|it| is_own(&it.node)) && (all_spaces || space.is_none());
    let subject =
        Subject { space: &mut space, paths: Vec::new(), effect: Effect::Lists, may_have_version: false };
    let all_spaces = all_spaces || is_lost_own || !locate(client, subject).await?.is_empty();
    let report = client.query(build!(AccessQuery { space: space.clone(), all_spaces, node })).await?;
    let is_store = stores::ids(&client.line()).await.contains(&report.node);
    let mut ending = Ending::new(client, haste);
    if report.spaces.is_empty() && !all_spaces && !admitted {
        // The node explains why it is no member.
        ending.end(space, &report.node).await;
    }
    ending.run(&report, admitted).await?;
    if is_lost_own {
        let admitted =
            std::mem::take(&mut ending.ended).into_iter().filter(|it| is_own(it) && *it != report.node);
        ending.disown(&Vec::from_iter(admitted.chain([report.node.clone()]))).await;
    } else if ending.failure.is_none() {
        ending.said.extend(own::still_own(&client.line(), |it| it == report.node).await);
    }
    if is_store && own.len() > 1 && ending.failure.is_none() {
        ending.said.push(format!(
            "It still backs up the folders that only your other devices have. `cosync revoke {}` there ends that.",
            short(&report.node)
        ));
    }
    let others = everywhere.iter().flat_map(|it| &it.spaces).filter(|it| !report.spaces.contains(it));
    let others = Vec::from_iter(others.map(|it| format!("`{}`", it.space))).join(", ");
    if !others.is_empty() && ending.failure.is_none() {
        let (name, id) = (&report.name, short(&report.node));
        ending
            .said
            .push(format!("{name} still has {others}. `cosync revoke {id} --all-spaces` ends that too."));
    }
    if ending.said.is_empty() && ending.failure.is_none() {
        ending.said.push(format!("{} has access to no space of this device.", report.name));
    }
    if !ending.said.is_empty() {
        ending.print(None)?;
    }
    ending.failure.map_or(Ok(()), Err)
}

/// Runs `cosync succeed --all-spaces`. It takes over no space whose root is still there.
pub(crate) async fn succeed(client: &Client, asked: args::Succeed) -> Result<(), Problem> {
    let mut lost = Vec::new();
    for node in asked.without {
        lost.push(client.query(build!(AccessQuery { all_spaces: true, node })).await?);
    }
    let accesses = || lost.iter().flat_map(|device| device.spaces.iter().map(move |it| (device, it)));
    let query = |space: &String| {
        let without = accesses().filter(|(_, it)| it.space == *space).map(|(device, _)| device.node.clone());
        build!(Succeed { space: Some(space.clone()), without: without.collect() })
    };
    let queries: Vec<Succeed> =
        accesses().filter(|(_, it)| it.is_root).map(|(_, it)| query(&it.space)).collect();
    if queries.is_empty() {
        let hint = "`cosync revoke DEVICE --all-spaces` on a manager ends its access. `-s NAME` takes over one space.";
        return Err(Problem::new(ProblemCode::NotFound, "That device is the root of no space here.", hint));
    }
    let others =
        accesses().filter(|(_, it)| queries.iter().all(|query| query.space.as_ref() != Some(&it.space)));
    let (managed, foreign): (Vec<_>, Vec<_>) = others.partition(|(_, it)| it.is_managed_here);
    if !asked.yes {
        let revoked =
            managed.iter().map(|(device, it)| format!("{} is revoked in `{}`.", device.name, it.space));
        succession::confirm(client, &queries, revoked.collect()).await?;
    }
    let mut ending = Ending::new(client, Haste { yes: true, now: true });
    for query in queries {
        let space = query.space.clone().unwrap_or_default();
        if !ending.take_over(query).await {
            ending.said.push(format!("`{space}` was not taken over."));
        }
    }
    for (device, it) in managed {
        ending.end(Some(it.space.clone()), &device.node).await;
    }
    let own = own::all(&client.line()).await.unwrap_or_default();
    let shut_out = lost.iter().map(|it| it.node.clone()).filter(|node| own.iter().any(|it| it.node == *node));
    if ending.failure.is_none() {
        ending.disown(&Vec::from_iter(shut_out)).await;
    }
    ending.said.extend(succession::next_steps(client, &ending.taken).await);
    ending.said.extend(foreign.iter().map(|(device, it)| {
        format!(
            "{} still has access to `{}`. Ask a manager of it to revoke the device.",
            device.name, it.space
        )
    }));
    ending.print(None)?;
    ending.failure.map_or(Ok(()), Err)
}

fn without(device: &AccessReport, access: &SpaceAccess) -> Succeed {
    build!(Succeed { space: Some(access.space.clone()), without: vec![device.node.clone()] })
}

/// Runs `cosync device remove`.
pub(crate) async fn remove(client: &Client, node: String, end: EndAccess) -> Result<(), Problem> {
    let before = own::all(&client.line()).await?;
    let reply = client.ask(Request::DeviceRemove { node }).await?;
    let after = own::all(&client.line()).await?;
    let Some(removed) = before.into_iter().find(|one| after.iter().all(|left| left.node != one.node)) else {
        return client.out.reply(&reply);
    };
    let report = client.query(build!(AccessQuery { all_spaces: true, node: removed.node })).await?;
    offer(client, reply, &report, end).await
}

/// Runs `cosync device recover`.
pub(crate) async fn recover(
    client: &Client,
    person: String,
    key: String,
    end: EndAccess,
) -> Result<(), Problem> {
    let key = if key == "-" { std::io::read_to_string(std::io::stdin()).unwrap_or_default() } else { key };
    let query = build!(AccessQuery { all_spaces: true, node: person.clone(), is_person: true });
    let replaced = client.query(query).await;
    let reply = client.ask(Request::DeviceRecover { person, key }).await?;
    match replaced {
        Ok(report) => offer(client, reply, &report, end).await,
        // This device spoke for the person before, and has only renewed the key.
        Err(_) => client.out.reply(&reply),
    }
}

/// Prints the reply to a command about a lost device, and offers to end its access in all spaces.
async fn offer(client: &Client, reply: Reply, report: &AccessReport, end: EndAccess) -> Result<(), Problem> {
    // A person sees the reply before any question, since it may have a key that is shown only once.
    let unprinted =
        if client.out.is_json() { Some(reply) } else { client.out.reply(&reply).map(|()| None)? };
    let haste = Haste { yes: end.revoke, now: false };
    let mut ending = Ending::new(client, haste);
    let names: Vec<String> = report.spaces.iter().map(|it| format!("`{}`", it.space)).collect();
    let has = format!("{} still has access to {}.", report.name, names.join(", "));
    if names.is_empty() || end.revoke || input::confirm(&format!("{} End it?", safe(&has))) == Some(true) {
        let declined = ending.run(report, end.admitted).await.err();
        if declined.is_none() && (end.revoke || !names.is_empty()) {
            ending.said.extend(own::report_losses(&client.line(), std::slice::from_ref(&report.node)).await);
        }
        ending.failure = ending.failure.or(declined);
    } else {
        ending.said.push(format!("{has} `cosync revoke {} --all-spaces` ends it.", short(&report.node)));
        ending.said.extend(remaining(report, &report.admitted.iter().collect::<Vec<_>>(), true));
    }
    ending.said.push("This device has changed nothing in spaces that it does not have.".to_owned());
    ending.print(unprinted)?;
    ending.failure.map_or(Ok(()), Err)
}

/// The revocations of one command. One that fails does not stop the others.
struct Ending<'a> {
    client: &'a Client,
    haste: Haste,
    /// The lines of the answer.
    said: Vec<String>,
    /// The successions that `said` does not report yet.
    taken: Vec<Successor>,
    /// The members whose access has ended somewhere.
    ended: BTreeSet<String>,
    failure: Option<Problem>,
}

impl<'a> Ending<'a> {
    fn new(client: &'a Client, haste: Haste) -> Self {
        Self { client, haste, said: Vec::new(), taken: Vec::new(), ended: BTreeSet::new(), failure: None }
    }

    /// Ends the access of a device in the spaces of a report. Fails only if the user declines.
    async fn run(&mut self, report: &AccessReport, with_admitted: bool) -> Result<(), Problem> {
        for one in report.spaces.iter().filter(|it| it.is_managed_here) {
            check_copies(self.client, &one.space, &report.node, self.haste).await?;
        }
        let offers = offers::list(&self.client.line()).await.unwrap_or_default();
        let may_take_over = self.may_take_over(report).await;
        // A script cannot decline, and still ends the access in the other spaces.
        self.failure.take_if(|_| !may_take_over && input::question::is_possible()).map_or(Ok(()), Err)?;
        let mut stay: Vec<&Admitted> = report.admitted.iter().filter(|it| !it.is_revoked_with_it).collect();
        if stay.iter().any(|it| may_end(it))
            && (with_admitted || !self.haste.yes && wants_to_end_admitted(report))
        {
            // They go first, so that they get no keys of the time after the device.
            for one in std::mem::take(&mut stay) {
                if !may_end(one) || !self.end(Some(one.space.clone()), &one.node).await {
                    stay.push(one);
                }
            }
        }
        for one in &report.spaces {
            let has_ended = match one.is_root && one.is_managed_here {
                true => may_take_over && self.take_over(without(report, one)).await,
                false => self.end(Some(one.space.clone()), &report.node).await,
            };
            if !has_ended && report.spaces.len() > 1 {
                let why = if one.is_managed_here { "" } else { ", which this device does not manage" };
                self.said.push(format!("{} still has access to `{}`{why}.", report.name, one.space));
            }
        }
        self.said.extend(succession::next_steps(self.client, &std::mem::take(&mut self.taken)).await);
        if let Some(problem) = &mut self.failure
            && report.spaces.iter().any(|it| it.is_root && !it.is_managed_here)
        {
            let id = short(&report.node);
            problem.hint =
                format!("If it is lost, `cosync succeed --all-spaces --without {id}` takes over its spaces.");
        }
        if self.failure.is_none() || !self.said.is_empty() {
            self.said.extend(remaining(report, &stay, false));
            self.said.extend(offers.received.iter().filter(|it| it.node == report.node).map(|offer| {
                format!(
                    "{} has offered `{}`, which this device lacks. Keep your old recovery key for its backup.",
                    report.name, offer.name
                )
            }));
            let others =
                offers.servers.iter().filter(|it| it.node != report.node && !report.spaces.is_empty());
            self.said.extend(others.map(|server| {
                format!(
                    "If it has the token of your server {}, it can still store its own spaces there. \
                     `cosync serve --new-line` on the server ends that.",
                    server.name
                )
            }));
        }
        Ok(())
    }

    /// Ends the access of one member in one space. Returns whether that worked.
    async fn end(&mut self, space: Option<String>, node: &str) -> bool {
        match end_access(self.client, space, node).await {
            Ok(message) => self.said.push(message),
            Err(problem) => {
                self.failure.get_or_insert(problem);
                return false;
            }
        }
        self.ended.insert(node.to_owned());
        true
    }

    /// Takes devices off the list of the user's own, and lets the remaining ones revoke them too.
    async fn disown(&mut self, nodes: &[String]) {
        for node in nodes {
            match self.client.ask(Request::DeviceRemove { node: node.clone() }).await {
                Ok(Reply::Done { message }) => self.said.push(message),
                other => self.failure = self.failure.take().or(other.err()),
            }
        }
        self.said.extend(own::report_losses(&self.client.line(), nodes).await);
    }

    /// Does the same for the root of a space, which only a succession shuts out.
    async fn take_over(&mut self, query: Succeed) -> bool {
        let done = succession::take_over(self.client, query).await;
        done.map(|done| self.taken.push(done))
            .map_err(|problem| _ = self.failure.get_or_insert(problem))
            .is_ok()
    }

    /// Asks once whether to take over all managed spaces whose root the device is.
    async fn may_take_over(&mut self, root: &AccessReport) -> bool {
        let own = || root.spaces.iter().filter(|it| it.is_root && it.is_managed_here);
        let queries: Vec<Succeed> = own().map(|it| without(root, it)).collect();
        if self.haste.yes || queries.is_empty() {
            return true;
        }
        let names = Vec::from_iter(own().map(|it| format!("`{}`", it.space))).join(", ");
        let why = format!("{} created or took over {names}, so no device can revoke it there.", root.name);
        let agreed = succession::confirm(self.client, &queries, vec![why]).await;
        agreed.map_err(|problem| _ = self.failure.get_or_insert(problem)).is_ok()
    }

    /// Prints the lines. A program gets them in the message of one reply.
    fn print(&self, reply: Option<Reply>) -> Result<(), Problem> {
        if !self.client.out.is_json() {
            return self.said.iter().try_for_each(|line| self.client.out.text(&format!("{}\n", safe(line))));
        }
        let mut reply = reply.unwrap_or(Reply::Done { message: String::new() });
        if let Reply::Done { message } | Reply::Recovery { message, .. } = &mut reply {
            *message = format!("{message} {}", self.said.join(" ")).trim_start().to_owned();
        }
        self.client.out.reply(&reply)
    }
}

/// Revokes one member of one space, and returns what the node says about that. All commands end
/// access here.
async fn end_access(client: &Client, space: Option<String>, node: &str) -> Result<String, Problem> {
    match client.ask(Request::Revoke { space, node: node.to_owned() }).await? {
        Reply::Done { message } => Ok(message),
        _ => Err(other_version()),
    }
}

/// Whether a member may be revoked together with others. A keeper reads nothing, and may have the only
/// backup. So the user must name it.
fn may_end(one: &Admitted) -> bool {
    one.kind != AdmittedKind::Keeper
}

fn wants_to_end_admitted(report: &AccessReport) -> bool {
    let line = |one: &Admitted| {
        let fate = match one {
            Admitted { is_revoked_with_it: true, .. } => ": ends in any case",
            _ if !may_end(one) => ": stays, and reads nothing",
            _ => "",
        };
        format!("  {}{fate}\n", safe(&described(one)))
    };
    let list: String = report.admitted.iter().map(line).collect();
    let question = format!("{} has admitted:\n{list}End the access of all these too?", safe(&report.name));
    input::confirm(&question) == Some(true)
}

/// Returns the lines that name admitted members which keep their access. `has_access` is whether
/// the device that admitted them keeps its own.
fn remaining(report: &AccessReport, stay: &[&Admitted], has_access: bool) -> Vec<String> {
    if stay.is_empty() {
        return Vec::new();
    }
    let head = format!("{} has admitted these, and they still have access:", report.name);
    let advice = match has_access && stay.iter().any(|it| may_end(it)) {
        true => "Add `--admitted` to end theirs too.",
        false => "`cosync revoke ID` ends the access of each one that you do not know.",
    };
    let lines = stay.iter().map(|one| format!("  {}", described(one)));
    [head].into_iter().chain(lines).chain([advice.to_owned()]).collect()
}

fn described(one: &Admitted) -> String {
    let kind = match one.kind {
        AdmittedKind::Guest => "guest",
        AdmittedKind::Keeper => "keeper",
        AdmittedKind::RecoveryKey => "recovery key",
        _ => "device",
    };
    let name = one.name.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
    format!("{kind}{name} ({}) in `{}`", short(&one.node), one.space)
}
