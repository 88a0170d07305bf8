//! `cosync share`, `join`, `accept`, `up` and `down`: the commands that begin and end syncing.

use std::path::Path;

use cs_proto::api::{Access, Ours, Problem, ProblemCode, Reply, Request, SpaceState};
use serde_json::json;

use crate::client::launch::foreground::{Running, Way};
use crate::client::launch::options::Node;
use crate::client::launch::{background, problems, serving};
use crate::client::{Client, moved, waiting};
use crate::commands::args::{Accept, Join, Share, Up};
use crate::commands::{
    comparison, ignoring, internet, invited, later_folders, offers, own, own_files, proposal, service,
};
use crate::system::place;
use crate::text::config::Config;
use crate::text::input::{question, ticket};
use crate::text::live::{self, Live};
use crate::text::output;
use crate::text::words::{self, safe};

/// Says how long a node in the foreground runs.
const UNTIL: &str = "Ctrl-C stops syncing. To keep it running, use `cosync service install` \
                     (also after a restart) or `cosync up --detach`.";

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
    let offer = service::Offer::default();
    offer
        .with_node(
            client,
            &share.node,
            share.wait.no_wait,
            async |line: &cs_client::Node, _live: &mut Live| {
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
                share_folder(client, line, &share, &folder, &offer).await
            },
        )
        .await
}

async fn share_folder(
    client: &Client,
    line: &cs_client::Node,
    share: &Share,
    folder: &str,
    offer: &service::Offer,
) -> Result<(), Problem> {
    // Nothing is shared if an option cannot be followed.
    let mut recipients = Vec::new();
    for device in &share.with {
        recipients.push(offers::find(line, device).await?);
    }
    if share.access.internet {
        internet::check(line).await?;
    }
    let known = own::list(line).await;
    let strangers =
        Vec::from_iter(recipients.iter().filter(|to| !to.is_keeper && !own::has(&known, &to.node)));
    // Own devices get an offer. So once the user has some, a code is for somebody else, and nothing is asked.
    let may_ask = if recipients.is_empty() { known.devices.is_empty() } else { !strangers.is_empty() };
    let is_own =
        share.access.own || may_ask && share.access.chosen().is_none() && own::ask(client, &strangers).await;
    for device in strangers.iter().filter(|_| is_own) {
        own::claim(line, &device.node).await?;
    }
    let before = line.status().await?.spaces;
    if before.is_empty() {
        offer.make(client, line).await;
    }
    let access = share.access.chosen().unwrap_or(if is_own { Access::Manage } else { Access::Write });
    let (expires_s, history) = (share.access.expires.as_secs(), share.access.history);
    let request =
        Request::Share { folder: folder.to_owned(), name: share.name.clone(), access, expires_s, history };
    let mut reply = live::patiently(client.out, "scanning the folder", line.ask(request)).await?;
    let Reply::Invited(invited) = &mut reply else { return client.out.reply(&reply) };
    if share.access.internet {
        internet::choose(line, invited).await?;
    }
    let is_new = before.iter().all(|space| space.id != invited.space);
    let mut head = format!("Sharing {} as `{}`.\n", safe(folder), safe(&invited.name));
    if is_new {
        head += &later_folders::back_up(client, line, invited, &recipients).await;
    }
    let mine = known.devices.iter().filter(|it| is_new || recipients.iter().any(|to| to.node == it.node));
    head += &own::offer(client, line, invited, &share.access, mine).await;
    if is_new && !is_own && recipients.is_empty() && !known.devices.is_empty() {
        head += "Only somebody else needs the code below.\n";
    }
    if offer.ends_with_terminal(line) {
        head += &format!("{UNTIL}\n");
    }
    head.push('\n');
    if recipients.is_empty() {
        if is_own {
            own::mark(line, invited).await?;
        } else if share.access.chosen().is_none() && !known.devices.is_empty() {
            own::mark_as_plain(line, invited).await?;
        }
        return invited::print(client, line, &reply, &head, (1, share.qr)).await;
    }
    line.ask(Request::Withdraw { code: invited.invitation.clone() }).await?;
    for to in recipients.iter().filter(|to| !own::has(&known, &to.node)) {
        let space = Some(invited.space.clone());
        let invite = match to.is_keeper {
            true => Request::InviteKeeper { space, expires_s },
            false => Request::Invite { space, access, expires_s, history: None },
        };
        head += &offers::offer(client, line, (&invited.space, &invited.name), to, invite).await?;
    }
    offers::print(client, invited, &recipients, &head)
}

