//! `cosync share`, `join` and `up`, which can run a node themselves.

use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cs_daemon::{Named, NamedKind, Options, StartError};
use cs_proto::api::{Ours, Problem, ProblemCode, Reply, Request, SpaceState};
use cs_store::StoreError;
use cs_transport::net::{Relay, RelayCredentials, RelayTransport, TurnServer};
use serde_json::json;

use crate::client::launch::foreground::{self, Running, Way};
use crate::client::launch::{background, restart};
use crate::client::{Client, Line, moved};
use crate::commands::args::{Join, Node, Share, Up};
use crate::commands::{comparison, ignoring, internet, invited, offers, proposal};
use crate::system::place;
use crate::text::config::{Config, Over, RelayPlace, RelayUser, Role};
use crate::text::live::{self, Live};
use crate::text::{input, output, words};
use crate::web;

/// Advice for a damaged store.
const SALVAGE: &str = "`cosync up --salvage` puts the damaged part aside and continues with the rest. Missing changes \
                       come back from other devices. Check the disk.";

/// Says how long a node in the foreground runs.
const UNTIL: &str = "Ctrl-C stops syncing. To keep it running, use `cosync service install` \
                     (also after a restart) or `cosync up --detach`.";

/// Longest wait for a name server.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

pub(crate) async fn share(client: &Client, share: Share) -> Result<(), Problem> {
    let folder = place::to_share(&client.home, &share.dir)?;
    if share.name.as_ref().is_some_and(|name| name.trim().is_empty()) {
        return Err(Problem::new(
            ProblemCode::Usage,
            "The name of the space is empty.",
            "Leave `--name` out, or give one.",
        ));
    }
    ignoring::take_over(client, &folder)?;
    let (access, expires_s) = (share.access.access(), share.access.expires.as_secs());
    let history = share.access.history;
    let request = Request::Share { folder: folder.clone(), name: share.name, access, expires_s, history };
    with_node(client, &share.node, share.wait.no_wait, async |line: &Line, _live: &mut Live| {
        if moved::id_at(Path::new(&folder)).is_some()
            && let Ok(Reply::Status(status)) = line.ask(Request::Status).await
            && let Some(space) = moved::space_at(&status, Path::new(&folder))
        {
            // The folder was moved by hand. Only a manager also gets an invitation.
            let request = Request::Move { space: Some(space.id.clone()), folder: folder.clone() };
            let moved = line.ask(request).await?;
            if space.access != "manage" {
                return client.out.reply(&moved);
            }
        }
        // Nothing is shared if an option cannot be followed.
        let mut recipients = Vec::new();
        for device in &share.with {
            recipients.push(offers::find(line, device).await?);
        }
        if share.access.internet {
            internet::check(line).await?;
        }
        let mut reply = live::patiently(client.out, "scanning the folder", line.ask(request)).await?;
        let Reply::Invited(invited) = &mut reply else { return client.out.reply(&reply) };
        if share.access.internet {
            internet::choose(line, invited).await?;
        }
        let until = if matches!(line, Line::Own(_)) { format!("{UNTIL}\n") } else { String::new() };
        let mut head =
            format!("Sharing {} as `{}`.\n{until}\n", words::safe(&folder), words::safe(&invited.name));
        if recipients.is_empty() {
            return invited::print(client, line, &reply, &head, share.qr).await;
        }
        line.ask(Request::Withdraw { code: invited.invitation.clone() }).await?;
        for to in &recipients {
            let space = Some(invited.space.clone());
            let invite = match to.is_keeper {
                true => Request::InviteKeeper { space, expires_s },
                false => Request::Invite { space, access, expires_s, history: None },
            };
            head += &offers::offer(client, line, (&invited.space, &invited.name), to, invite).await?;
        }
        offers::print(client, invited, &recipients, &head)
    })
    .await
}

