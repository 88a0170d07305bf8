//! Offers, as by `--with`: a space goes to a device that is known already, without a code.

use std::time::Duration;

use cs_client::{Node, other_version};
use cs_proto::api::{
    Call, Invited, Offer, OfferQuery, Offers, Problem, ProblemCode, Recipient, Reply, Request, Response,
};
use cs_proto::build;
use serde_json::json;

use crate::client::Client;
use crate::text::live;
use crate::text::words::{now_ms, safe, short, when};

/// How long a command waits until a server has taken a space.
const TAKE_LIMIT: Duration = Duration::from_secs(20);

/// How long the offer of a space to a server holds, in seconds.
pub(super) const TO_SERVER_S: u64 = 24 * 60 * 60;

/// Returns the member or server with this name.
pub(crate) async fn find(line: &Node, device: &str) -> Result<Recipient, Problem> {
    line.query(build!(OfferQuery { device: device.to_owned() })).await
}

/// Offers a space to a device that does not have it. `invite` makes the invitation. Returns a
/// sentence about the result.
pub(crate) async fn offer(
    client: &Client,
    line: &Node,
    (space, name): (&str, &str),
    to: &Recipient,
    invite: Request,
) -> Result<String, Problem> {
    if let Reply::Members { members } = line.ask(Request::Who { space: Some(space.to_owned()) }).await?
        && members.iter().any(|member| member.node == to.node && member.access != "none")
    {
        return Ok(format!("{} has `{}` already.\n", safe(&to.name), safe(name)));
    }
    let is_to_keep = matches!(invite, Request::InviteKeeper { .. });
    let Reply::Invited(invited) = line.ask(invite).await? else { return Err(other_version()) };
    send(client, line, &invited, to, is_to_keep).await
}

/// Sends an invitation to a device. A server takes it at once, so this waits for its answer.
pub(crate) async fn send(
    client: &Client,
    line: &Node,
    invited: &Invited,
    to: &Recipient,
    is_to_keep: bool,
) -> Result<String, Problem> {
    line.query(build!(OfferQuery { device: to.node.clone(), invitation: Some(invited.invitation.clone()) }))
        .await?;
    let (name, device, ends) = (safe(&invited.name), safe(&to.name), when(invited.expires_unix_ms, now_ms()));
    if !is_to_keep {
        let later = if to.connected { "" } else { " as soon as it is connected" };
        return Ok(format!(
            "{device} gets the offer{later}. Run `cosync accept` there; the offer ends {ends}.\n"
        ));
    }
    let answer = live::wait(TAKE_LIMIT, async || {
        let sent = list(line).await?.sent;
        let open = sent.iter().find(|one| one.node == to.node && one.space == invited.space);
        let is_declined = open.map(|one| one.is_declined);
        Ok((is_declined, (is_declined == Some(false)).then_some(())))
    });
    match live::patiently(client.out, &format!("waiting for {device}"), answer).await? {
        Some(false) => Ok(format!(
            "{device} has not answered. It takes `{name}` when it connects; the offer ends {ends}.\n"
        )),
        None => Ok(format!("{device} keeps `{name}` now. It cannot read it.\n")),
        Some(true) => {
            line.ask(Request::Withdraw { code: invited.invitation.clone() }).await?;
            let hint = "Paste the token that `cosync serve` prints there on this device. Or use `cosync invite --keeper` \
                        here and `cosync keep` there.";
            Err(Problem::new(
                ProblemCode::Forbidden,
                format!("{device} takes no spaces from this device."),
                hint,
            ))
        }
    }
}

/// Prints what came of offers.
pub(crate) fn print(client: &Client, invited: &Invited, to: &[Recipient], text: &str) -> Result<(), Problem> {
    client.out.own("offered", json!({ "space": invited.space, "name": invited.name, "to": to }), text)
}