pub(crate) async fn join(client: &Client, join: Join) -> Result<(), Problem> {
    let (ticket, dir) = ticket::and_folder(&join.invitation, join.dir.clone(), &join.more)?;
    // A home directory cannot be the folder, since it has the state. A person gets a subfolder of it.
    let home = dir.as_deref().filter(|dir| question::is_possible() && place::has_state(&client.home, dir));
    let named =
        dir.as_deref().filter(|_| home.is_none()).map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let offer = service::Offer::default();
    let (is_by_internet, wait) = (ticket::is_by_internet(&ticket), !join.search.wait.no_wait);
    let ours = comparison::ours(join.ours, join.yes);
    offer
        .with_node(client, &join.search.node, !wait, async |line: &cs_client::Node, live: &mut Live| {
            let before = line.status().await?.spaces;
            // In a folder that is shared already, the node lets only the same space continue.
            let is_shared =
                |dir: &Path| before.iter().flat_map(|it| &it.folder).any(|it| dir.starts_with(it));
            let (folder, above) = match named.as_deref().map(Path::new) {
                Some(dir) if !join.yes && !is_shared(dir) && own_files::stay_apart(dir).await? => {
                    (None, Some(dir))
                }
                _ => (named.clone(), home),
            };
            let has_files = folder.as_ref().is_some_and(|dir| comparison::holds_files(Path::new(dir)));
            folder.iter().try_for_each(|folder| ignoring::take_over(client, folder))?;
            let compares = has_files && (wait || ours == Ours::Ask);
            // If the folder is compared, the choice is sent after the comparison is shown.
            let first = match ours {
                _ if compares => Ours::Ask,
                Ours::Ask => Ours::Keep,
                ours => ours,
            };
            if is_by_internet && internet::check(line).await.is_ok() {
                client.out.note(internet::MEANING);
            }
            let reply = waiting::join(live, line, request(&join, ticket, folder.clone(), first)).await?;
            client.out.reply(&reply)?;
            let Reply::Joined { space, name } = &reply else { return Ok(()) };
            if !is_by_internet && internet::is_on(line, space).await {
                client.out.note(internet::MEANING);
            }
            own::confirm(client, line, space, (join.own || join.yes).then_some(join.own)).await;
            if compares {
                comparison::settle(client, live, line, space, ours).await?;
            } else if has_files {
                let outcome = comparison::outcome(ours);
                client.out.note(&format!("The files in the folder are shared. Some may differ. {outcome}"));
            }
            if folder.is_none()
                && let Some(here) =
                    before.iter().find(|one| one.id == *space).and_then(|one| one.folder.as_ref())
            {
                client.out.note(&format!("Its folder on this device stays {}.", words::safe(here)));
                return Ok(());
            }
            let folder = match (folder, above) {
                (None, Some(above)) => {
                    Some(proposal::begin(client, line, space, &proposal::free(above, name)).await?)
                }
                (None, None) => proposal::folder(client, line, space, name).await?,
                (chosen, _) => chosen,
            };
            if before.is_empty() && !join.yes {
                offer.make(client, line).await;
            }
            if !line.is_embedded() || offer.ends_with_terminal(line) {
                follow(client, live, line, space, folder.as_deref().filter(|_| wait)).await?;
            }
            if folder.is_none() {
                client.out.note(
                "Only its documents are synced, since it has no folder here. `cosync move DIR` gives it one.",
            );
            }
            Ok(())
        })
        .await
}