pub(crate) async fn join(client: &Client, join: Join) -> Result<(), Problem> {
    let (ticket, dir) = input::ticket::and_folder(&join.invitation, join.dir, &join.more)?;
    let folder = dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let limit_s = join.search.limit_s();
    let is_by_internet = internet::is_in(&ticket);
    let wait = !join.search.wait.no_wait;
    let ours = comparison::ours(join.ours, join.yes);
    let has_files = folder.as_ref().is_some_and(|dir| comparison::holds_files(Path::new(dir)));
    folder.iter().try_for_each(|folder| ignoring::take_over(client, folder))?;
    let compares = has_files && (wait || ours == Ours::Ask);
    let (only, listed) = (join.only, join.listed);
    // If the folder is compared, the join asks for no choice yet. The choice is sent after the
    // comparison is shown.
    let first = match ours {
        _ if compares => Ours::Ask,
        Ours::Ask => Ours::Keep,
        ours => ours,
    };
    let is_plain = only.is_empty() && !listed && first == Ours::Keep;
    let request = match folder.clone() {
        Some(folder) if !is_plain => Request::JoinWith { ticket, folder, limit_s, ours: first, only, listed },
        folder => Request::Join { ticket, folder, limit_s },
    };
    with_node(client, &join.search.node, !wait, async |line: &Line, live: &mut Live| {
        if is_by_internet && internet::check(line).await.is_ok() {
            client.out.note(internet::MEANING);
        }
        let reply = live::join(live, line, request).await?;
        client.out.reply(&reply)?;
        let Reply::Joined { space, name } = &reply else { return Ok(()) };
        if !is_by_internet && internet::is_on(line, space).await {
            client.out.note(internet::MEANING);
        }
        if compares {
            comparison::settle(client, live, line, space, ours).await?;
        } else if has_files {
            let outcome = comparison::outcome(ours);
            client.out.note(&format!("The files in the folder are shared. Some may differ. {outcome}"));
        }
        if folder.is_none()
            && let Some(here) = folder_of(line, space).await
        {
            client.out.note(&format!("Its folder on this device stays {}.", words::safe(&here)));
            return Ok(());
        }
        let folder = match folder {
            None => proposal::folder(client, line, space, name).await?,
            chosen => chosen,
        };
        follow(client, live, line, space, folder.as_deref().filter(|_| wait)).await?;
        if folder.is_none() {
            client.out.note(
                "Only its documents are synced, since it has no folder here. `cosync move DIR` gives it one.",
            );
        }
        Ok(())
    })
    .await
}

/// Returns the folder that a space has on this device already.
async fn folder_of(line: &Line, space: &str) -> Option<String> {
    let Ok(Reply::Status(status)) = line.ask(Request::Status).await else { return None };
    status.spaces.into_iter().find(|one| one.id == space)?.folder
}

/// Shows the progress of the first sync, or explains how to follow it.
async fn follow(
    client: &Client,
    live: &mut Live,
    line: &Line,
    space: &str,
    folder: Option<&str>,
) -> Result<(), Problem> {
    match (line, folder.map(words::safe)) {
        (Line::Socket(_), Some(folder)) if client.out.is_live() => {
            client.out.note("Its content is on its way; Ctrl-C ends only this display.");
            let end = match live::first_sync(live, line, space).await? {
                true => ", except what `cosync status` names.",
                false => ". `cosync status` shows what happens from now on.",
            };
            client.out.note(&format!("Everything is in {folder}{end}"));
        }
        (Line::Socket(_), _) => {
            client.out.note("Its content is on its way: `cosync status` shows how far it is.");
        }
        (Line::Own(_), Some(folder)) => {
            client.out.note(&format!("Its files are written to {folder}. {UNTIL}"))
        }
        (Line::Own(_), None) => client.out.note(UNTIL),
    }
    Ok(())
}

pub(crate) async fn up(client: &Client, up: Up) -> Result<(), Problem> {
    if client.is_running().await {
        return Err(already_running(client));
    }
    if up.detached {
        return detached(client, &up.node).await;
    }
    if up.detach {
        let started = background::start(client, &up.node).await?;
        let log = client.home.log();
        let (listen, stops) = state(&client.line()).await?;
        stops.iter().for_each(|why| foreground::warn(client, &words::safe(why)));
        let text = format!(
            "cosync runs in the background; `cosync down` stops it.\n\n{}log        {}\n",
            about(client, &started.node, &listen),
            log.display()
        );
        let object = json!({ "node": started.node, "listen": listen, "pid": started.pid, "log": log });
        return client.out.own("started", object, &text);
    }
    let running = Running::start(client, &up.node, Way::Foreground).await?;
    let node = running.id();
    let (listen, _) = state(&running.line()).await?;
    let object = json!({ "node": node, "listen": listen, "pid": std::process::id() });
    client.out.own("started", object, &about(client, &node, &listen))?;
    if client.out.is_live() {
        client.out.note(UNTIL);
    }
    stay(client, running, Way::Foreground).await
}

