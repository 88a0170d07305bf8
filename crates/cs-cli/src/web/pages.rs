//! Chooses a page by its address, and makes the pages of devices and of the network. All pages are
//! made from replies of the node, and `maud` escapes all texts.

use std::sync::Arc;

use cs_proto::api::{Invitation, Member, Net, Problem, RECOVERY_KEY, Reply, Request, Space, Status};
use maud::{Markup, html};
use serde_json::json;

use crate::show::{self, ROUNDING_MS};
use crate::web::actions::problem;
use crate::web::{Shared, decisions, files, health, overview};
use crate::words::{now_ms, safe, when};

/// Returns the page at a path such as `/files/SPACE/photos/2026`.
pub(crate) async fn page(path: &str, node: &Arc<Shared>) -> Markup {
    let mut parts = path.trim_start_matches('/').splitn(3, '/').map(decoded);
    let (name, space, rest) =
        (parts.next().unwrap_or_default(), parts.next(), parts.next().unwrap_or_default());
    let made = match (name.as_str(), space) {
        ("", _) => overview::page(node).await,
        ("files", Some(space)) => files::directory(node, space, &rest).await,
        ("versions", Some(space)) => files::versions(node, space, rest).await,
        ("changes", Some(space)) => files::changes(node, space, &rest).await,
        ("files", None) => files::spaces(node).await,
        ("decide", _) => decisions::page(node).await,
        ("devices", _) => devices(node).await,
        ("health", _) => health::page(node).await,
        ("network", _) => network(node).await,
        _ => Ok(html! { h1 { "There is no such page" } p { a href="#/" { "Go to the overview" } } }),
    };
    made.unwrap_or_else(|fault| html! { h1 { "This page cannot be shown" } p.bad { (problem(&fault)) } })
}

