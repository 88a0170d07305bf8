//! Finds relays that do not work, for `doctor`.

use std::time::Duration;

use cs_dht::Contact;
use cs_proto::api::{Finding, Level};
use cs_transport::net::{RelayReport, RelayState};

use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};

/// A relay with a longer round trip is slow. A link by satellite takes about 600 ms.
const SLOW: Duration = Duration::from_secs(1);

/// Notes whether a relay is slow, or does not answer. The transport then uses others.
pub(crate) fn note_troubles(cx: &mut Context, relays: &[RelayReport]) {
    // A relay need not answer over both UDP and TCP.
    let serves =
        |ip| relays.iter().any(|it| it.addr.ip() == ip && matches!(it.state, RelayState::Allocated { .. }));
    let is_silent = |relay: &RelayReport| relay.state == RelayState::Unreachable && !serves(relay.addr.ip());
    let is_slow = |relay: &RelayReport| relay.state != RelayState::Unreachable && relay.rtt > Some(SLOW);
    for (trouble, is_found) in
        [(Trouble::Relay, relays.iter().any(is_silent)), (Trouble::SlowRelay, relays.iter().any(is_slow))]
    {
        if is_found {
            cx.trouble(trouble, Of::Me);
        } else if !relays.iter().any(|relay| relay.state == RelayState::Connecting) {
            cx.healed(trouble, Of::Me);
        }
    }
}

/// Returns a finding for each relay that refuses the credentials or has no valid certificate.
pub(crate) fn findings(relays: &[RelayReport], hubs: &[Contact]) -> Vec<Finding> {
    let is_hub =
        |relay: &RelayReport| hubs.iter().flat_map(|hub| &hub.addrs).any(|it| it.ip() == relay.addr.ip());
    let finding = |relay: &RelayReport| {
        let (what, advice) = match relay.state {
            RelayState::Refused(401) if is_hub(relay) => (
                "does not serve this device (code 401)".to_owned(),
                "A private server serves a new member once a device that is attached to it has heard of that one. \
                 If `--relay` names this address, check the user name and the password.",
            ),
            // The codes for wrong credentials in RFC 8489 and RFC 8656.
            RelayState::Refused(code @ (401 | 441)) => (
                format!("refuses the user name or the password (code {code})"),
                "Correct them in `--relay`, in the setting `relays`, or in what `relay-command` prints.",
            ),
            RelayState::Untrusted => (
                "has no valid certificate for its name".to_owned(),
                "Use the host name in its certificate. If your own authority signed the certificate, this system must trust it.",
            ),
            _ => return None,
        };
        let finding = format!("The relay {} {what}.", relay.addr);
        let (subject, advice) = ("net".to_owned(), Some(advice.to_owned()));
        Some(Finding { level: Level::Problem, subject, finding, advice })
    };
    relays.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use cs_transport::net::RelayTransport;

    use super::*;

    #[test]
    fn a_relay_that_refuses_or_is_not_trusted_is_a_finding_with_its_remedy() {
        let relay = |state| RelayReport {
            addr: ([62, 0, 0, 1], 443).into(),
            transport: RelayTransport::Tcp,
            state,
            rtt: None,
        };
        let states = [RelayState::Refused(401), RelayState::Untrusted, RelayState::Unreachable];
        let found = findings(&states.map(relay), &[]);
        assert_eq!(found.len(), 2, "others are tried again, or others serve");
        assert!(found[0].finding.contains("password (code 401)"), "{found:?}");
        assert!(found[1].finding.contains("certificate"), "{found:?}");
    }
}