/// Returns the addresses that a node listens on, and why spaces have stopped.
async fn state(line: &Line) -> Result<(Vec<String>, Vec<String>), Problem> {
    let Reply::Status(status) = line.ask(Request::Status).await? else { return Ok(Default::default()) };
    let stopped = status.spaces.into_iter().filter(|space| space.state == SpaceState::Stopped);
    let stops =
        stopped.filter_map(|space| Some(format!("`{}`: {}", space.name, space.problems.first()?.why)));
    Ok((status.listen, stops.collect()))
}

fn about(client: &Client, node: &str, listen: &[String]) -> String {
    let settings = Config::read(&client.home.config()).ok().and_then(|file| file.of_network());
    let settings = settings.map(|settings| format!("settings   {settings}\n")).unwrap_or_default();
    format!("device     {node}\nlistening  {}\n{settings}", listen.join(", "))
}

/// Runs the node of `up --detach`. Its first line of output reports whether the start succeeded.
async fn detached(client: &Client, node: &Node) -> Result<(), Problem> {
    let running = match Running::start(client, node, Way::Background).await {
        Ok(running) => running,
        Err(problem) => {
            client.out.text(&format!("{}\n", output::problem_object(&problem)))?;
            return Err(problem);
        }
    };
    let started = background::Started { node: running.id(), pid: std::process::id() };
    client.out.text(&format!("{}\n", started.line()))?;
    stay(client, running, Way::Background).await
}

/// Runs a node, and its page if that has a fixed address, until the node is stopped.
async fn stay(client: &Client, running: Running, way: Way) -> Result<(), Problem> {
    restart::arrived(client);
    web::command::resume(client);
    running.until_stopped(client).await.map(|()| restart::if_asked(client, way))
}

/// Runs `work` with the running node. If there is none, starts one, which continues afterwards.
pub(crate) async fn with_node<F>(client: &Client, node: &Node, no_wait: bool, work: F) -> Result<(), Problem>
where
    F: AsyncFnOnce(&Line, &mut Live) -> Result<(), Problem>,
{
    let running = client.is_running().await;
    if running && node.is_given() {
        client.out.note("note: cosync is running already, so options of its start have no effect; `cosync down` stops it.");
    }
    if running {
        return work(&client.line(), &mut Live::new(client.out)).await;
    }
    if no_wait {
        background::start(client, node).await?;
        let line = client.line();
        let before = count_spaces(&line).await;
        let done = work(&line, &mut Live::new(client.out)).await;
        if done.is_err() && count_spaces(&line).await <= before {
            // Stops the node, which was started only for this. The error of `work` is the one to
            // report.
            let _ = background::stop(client).await;
        }
        return done;
    }
    let mut running = Running::start(client, node, Way::Foreground).await?;
    let line = running.line();
    match running.interruptible(async |live: &mut Live| work(&line, live).await).await {
        Ok(()) => stay(client, running, Way::Foreground).await,
        Err(problem) => {
            running.stop(client).await?;
            Err(problem)
        }
    }
}

/// Returns how many spaces the node has. `None` if it does not answer.
async fn count_spaces(line: &Line) -> Option<usize> {
    match line.ask(Request::Status).await {
        Ok(Reply::Status(status)) => Some(status.spaces.len()),
        _ => None,
    }
}

fn already_running(client: &Client) -> Problem {
    Problem::new(
        ProblemCode::NotRunning,
        format!("cosync is running already, on the state directory {}.", client.home.path().display()),
        "Other commands use it. `cosync down` stops it; `--home DIR` runs another one next to it.",
    )
}

