//! Signs in a phone or another browser, by a QR code with an address that it can reach.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use axum::http::Uri;
use cs_daemon::Home;
use maud::{Html, html};
use qrcode::render::unicode::Dense1x2;
use qrcode::{EcLevel, QrCode};

use crate::text::config::page::Address;
use crate::web::form::Form;
use crate::web::results::secret;
use crate::web::scope::Scope;
use crate::web::sign_ins::SignIns;
use crate::web::widgets::button;
use crate::web::{Shared, lock};

pub(super) fn sign_in_button() -> Html {
    html! {
        form data-request=(Form::new("sign-in-link")) {
            input type="hidden" name="page"; button { "Sign in a phone or another browser" }
        }
    }
}

/// Returns the dialog with a new link. With the field `open`, the page also opens to the network, or closes.
pub(super) fn dialog(node: &Shared, form: &Form) -> io::Result<Html> {
    let moved = form.value("open").as_bool().map(|is_open| {
        let ip = if is_open { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        Address { listen: Some((ip, node.bound.port()).into()), ..node.address.clone() }
    });
    let (address, page) = (moved.as_ref().unwrap_or(&node.address), form.text("page"));
    let urls = if is_local(page) { reachable(address, own_ips()) } else { vec![page.to_owned()] };
    let token = node.sign_ins.new_token(Scope::Files)?;
    let code = |url: &str| secret(&format!("{url}#{token}"), &format!("{url}#{token}"));
    let markup = html! {
        h2 { "Sign in a phone or another browser" }
        p {
            "It can then read, add, rename, delete and restore files. "
            "For settings and devices, use the link of " code { "cosync web" } "."
        }
        @if let Some((first, others)) = urls.split_first() {
            p { "Point the camera of the phone at this code, or open the link. It works once, within an hour." }
            (code(first))
            @if !others.is_empty() {
                details { summary { "Other addresses of this machine" } @for url in others { (code(url)) } }
            }
        } @else {
            @if address.is_open() { p { "This machine is in no local network." } }
            @else {
                p {
                    "Only this machine can reach the web interface. For a phone, it must be open to your network. "
                    "It is not encrypted there: anybody who can watch that network sees your files, and can take over "
                    "your sign-in. It stays open in every network that this machine joins, until you close it here."
                }
                (button("Open the web interface to the network", &form.clone().with("open", true)))
            }
            details { summary { "A link for another browser on this machine" } (code(page)) }
        }
        @if address.is_open() && is_local(page) {
            p.faint { "The phone must be in the same network, and a firewall must allow port " (node.bound.port()) "." }
            (button("Close the web interface to the network", &form.clone().with("open", false)))
        }
    };
    if moved.is_some() {
        *lock(&node.next_address) = moved;
    }
    Ok(markup)
}

/// Returns the QR code of a new link, if other devices can reach the page.
pub(super) fn for_terminal(home: &Home, address: &Address) -> Option<String> {
    let link = format!(
        "{}#{}",
        reachable(address, own_ips()).first()?,
        SignIns::of(home).new_token(Scope::Files).ok()?
    );
    let code = QrCode::with_error_correction_level(link, EcLevel::L).ok()?;
    Some(code.render::<Dense1x2>().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build())
}

fn is_local(page: &str) -> bool {
    let uri = page.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or("localhost").trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Returns the addresses of the page for other devices, the most likely first.
fn reachable(address: &Address, own_ips: Vec<IpAddr>) -> Vec<String> {
    let sockets = match address.listen.filter(|_| address.is_open()) {
        Some(any) if any.ip().is_unspecified() => {
            own_ips.into_iter().map(|ip| SocketAddr::new(ip, any.port())).collect()
        }
        one => Vec::from_iter(one),
    };
    address.hosts.iter().cloned().chain(sockets.iter().map(|socket| format!("http://{socket}/"))).collect()
}

/// Returns the IPv4 addresses of this machine. Those of containers and tunnels are last.
fn own_ips() -> Vec<IpAddr> {
    const VIRTUAL: [&str; 9] =
        ["br-", "bridge", "docker", "tun", "utun", "vEthernet", "virbr", "vmnet", "wg"];
    let mut all = if_addrs::get_if_addrs().unwrap_or_default();
    all.retain(|it| it.ip().is_ipv4() && !it.is_loopback() && !it.is_link_local());
    all.sort_by_key(|it| {
        let is_private = matches!(it.ip(), IpAddr::V4(ip) if ip.is_private());
        (VIRTUAL.iter().any(|name| it.name.starts_with(name)), !is_private)
    });
    all.iter().map(if_addrs::Interface::ip).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phone_gets_only_addresses_that_it_can_reach() {
        let urls = |listen: &str, hosts: &[String]| {
            reachable(&Address::new(listen.parse().unwrap(), hosts), vec![[192, 0, 2, 7].into()])
        };
        assert_eq!(urls("127.0.0.1:1", &[]), [""; 0]);
        assert_eq!(urls("127.0.0.1:1", &["nas.example".into()]), ["https://nas.example/"]);
        assert_eq!(urls("0.0.0.0:1", &[]), ["http://192.0.2.7:1/"]);
        assert_eq!(urls("192.0.2.8:1", &[]), ["http://192.0.2.8:1/"]);
    }
}