/// Encodes a path for an address: special characters become `%XX`.
pub(crate) fn encoded(path: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-~ ".contains(&byte);
    path.bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, behind)) = rest.split_first() {
        let digits = behind.first_chunk::<2>().and_then(|digits| std::str::from_utf8(digits).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(|_| byte == b'%') {
            Some(code) => {
                bytes.push(code);
                rest = &behind[2..];
            }
            None => {
                bytes.push(byte);
                rest = behind;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns a button that sends a request to the node.
pub(crate) fn button(label: &str, request: &serde_json::Value) -> Markup {
    html! { form data-request=(request) { button { (label) } } }
}

/// Returns a button that asks for confirmation, for actions that are hard to undo.
pub(crate) fn careful(label: &str, sure: &str, request: &serde_json::Value) -> Markup {
    html! { form data-request=(request) data-sure=(sure) { button { (label) } } }
}

pub(crate) async fn status(node: &Shared) -> Result<Status, Problem> {
    match node.ask(Request::Status).await? {
        Reply::Status(status) => Ok(status),
        _ => Ok(Status {
            version: 0,
            node: String::new(),
            listen: Vec::new(),
            peers: Vec::new(),
            spaces: Vec::new(),
            dht_contacts: 0,
            joining: Vec::new(),
        }),
    }
}

async fn devices(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let mut parts = Vec::new();
    for space in &status.spaces {
        let named = || Some(space.id.clone());
        let Ok(Reply::Members { members }) = node.ask(Request::Who { space: named() }).await else {
            continue;
        };
        let invitations = match node.ask(Request::Invitations { space: named() }).await {
            Ok(Reply::Invitations { invitations }) => invitations,
            _ => Vec::new(),
        };
        let mut warnings = Vec::new();
        for member in &members {
            let may_revoke = !member.me && space.access == "manage";
            warnings.push(if may_revoke { node.last_copies(&space.id, &member.node).await } else { None });
        }
        parts.push(self::members(space, &members, &warnings, &invitations));
    }
    Ok(html! {
        h1 { "Devices" }
        p.faint { "The ID of this one is " code { (status.node) } "." }
        @for part in parts { (part) }
    })
}

/// Shows the members of a space. `warnings` has for each what may be lost with it.
fn members(
    space: &Space,
    members: &[Member],
    warnings: &[Option<String>],
    invitations: &[Invitation],
) -> Markup {
    let revoke = |member: &Member| json!({ "request": "revoke", "space": space.id, "node": member.node });
    let withdraw = |invitation: &Invitation| json!({ "request": "withdraw", "code": invitation.code });
    let name = |member: &Member| show::called(member.called.as_deref(), &member.node);
    let question = |member: &Member, warning: &Option<String>| {
        let warning = warning.as_ref().map(|warning| safe(warning) + " ").unwrap_or_default();
        format!("{warning}Take all rights from {}?", name(member))
    };
    let invite = json!({ "request": "invite", "space": space.id, "expires_s": 86_400 });
    let keeper = json!({ "request": "invite-keeper", "space": space.id, "expires_s": 86_400 });
    html! {
        section.card {
            h2 { (safe(&space.name)) }
            table {
                tr { th { "Device" } th { "State" } th {} }
                @for (member, warning) in members.iter().zip(warnings) {
                    tr {
                        td {
                            (name(member)) @if member.me { " (this one)" }
                            br; span.faint { "may " (rights(&member.access)) }
                            @if let Some(warning) = &member.warning { br; span.bad { (safe(warning)) } }
                        }
                        td { (holds(member)) }
                        td { @if !member.me && space.access == "manage" {
                            (careful("Remove", &question(member, warning), &revoke(member)))
                        } }
                    }
                }
            }
            @if space.access == "manage" {
                @for invitation in invitations { div {
                    "The code " code { (invitation.code) } " invites a device that may "
                    (rights(&invitation.access)) ". It ends "
                    (when(invitation.expires_unix_ms + ROUNDING_MS, now_ms())) ". "
                    (button("Withdraw", &withdraw(invitation)))
                } }
                form.lines data-request=(invite) {
                    label { "Invite a device that may" select name="access" {
                        @for access in ["write", "read", "manage"] { option value=(access) { (rights(access)) } }
                    } }
                    button { "Invite" }
                }
                div { "A keeper stores everything and cannot read it: " (button("Invite a keeper", &keeper)) }
            }
        }
    }
}

fn rights(access: &str) -> &str {
    match access {
        "read" => "read",
        "write" => "read and write",
        "manage" => "read, write and invite others",
        "relay" => "store it, but not read it",
        "none" => "no longer read it, since its access has ended",
        other => other,
    }
}

fn holds(member: &Member) -> String {
    match &member.has {
        // A recovery key is on paper, so it has no files.
        _ if member.called.as_deref() == Some(RECOVERY_KEY) => "on paper".to_owned(),
        _ if member.access == "relay" && member.connected => "connected".to_owned(),
        Some(has) => show::holding(has, now_ms()),
        None => String::new(),
    }
}

async fn network(node: &Shared) -> Result<Markup, Problem> {
    let Reply::Net(net) = node.ask(Request::Net).await? else { return Ok(html! {}) };
    let Net { reachable, addresses, sessions, relays, hubs, role, .. } = *net;
    Ok(html! {
        h1 { "Network" }
        p {
            @if reachable { "Any device can reach this one." }
            @else { "Only devices that this one has contacted can reach it." }
        }
        @if role != "member" { p { "This device is a hub: it helps others to connect, and relays if there is no direct path." } }
        h2 { "Connections" }
        table {
            tr { th { "Device" } th { "Path" } th.number { "Round trip" } th.number.wide { "Lost" } }
            @for session in &sessions { @for path in session.paths.iter().filter(|path| path.in_use) {
                tr {
                    td { (show::called(session.name.as_deref(), &session.node)) }
                    td { @if path.relay.is_some() { "over a relay" } @else { "directly, " (path.address) } }
                    td.number { (path.rtt_us / 1000) " ms" }
                    td.number.wide { (path.loss_permille / 10) " %" }
                }
            } }
        }
        @if !hubs.is_empty() {
            h2 { "Hubs" }
            ul { @for hub in &hubs {
                li { (show::called(hub.name.as_deref(), &hub.node)) @if !hub.connected { " (not connected)" } }
            } }
        }
        @if !relays.is_empty() {
            h2 { "Relays" }
            ul { @for relay in &relays { li { (relay.address) ", " (relay.transport) ", " (relay.state) } } }
        }
        h2 { "Addresses of this device" }
        ul { @for address in &addresses { li { (address) } } }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_reads_back_equal_from_a_url() {
        for path in ["a/b c", "50 %/ä", "#?&<img>", "%41"] {
            assert_eq!(decoded(&encoded(path)), path);
        }
        assert_eq!(decoded("%zz%4"), "%zz%4");
    }
}