/// Returns the options of the node: from the command line, then the configuration file, then the
/// defaults.
pub(crate) async fn options(client: &Client, node: &Node) -> Result<Options, Problem> {
    let file = Config::read(&client.home.config())?;
    let listen = if node.listen.is_empty() { &file.listen } else { &node.listen };
    let mut bootstrap = Vec::new();
    for named in if node.bootstrap.is_empty() { &file.bootstrap } else { &node.bootstrap } {
        let found = patient_look_up(client, &named.host, named.port).await;
        match found {
            Ok(found) => bootstrap.extend(found.into_iter().map(|addr| (named.id, addr))),
            Err(problem) if !node.bootstrap.is_empty() => return Err(problem),
            // An offline device still starts, since it remembers other devices.
            Err(problem) => foreground::warn(client, &format!("{} Continuing without it.", problem.message)),
        }
    }
    let mut relays = Vec::new();
    for named in relays_of(node, &file).iter().filter(|named| named.over != Over::Tls) {
        match patient_look_up(client, &named.host, named.port).await {
            Ok(found) => relays.extend(found.into_iter().map(|addr| relay(named, addr))),
            Err(problem) if !node.relay.is_empty() => return Err(problem),
            Err(problem) => foreground::warn(client, &format!("{} Continuing without it.", problem.message)),
        }
    }
    let role = node.role.unwrap_or(file.role);
    Ok(Options {
        listen: listen.iter().map(|l| l.0).collect(),
        bootstrap,
        is_bootstrap: role == Role::Bootstrap,
        is_hub: role == Role::Hub,
        relays,
        no_port_mapping: !node.asks_router(&file),
        lan: node.lan || (file.lan && !node.no_lan),
        salvage: node.salvage,
    })
}

/// Returns the role of this device.
pub(crate) fn role(client: &Client, node: &Node) -> Result<Role, Problem> {
    Ok(node.role.unwrap_or(Config::read(&client.home.config())?.role))
}

/// Returns the host names that the node uses. Their addresses may change while it runs.
pub(crate) fn names(client: &Client, node: &Node) -> Result<Vec<Named>, Problem> {
    let file = Config::read(&client.home.config())?;
    let bootstrap = if node.bootstrap.is_empty() { &file.bootstrap } else { &node.bootstrap };
    let nodes = bootstrap.iter().map(|named| Named {
        host: named.host.clone(),
        port: named.port,
        what: NamedKind::Bootstrap(named.id),
    });
    let relays = relays_of(node, &file).iter().filter(|named| named.over != Over::Tls).map(|named| {
        let (transport, credentials) = access(named);
        let what = NamedKind::Relay { transport, credentials };
        Named { host: named.host.clone(), port: named.port, what }
    });
    Ok(nodes.chain(relays).collect())
}

/// Returns the relays that are used over TLS. The transport looks their names up itself, since it
/// checks them against the certificate.
pub(crate) fn turn_servers(client: &Client, node: &Node) -> Result<Vec<TurnServer>, Problem> {
    let file = Config::read(&client.home.config())?;
    let named = relays_of(node, &file).iter().filter(|named| named.over == Over::Tls);
    named.map(server).collect()
}

fn server(named: &RelayPlace) -> Result<TurnServer, Problem> {
    let (host, port) = (&named.host, named.port);
    let place = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let uri = format!("turns:{place}").parse().map_err(|fault| {
        let hint = "Use the host name that the server's certificate was issued for.";
        Problem::new(ProblemCode::Usage, format!("The relay `{place}/tls` cannot be used: {fault}."), hint)
    })?;
    Ok(TurnServer { uri, credentials: access(named).1 })
}

fn relays_of<'a>(node: &'a Node, file: &'a Config) -> &'a [RelayPlace] {
    if node.relay.is_empty() { &file.relays } else { &node.relay }
}

fn relay(named: &RelayPlace, addr: SocketAddr) -> Relay {
    let (transport, credentials) = access(named);
    Relay { addr, transport, credentials }
}

fn access(named: &RelayPlace) -> (RelayTransport, RelayCredentials) {
    let transport = if named.over == Over::Udp { RelayTransport::Udp } else { RelayTransport::Tcp };
    let credentials = match &named.who {
        RelayUser::Node(id) => RelayCredentials::Node(*id),
        RelayUser::Named { user, password } => {
            RelayCredentials::Password { username: user.clone(), password: password.clone().into() }
        }
    };
    (transport, credentials)
}

async fn patient_look_up(client: &Client, host: &str, port: u16) -> Result<Vec<SocketAddr>, Problem> {
    live::patiently(client.out, &format!("looking up {host}"), look_up(host, port)).await
}

