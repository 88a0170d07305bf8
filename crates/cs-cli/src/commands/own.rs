//! The user's own devices: asks whose a device is, confirms that on the other side, and offers them new folders.

use std::time::Duration;

use cs_client::Node;
use cs_client::other_version;
use cs_proto::api::{
    Access, ConditionKind, Device, Invited, OwnDevices, OwnQuery, Problem, Recipient, Reply, Request, Subject,
};
use cs_proto::build;

use crate::client::Client;
use crate::commands::args::Invitation;
use crate::commands::offers;
use crate::text::input::question;
use crate::text::words::{safe, short};
use crate::text::{dialogue, live};

/// How long a command waits until both devices have registered an answer.
const REGISTER_LIMIT: Duration = Duration::from_secs(10);

/// How long `revoke` waits until the user's other devices have confirmed it.
const CONFIRM_LIMIT: Duration = Duration::from_secs(3);

const MEANING: &str = "Your devices get your folders and backups, and may invite and revoke.";

/// Lists the user's other devices. An older node knows none.
pub(crate) async fn list(line: &Node) -> OwnDevices {
    line.query(OwnQuery::default()).await.unwrap_or_default()
}

/// Lists all devices of the user: also this one, and those without a common space.
pub(crate) async fn all(line: &Node) -> Result<Vec<Device>, Problem> {
    match line.ask(Request::Devices).await? {
        Reply::Devices { devices, .. } => Ok(devices),
        _ => Err(other_version()),
    }
}

/// Returns a line for each of these devices that stays the user's own after it has lost one space.
pub(super) async fn still_own(line: &Node, is_meant: impl Fn(&str) -> bool) -> Vec<String> {
    let all = all(line).await.unwrap_or_default();
    let sentence = |it: &Device| {
        let id = short(&it.node);
        format!(
            "{} is still your own device, and gets your folders. If it is lost, run `cosync revoke {id}`.",
            it.label
        )
    };
    all.iter().filter(|it| !it.me && is_meant(&it.node)).map(sentence).collect()
}

pub(super) fn has(own: &OwnDevices, node: &str) -> bool {
    own.devices.iter().any(|device| device.node == node)
}

/// Asks whether the device that gets a code is the user's own, or else whether all of `to` are.
pub(super) async fn ask(client: &Client, to: &[&Recipient]) -> bool {
    let who = match to {
        [] => "Is the other device".to_owned(),
        [one] => format!("Is {}", safe(&one.name)),
        all => format!("Is each of {}", Vec::from_iter(all.iter().map(|it| safe(&it.name))).join(", ")),
    };
    question::offer(client.out, &format!("{MEANING}\n{who} your own?"), false).await
}

/// Notes that the device which redeems an invitation is the user's own.
pub(super) async fn mark(line: &Node, invited: &Invited) -> Result<(), Problem> {
    line.query(build!(OwnQuery { invitation: Some(invited.invitation.clone()) })).await.map(drop)
}

/// Lets an own device that types a code get the rights of its offer instead.
pub(super) async fn mark_as_plain(line: &Node, invited: &Invited) -> Result<(), Problem> {
    line.query(build!(OwnQuery { plain_invitation: Some(invited.invitation.clone()) })).await.map(drop)
}

/// Lets the user's other devices revoke own devices too. Returns lines that name them, and those that have not
/// confirmed it.
pub(super) async fn report_losses(line: &Node, lost: &[String]) -> Vec<String> {
    for device in lost {
        // An older node cannot do that.
        if line.query(build!(OwnQuery { lost: Some(device.clone()) })).await.is_err() {
            return Vec::new();
        }
    }
    let mut left = all(line).await.unwrap_or_default();
    left.retain(|it| !it.me);
    if lost.is_empty() || left.is_empty() {
        return Vec::new();
    }
    let names =
        Vec::from_iter(left.iter().map(|it| format!("{} ({})", it.label, short(&it.node)))).join(", ");
    let mut lines = vec![format!(
        "Your other devices revoke it in their other folders when they hear of this: {names}. They get your later \
         folders, so revoke each one that you do not know."
    )];
    let subjects = Vec::from_iter(left.into_iter().map(|it| Subject::Device(it.node)));
    let untold = live::wait(CONFIRM_LIMIT, async || {
        let mut open = line.conditions().await?.conditions;
        open.retain(|it| it.kind == ConditionKind::LeftOpen && subjects.contains(&it.subject));
        let awaited = open.len();
        Ok((open, (awaited > 0).then_some(awaited)))
    });
    lines.extend(untold.await.unwrap_or_default().iter().map(|it| format!("{}: {it}", it.name)));
    lines
}

