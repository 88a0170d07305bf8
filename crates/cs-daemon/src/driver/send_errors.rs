//! Explains the sends that the system has refused, for `doctor`.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::time::Duration;

use cs_proto::api::{Finding, Level};
use cs_transport::net::SendErrors;

/// An error that has not come again for this long needs no action.
const OVER_AFTER: Duration = Duration::from_secs(300);

const LOCAL_NETWORK: &str = "If that device is in this network, allow cosync in System Settings > Privacy & \
    Security > Local Network. If it is not listed there, run `cosync up` in a Terminal that stays open.";
const FIREWALL: &str = "Let cosync send UDP in the firewall or VPN of this device.";
const OTHER: &str = "If a device does not connect, check the address of `--listen`. With `0.0.0.0:0`, cosync \
    uses IPv4 alone.";

/// Describes one kind of error. It is a problem only while no device is connected.
pub(super) fn finding(errors: &SendErrors, is_connected: bool) -> Finding {
    let SendErrors { code, count, last_to, last_at, .. } = *errors;
    let (error, age) = (io::Error::from_raw_os_error(code), last_at.elapsed());
    let advice = advice(std::env::consts::OS, error.kind(), last_to.ip()).filter(|_| age < OVER_AFTER);
    let level = match advice {
        None => Level::Fine,
        Some(_) if is_connected => Level::Waiting,
        Some(_) => Level::Problem,
    };
    let packets = if count == 1 { "packet" } else { "packets" };
    let finding = format!("This system refused to send {count} {packets}, last to {last_to}: {error}.");
    Finding { level, subject: "net".to_owned(), finding, advice: advice.map(str::to_owned) }
}

/// Returns `None` for errors that are normal, since a node tries all addresses of a peer.
fn advice(system: &str, error: ErrorKind, to: IpAddr) -> Option<&'static str> {
    let is_local = matches!(to, IpAddr::V4(ip) if ip.is_private() || ip.is_link_local());
    match error {
        // A program without the permission gets this error (Apple's TN3179).
        ErrorKind::HostUnreachable if system == "macos" && is_local => Some(LOCAL_NETWORK),
        ErrorKind::HostUnreachable
        | ErrorKind::NetworkUnreachable
        | ErrorKind::NetworkDown
        | ErrorKind::AddrNotAvailable => None,
        ErrorKind::PermissionDenied => Some(FIREWALL),
        _ => Some(OTHER),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mac_without_a_route_to_its_own_network_is_advised_to_give_the_permission() {
        let of = |system, to: [u8; 4]| advice(system, ErrorKind::HostUnreachable, to.into());
        assert_eq!(of("macos", [192, 168, 1, 2]), Some(LOCAL_NETWORK));
        assert_eq!([of("macos", [192, 0, 2, 1]), of("linux", [192, 168, 1, 2])], [None; 2]);
    }
}
