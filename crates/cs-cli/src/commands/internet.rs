//! `cosync internet` and `--internet`: the devices of a space meet through the BitTorrent DHT.

use cs_client::Node;
use cs_proto::api::{InternetQuery, Invited, Problem, ProblemCode, Reply, Request};
use cs_proto::build;
use cs_proto::ticket::TicketWith;

use crate::client::Client;
use crate::text::words::safe;

/// Says what the choice means.
pub(crate) const MEANING: &str = "Devices of this space find each other through the BitTorrent DHT and public STUN \
    servers, which see their IP addresses. `cosync internet off` ends that on this device.";

pub(crate) async fn run(client: &Client, space: Option<String>, is_on: Option<bool>) -> Result<(), Problem> {
    let used = client.line().query(build!(InternetQuery { space, is_on })).await?;
    let Reply::Status(status) = client.ask(Request::Status).await? else { return Ok(()) };
    let chosen = status.spaces.iter().filter(|space| used.spaces.contains(&space.id));
    let names: Vec<String> = chosen.map(|space| format!("`{}`", safe(&space.name))).collect();
    let mut text = match names.as_slice() {
        [] => "This device uses the BitTorrent DHT for no space.\n".to_owned(),
        names => {
            format!("This device uses the BitTorrent DHT to find the devices of {}.\n", names.join(", "))
        }
    };
    if is_on == Some(true) {
        text.push_str("Run this command on the other devices too. New invitations carry the choice.\n");
    }
    client.out.own("internet", serde_json::json!(used), &text)
}

/// Fails if the node cannot use the BitTorrent DHT.
pub(crate) async fn check(line: &Node) -> Result<(), Problem> {
    if line.query(InternetQuery::default()).await?.is_available {
        return Ok(());
    }
    let hint = "Install a cosync with the feature `internet`, or use a server: `cosync help serve`.";
    Err(Problem::new(ProblemCode::Usage, "This cosync was built without `--internet`.", hint))
}

/// Turns the choice on for the space of a new invitation, and writes it into the invitation.
pub(crate) async fn choose(line: &Node, invited: &mut Invited) -> Result<(), Problem> {
    line.query(build!(InternetQuery { space: Some(invited.space.clone()), is_on: Some(true) })).await?;
    if let Ok(mut ticket) = invited.invitation.parse::<TicketWith>() {
        ticket.internet = true;
        invited.invitation = ticket.to_string();
    }
    Ok(())
}

/// Whether a space uses the BitTorrent DHT. An older node does not know the request.
pub(crate) async fn is_on(line: &Node, space: &str) -> bool {
    let used = line.query(InternetQuery::default()).await.unwrap_or_default();
    used.is_available && used.spaces.iter().any(|id| id == space)
}