/// Notes that a known device is the user's own.
pub(super) async fn claim(line: &Node, device: &str) -> Result<OwnDevices, Problem> {
    line.query(build!(OwnQuery { device: Some(device.to_owned()) })).await
}

/// After a join, confirms that the inviter is the user's own device, if it has said the same of this one.
/// `answer` is the one that an option gives. A failure does not undo the join.
pub(super) async fn confirm(client: &Client, line: &Node, space: &str, answer: Option<bool>) {
    let own = line.query(build!(OwnQuery { space: Some(space.to_owned()) })).await.unwrap_or_default();
    let Some(inviter) = own.asking.first() else {
        if answer == Some(true) && own.devices.is_empty() {
            client
                .out
                .note("The invitation was not for an own device. Run `cosync device add DEVICE` on both.");
        }
        return;
    };
    // The name of the inviter may not have arrived yet.
    let question = format!("{MEANING}\nIs the device that invited this one your own?");
    let is_own = match answer {
        Some(answer) => answer,
        None if dialogue::is_open() => question::confirm(&question) == Some(true),
        None => question::offer(client.out, &question, false).await,
    };
    let said = match is_own {
        true => add_and_wait(client, line, &inviter.node).await,
        false => Ok(asking(inviter)),
    };
    client.out.note(&safe(&said.unwrap_or_else(|it| format!("note: {} {}", it.message, it.hint))));
}

/// Runs `cosync device add` without a consent.
pub(super) async fn add(client: &Client, device: &str) -> Result<(), Problem> {
    let message = add_and_wait(client, &client.line(), device).await?;
    client.out.reply(&Reply::Done { message })
}

async fn add_and_wait(client: &Client, line: &Node, device: &str) -> Result<String, Problem> {
    let id = offers::find(line, device).await?.node;
    let is_answer = list(line).await.asking.iter().any(|it| it.node == id);
    claim(line, &id).await?;
    let registered = live::wait(REGISTER_LIMIT, async || {
        let is_registered = has(&list(line).await, &id);
        Ok((is_registered, (is_answer && !is_registered).then_some(())))
    });
    let is_registered = live::patiently(client.out, "registering the device", registered).await?;
    let name = offers::find(line, &id).await?.name;
    Ok(match (is_registered, is_answer) {
        (true, _) => format!("{name} and this device are both yours now."),
        (false, true) => format!("{name} becomes yours when it and your first device are connected."),
        (false, false) => {
            let me = line.status().await?.node;
            format!("To confirm it, run `cosync device add {}` on {name} within a week.", short(&me))
        }
    })
}

/// Offers a folder to own devices, and returns a line for each. They may manage it, unless an option sets
/// the rights. A failure does not undo the sharing.
pub(super) async fn offer(
    client: &Client,
    line: &Node,
    new: &Invited,
    options: &Invitation,
    to: impl Iterator<Item = &Recipient>,
) -> String {
    let access = options.chosen().unwrap_or(Access::Manage);
    let mut text = String::new();
    for device in to {
        let space = Some(new.space.clone());
        let invite = Request::Invite { space, access, expires_s: OwnDevices::OFFER_S, history: None };
        let offered = offers::offer(client, line, (&new.space, &new.name), device, invite).await;
        text += &offered.unwrap_or_else(|why| {
            safe(&format!("{} gets no offer. {} {}", device.name, why.message, why.hint)) + "\n"
        });
    }
    text
}

/// Returns the lines of `status` about answers that are given on only one device.
pub(super) async fn unconfirmed(line: &Node) -> String {
    // A node that starts would let the request wait.
    let own = tokio::time::timeout(Duration::from_secs(1), list(line)).await.unwrap_or_default();
    let waiting =
        own.waiting.iter().map(|it| format!("{} is not registered as your own device yet.", it.name));
    own.asking.iter().map(asking).chain(waiting).map(|line| safe(&line) + "\n").collect()
}

fn asking(device: &Recipient) -> String {
    format!(
        "If {} is your own device, confirm that: `cosync device add {}`",
        device.name,
        short(&device.node)
    )
}
