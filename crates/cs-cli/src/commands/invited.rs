//! `cosync invite` and `cosync invitations`: prints an invitation as text and as a QR code, and lists them.

use cs_client::Node;
use cs_proto::api::{Access, InviteWith, Invited, Problem, ProblemCode, Reply, Request, UsesQuery};
use cs_proto::build;
use cs_proto::ticket::TicketWith;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use qrcode::render::unicode::Dense1x2;
use qrcode::{EcLevel, QrCode};

use crate::client::{Client, spaces};
use crate::commands::args::Invite;
use crate::commands::{internet, offers, own};
use crate::text::input::question;
use crate::text::{live, show, words};

pub(crate) async fn invite(client: &Client, invite: Invite) -> Result<(), Problem> {
    let expires_s = invite.access.expires.as_secs();
    let (space, history, path, until) =
        (invite.space.space, invite.access.history, invite.path, invite.until);
    let line = client.line();
    let recipient = match &invite.with {
        Some(device) => Some(offers::find(&line, device).await?),
        None => None,
    };
    if invite.access.internet {
        internet::check(&line).await?;
    }
    let known = own::list(&line).await;
    let is_to_keep = invite.keeper || recipient.as_ref().is_some_and(|to| to.is_keeper);
    let is_known_own = recipient.iter().any(|to| own::has(&known, &to.node));
    let may_ask = !is_to_keep
        && !is_known_own
        && invite.access.chosen().is_none()
        && path.is_none()
        && until.is_none()
        && invite.uses.is_none()
        && question::is_welcome(client.out)
        && spaces::find_space(client, space.as_deref()).await?.access == "manage";
    let is_own = invite.access.own || may_ask && own::ask(client, &Vec::from_iter(&recipient)).await;
    let manages = is_own || is_known_own && path.is_none() && until.is_none();
    let access = invite.access.chosen().unwrap_or(if manages { Access::Manage } else { Access::Write });
    if let Some(to) = recipient.as_ref().filter(|_| is_own) {
        own::claim(&line, &to.node).await?;
    }
    let request = match (&path, until) {
        (None, None) if is_to_keep => Request::InviteKeeper { space, expires_s },
        _ if is_to_keep => {
            let hint = "Leave `--path` and `--until` out.";
            return Err(Problem::new(
                ProblemCode::Usage,
                "A server keeps a whole space, without an end.",
                hint,
            ));
        }
        (None, None) => Request::Invite { space, access, expires_s, history },
        _ => {
            let (path, until_unix_ms) = (path.clone(), until);
            Request::InviteWith(InviteWith { space, path, access, expires_s, history, until_unix_ms })
        }
    };
    let mut reply = live::patiently(client.out, "preparing the invitation", client.ask(request)).await?;
    if let (true, Reply::Invited(invited)) = (invite.access.internet, &mut reply) {
        internet::choose(&line, invited).await?;
    }
    if let (Some(most), Reply::Invited(invited)) = (invite.uses, &reply) {
        line.query(build!(UsesQuery { invitation: Some(invited.code.clone()), most })).await?;
    }
    if let (true, None, Reply::Invited(invited)) = (is_own, &recipient, &reply) {
        own::mark(&line, invited).await?;
    }
    let mut head = String::new();
    if let (Some(path), Reply::Invited(invited)) = (path.filter(|path| !path.is_empty()), &reply) {
        let (path, name) = (words::safe(&path), words::safe(&invited.name));
        head = format!("The guest gets `{path}` alone. On this device, that is the space `{name}`.\n");
    }
    if let Some(end) = until.and_then(|ms| Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok()) {
        let end = end.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M");
        head.push_str(&format!("The access ends on {end}.\n"));
    }
    if !head.is_empty() {
        head.push('\n');
    }
    match (recipient, &reply) {
        (Some(to), Reply::Invited(invited)) => {
            head += &offers::send(client, &line, invited, &to, is_to_keep).await?;
            offers::print(client, invited, &[to], &head)
        }
        _ if is_to_keep => print_for_keeper(client, &reply).await,
        _ => print(client, &line, &reply, &head, (invite.uses.unwrap_or(1), invite.qr)).await,
    }
}