/// Returns the offer with this name or beginning of an ID. Without one, returns the only offer.
pub(crate) fn choose<'a>(offers: &'a [Offer], typed: Option<&str>) -> Result<&'a Offer, Problem> {
    let is_name = offers.iter().any(|one| Some(one.name.as_str()) == typed);
    let fits = |one: &&Offer| {
        typed.is_none_or(|it| if is_name { one.name == it } else { one.space.starts_with(it) })
    };
    let found: Vec<&Offer> = offers.iter().filter(fits).collect();
    let commands =
        || offers.iter().map(|one| format!("`{}`", command(offers, one))).collect::<Vec<_>>().join(", ");
    match found.as_slice() {
        [first, others @ ..] if others.iter().all(|other| other.space == first.space) => Ok(first),
        _ if offers.is_empty() => Err(Problem::new(
            ProblemCode::NotFound,
            "No device offers a space to this one.",
            "Run `cosync share DIR --with NAME` on the other device. Both must be connected. \
             For files that another device deleted, run `cosync deletions accept`.",
        )),
        [] => Err(Problem::new(
            ProblemCode::NotFound,
            "No such space is offered.",
            format!("Use {}.", commands()),
        )),
        _ => Err(Problem::new(
            ProblemCode::Usage,
            "Several spaces are offered.",
            format!("Use {}.", commands()),
        )),
    }
}

/// Returns the command that accepts an offer. Another device chose the name, so it is used only if
/// it is unique and means nothing to a shell.
fn command(offers: &[Offer], offer: &Offer) -> String {
    let is_plain = offer.name.starts_with(char::is_alphanumeric)
        && offer.name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c))
        && offers.iter().all(|other| other.name != offer.name || other.space == offer.space);
    format!("cosync accept {} DIR", if is_plain { &offer.name } else { short(&offer.space) })
}

/// Adds offers and servers to the text and the JSON object of a status.
pub(crate) async fn add_to_status(client: &Client, (text, object): (&mut String, &mut serde_json::Value)) {
    // An older node does not know this request. A node that starts would let it wait.
    let asked = tokio::time::timeout(Duration::from_secs(1), list(&client.line())).await;
    let offers = asked.ok().and_then(Result::ok).unwrap_or_default();
    if offers == Offers::default() {
        return;
    }
    let servers = offers.servers.iter().map(|server| {
        format!(
            "The server {} is {}.",
            server.name,
            if server.connected { "connected" } else { "not connected" }
        )
    });
    let sent = offers.sent.iter().map(|Offer { name, device, is_declined, .. }| match is_declined {
        true => format!("{device} has declined `{name}`."),
        false => format!("`{name}` is offered to {device}, which has not accepted it yet."),
    });
    let received = offers.received.iter().map(|one| {
        format!(
            "{} offers `{}` to {}: `{}`",
            one.device,
            one.name,
            one.access,
            command(&offers.received, one)
        )
    });
    text.push('\n');
    text.extend(servers.chain(sent).chain(received).map(|line| safe(&line) + "\n"));
    // People paste a status into reports, so it has no invitations.
    let shown = |all: &[Offer]| -> Vec<_> {
        let fields = |it: &Offer| {
            json!({
                "space": it.space, "name": it.name, "node": it.node, "device": it.device, "access": it.access,
            })
        };
        all.iter().map(fields).collect()
    };
    (object["offers"], object["offered"]) = (shown(&offers.received).into(), shown(&offers.sent).into());
    object["servers"] = json!(offers.servers);
}

pub(crate) async fn list(line: &Node) -> Result<Offers, Problem> {
    match line.call(Call::Offers).await? {
        Response::Offers(offers) => Ok(offers),
        _ => Err(other_version()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_odd_or_not_unique_is_replaced_by_the_id() {
        let offer = |space: &str, name: &str| build!(Offer { space: space.into(), name: name.into() });
        let offers =
            [offer("a1", "photos"), offer("b2", "x; rm -r ~"), offer("c3", "notes"), offer("d4", "notes")];
        let typed = offers.each_ref().map(|one| command(&offers, one));
        assert_eq!(typed, ["photos", "b2", "c3", "d4"].map(|word| format!("cosync accept {word} DIR")));
        assert_eq!(choose(&offers, Some("d4")), Ok(&offers[3]));
        assert_eq!(choose(&offers, Some("notes")).unwrap_err().code, ProblemCode::Usage);
        assert_eq!(choose(&offers[..1], None), Ok(&offers[0]));
    }
}