fn request(join: &Join, ticket: String, folder: Option<String>, ours: Ours) -> Request {
    let (only, listed, limit_s) = (join.only.clone(), join.listed, join.search.limit_s());
    if only.is_empty() && !listed && (ours == Ours::Keep || folder.is_none()) {
        return Request::Join { ticket, folder, limit_s };
    }
    Request::JoinWith { ticket, folder: folder.unwrap_or_default(), limit_s, ours, only, listed }
}

/// Shows the progress of the first sync, or explains how to follow it.
async fn follow(
    client: &Client,
    live: &mut Live,
    line: &cs_client::Node,
    space: &str,
    folder: Option<&str>,
) -> Result<(), Problem> {
    match (line.is_embedded(), folder.map(words::safe)) {
        (false, Some(folder)) if client.out.is_live() => {
            client.out.note("Its content is on its way; Ctrl-C ends only this display.");
            let end = match waiting::first_sync(live, line, space).await? {
                true => ", except what `cosync status` names.",
                false => ". `cosync status` shows what happens from now on.",
            };
            client.out.note(&format!("Everything is in {folder}{end}"));
        }
        // The page shows the progress itself.
        (false, _) if client.out.is_json() => {}
        (false, _) => {
            client.out.note("Its content is on its way: `cosync status` shows how far it is.");
        }
        (true, Some(folder)) => client.out.note(&format!("Its files are written to {folder}. {UNTIL}")),
        (true, None) => client.out.note(UNTIL),
    }
    Ok(())
}

pub(crate) async fn up(client: &Client, up: Up) -> Result<(), Problem> {
    if client.is_running().await {
        return Err(problems::already_running(client));
    }
    if up.detached {
        return detached(client, &up.node).await;
    }
    if up.detach {
        let started = background::start(client, &up.node).await?;
        let log = client.home.log();
        let (listen, stops) = state(&client.line()).await?;
        stops.iter().for_each(|why| problems::warn(client, &words::safe(why)));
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
    let (listen, _) = state(&running.line(client)).await?;
    let object = json!({ "node": node, "listen": listen, "pid": std::process::id() });
    client.out.own("started", object, &about(client, &node, &listen))?;
    if client.out.is_live() {
        client.out.note(UNTIL);
    }
    serving::stay(client, running, Way::Foreground).await
}

/// Returns the addresses that a node listens on, and why spaces have stopped.
async fn state(line: &cs_client::Node) -> Result<(Vec<String>, Vec<String>), Problem> {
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
    serving::stay(client, running, Way::Background).await
}

pub(crate) async fn down(client: &Client) -> Result<(), Problem> {
    if !client.is_running().await {
        // The request fails, with a problem that tells the user what to do.
        return client.ask(Request::Stop).await.map(|_| ());
    }
    background::stop(client).await?;
    client.out.reply(&Reply::Done {
        message: "cosync is stopped. Nothing is synced until it runs again.".to_owned(),
    })
}

pub(crate) async fn accept(client: &Client, accept: Accept) -> Result<(), Problem> {
    let offers = offers::list(&client.line()).await?.received;
    let offer = offers::choose(&offers, accept.name.as_deref())?;
    if accept.decline {
        return client.out.reply(&client.ask(Request::Withdraw { code: offer.invitation.clone() }).await?);
    }
    let dir = accept.dir.unwrap_or_else(|| proposal::at_home_for(&offer.name));
    if place::is_free(&dir) {
        let (name, dir) = (safe(&offer.name), safe(&dir.to_string_lossy()));
        client.out.note(&format!("The files of `{name}` are written to {dir}."));
    }
    join(client, Join::of(offer.invitation.clone(), dir, accept.ours, accept.yes)).await
}