/// Prints an invitation for `uses` devices below `head`. The short code is left out if no device can find it.
pub(crate) async fn print(
    client: &Client,
    line: &Node,
    reply: &Reply,
    head: &str,
    (uses, qr): (u32, bool),
) -> Result<(), Problem> {
    let Reply::Invited(invited) = reply else { return client.out.reply(reply) };
    if client.out.is_json() {
        return client.out.reply(reply);
    }
    let (whole, code) = if is_found_by_code(line).await {
        (show::whole_invitation(invited), show::code(invited, uses, words::now_ms()))
    } else {
        (show::only_invitation(invited, uses, words::now_ms()), String::new())
    };
    let reach = match invited.invitation.parse::<TicketWith>() {
        Ok(ticket) if ticket.internet => format!("{}\n\n", internet::MEANING),
        Ok(ticket) if !ticket.bootstrap.is_empty() => String::new(),
        _ => "If the other device is behind another router, add `--internet`.\n\n".to_owned(),
    };
    let mut text = format!("{head}{reach}{whole}\n");
    if let Some(picture) = qr_code(invited)
        && (qr || has_room(&[&text, &picture, &code]))
    {
        text.push_str(&format!("{picture}\n\n"));
    }
    client.out.text(&format!("{text}{code}"))
}

/// Lists the open invitations, and how many devices each has admitted.
pub(crate) async fn list(client: &Client, space: Option<String>) -> Result<(), Problem> {
    let reply = client.ask(Request::Invitations { space: space.clone() }).await?;
    let Reply::Invitations { invitations } = &reply else {
        return client.out.reply(&reply);
    };
    // An older node has only invitations for one device.
    let uses = client.line().query(build!(UsesQuery { space })).await.unwrap_or_default();
    let mut object = serde_json::json!({ "invitations": invitations, "of_others": uses.of_others });
    for (at, one) in invitations.iter().enumerate() {
        object["invitations"][at]["is_code_spent"] = uses.spent.contains(&one.code).into();
    }
    client.out.own("invitations", object, &show::invitations(invitations, &uses, words::now_ms()))
}

/// Returns whether a new device can find this one by a short code. An older node does not report
/// this; the result is then `true`.
pub(crate) async fn is_found_by_code(line: &Node) -> bool {
    !matches!(line.ask(Request::ThisDevice).await, Ok(Reply::ThisDevice { is_found_by_code: false, .. }))
}

/// Returns whether standard output is a terminal that can show all of these texts at once.
fn has_room(texts: &[&str]) -> bool {
    let Some((width, height)) = terminal_size::terminal_size_of(std::io::stdout()) else { return false };
    let width = usize::from(width.0);
    let rows = |line: &str| line.chars().count().div_ceil(width.max(1)).max(1);
    // Four rows are left for the prompt, or for the state of the node.
    let needed: usize = texts.iter().flat_map(|text| text.lines()).map(rows).sum::<usize>() + 4;
    let is_wide = texts.iter().flat_map(|text| text.lines()).all(|line| {
        // A line break would make the QR code unreadable.
        !line.contains('█') || line.chars().count() <= width
    });
    is_wide && needed <= usize::from(height.0)
}

/// Returns the invitation as a QR code of half blocks, light on dark. It uses capital letters,
/// which make the QR code smaller. Invitations ignore case.
fn qr_code(invited: &Invited) -> Option<String> {
    let text = invited.invitation.to_ascii_uppercase();
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    Some(code.render::<Dense1x2>().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build())
}

/// Prints the invitation of `cosync invite --keeper`.
async fn print_for_keeper(client: &Client, reply: &Reply) -> Result<(), Problem> {
    let Reply::Invited(invited) = reply else { return client.out.reply(reply) };
    if client.out.is_json() {
        return client.out.reply(reply);
    }
    let (ticket, other) = if is_found_by_code(&client.line()).await {
        let other = " If it is not found from that machine's network, use this instead:";
        (&invited.code, format!("{other}\n\n  {}", invited.invitation))
    } else {
        (&invited.invitation, String::new())
    };
    client.out.text(&format!(
        "To store `{}` on another machine, which cannot read it, run this there:\n\n  \
         cosync keep {ticket} --room 100GB\n\nIt works once, and ends {}.{other}\n\n\
         Add `--hold 14d`, and a stolen device cannot destroy the backup within 14 days.\n\
         A rented server cannot reach a device behind a router: run `cosync serve` there instead.\n",
        words::safe(&invited.name),
        words::when(invited.expires_unix_ms, words::now_ms()),
    ))
}