async fn look_up(host: &str, port: u16) -> Result<Vec<SocketAddr>, Problem> {
    let failed = |why: String| {
        Problem::new(
            ProblemCode::Unreachable,
            format!("The host `{host}` cannot be looked up: {why}."),
            "Check the name and the network, or give its numeric address.",
        )
    };
    let lookup = tokio::net::lookup_host((host, port));
    let found =
        within(LOOKUP_LIMIT, lookup).await.ok_or_else(|| failed("no name server answered".to_owned()))?;
    let found: Vec<_> = found.map_err(|error| failed(place::plain(&error)))?.collect();
    if found.is_empty() { Err(failed("it has no address".to_owned())) } else { Ok(found) }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(limit, work).await.ok()
}

/// Returns the problem for a node that does not start.
pub(crate) fn problem_of(client: &Client, error: &StartError) -> Problem {
    let home = client.home.path().display();
    match error {
        StartError::Locked(_) => already_running(client),
        StartError::Home(_, error) if error.kind() == std::io::ErrorKind::InvalidData => Problem::new(
            ProblemCode::Corrupt,
            format!("The key of this device, identity.key in {home}, {error}."),
            "Restore it from a backup. If there is none, move it and identity.id away: the device then gets a new ID, and needs \
             new invitations.",
        ),
        StartError::Home(_, error) => home_problem(client, error),
        StartError::Store(error) => store_problem(client, error),
        StartError::Broken(error) => broken(client, error),
        StartError::Bind(error) => Problem::new(
            ProblemCode::Failed,
            match error {
                cs_transport::net::BindError::Socket { address, source } => {
                    format!("cosync cannot listen on {address}: {}.", place::plain(source))
                }
                other => format!("cosync cannot listen: {other}."),
            },
            "Choose another address by `--listen ADDR`; port 0 selects a free port.",
        ),
        other => Problem::new(
            ProblemCode::Failed,
            format!("cosync does not start: {other}."),
            "Set COSYNC_LOG=debug and try again for details.",
        ),
    }
}

/// Returns the problem for a state directory that cannot be used.
pub(crate) fn home_problem(client: &Client, error: &std::io::Error) -> Problem {
    let full = error.kind() == std::io::ErrorKind::StorageFull;
    Problem::new(
        ProblemCode::Disk,
        format!(
            "The state directory {} cannot be used: {}.",
            client.home.path().display(),
            place::plain(error)
        ),
        if full {
            "Make room on its disk; nothing was lost."
        } else {
            "Make it a directory that you can write to, or choose another by `--home DIR`."
        },
    )
}

/// Returns the problem for a store that was opened, but cannot be read.
pub(crate) fn broken(client: &Client, error: &StoreError) -> Problem {
    let home = client.home.path().display();
    let what = match error {
        StoreError::Corrupt { segment, offset } => {
            format!("The store in {home} is damaged: segment {segment}, at byte {offset}.")
        }
        other => format!("The store in {home} cannot be read: {other}."),
    };
    Problem::new(ProblemCode::Corrupt, what, SALVAGE)
}

fn store_problem(client: &Client, error: &cs_store::OpenError) -> Problem {
    let home = client.home.path().display();
    match error {
        cs_store::OpenError::Corrupt(damage) if damage.is_absent() => Problem::new(
            ProblemCode::Corrupt,
            format!(
                "The file {home}/store/log-{:08} is missing or empty. It has what this device knows of its spaces.",
                damage.segment
            ),
            "Put it back from a backup, if you have one. Without it, `cosync up --salvage` continues with the rest. \
             Your other devices then send what is missing.",
        ),
        cs_store::OpenError::Corrupt(damage) => Problem::new(
            ProblemCode::Corrupt,
            format!(
                "The store in {home} is damaged: segment {}, bytes {} to {}. {} in there can be saved. Nothing was changed.",
                damage.segment,
                damage.from,
                damage.until,
                words::count(damage.salvaged.into(), "operation", "operations"),
            ),
            SALVAGE,
        ),
        cs_store::OpenError::Newer => Problem::new(
            ProblemCode::Failed,
            format!("The state directory {home} was written by a later version of cosync."),
            "Update cosync, or choose another state directory by `--home DIR`.",
        ),
        cs_store::OpenError::Io(kind) => home_problem(client, &std::io::Error::from(*kind)),
        other => Problem::new(
            ProblemCode::Failed,
            format!("The store in {home} cannot be opened: {other}."),
            "Set COSYNC_LOG=debug and try again for details.",
        ),
    }
}
