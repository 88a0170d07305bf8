//! The page on another machine: tunnels, proxies and sign-ins (NODE-110, NODE-111).

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use cs_tests::real::{call, until};

use super::{audit, go, link, run, secret};
use crate::chromium::Page;
use crate::lab::{LIMIT, Lab};

/// Passes connections on to an address. With a `prefix`, it is a reverse proxy that serves the page
/// below that path, and sends its own `Host`.
fn forward(listener: TcpListener, to: String, prefix: Option<&'static str>) {
    let pass_on = move |near: TcpStream| -> io::Result<()> {
        let (mut far, mut request) = (TcpStream::connect(&to)?, BufReader::new(near.try_clone()?));
        if let Some(prefix) = prefix {
            let mut lines =
                request.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            write!(
                far,
                "{}\r\nHost: {to}\r\nConnection: close\r\n",
                lines.next().unwrap_or_default().replacen(prefix, "", 1)
            )?;
            let mut others =
                lines.filter(|line| !line.starts_with("Host:") && !line.starts_with("Connection:"));
            others.try_for_each(|line| write!(far, "{line}\r\n"))?;
            write!(far, "\r\n")?;
        }
        let mut back = far.try_clone()?;
        std::thread::spawn(move || io::copy(&mut request, &mut far));
        let _ = io::copy(&mut back, &mut &near);
        near.shutdown(Shutdown::Both)
    };
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let pass_on = pass_on.clone();
            std::thread::spawn(move || pass_on(near));
        }
    });
}

/// Returns the socket address and the token of a link.
fn parts(link: &str) -> (String, String) {
    let (address, token) = link.trim().trim_start_matches("http://").split_once("/#").unwrap();
    (address.to_owned(), token.to_owned())
}

#[test]
fn a_sign_in_through_a_tunnel_or_proxy_serves_all_tabs_outlasts_a_restart_and_can_be_ended() {
    let lab = Lab::new();
    let setup = lab.setup("a");
    let node = setup.up().unwrap();
    let Some(mut page) = Page::start(&lab) else { return };
    // No other test uses this address, so its port stays free while the node is down.
    let (fixed, token) =
        parts(run(&lab, &setup, &["web", "--listen", "127.0.0.62:0"])["url"].as_str().unwrap());
    let [tunnel, proxy] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let near = format!("http://localhost:{}/", tunnel.local_addr().unwrap().port());
    let named = format!("http://nas.test:{}/sync/", proxy.local_addr().unwrap().port());
    forward(tunnel, fixed.clone(), None);
    forward(proxy, fixed.clone(), Some("/sync"));

    page.visit(&near);
    page.shows("Sign in");
    audit(&mut page);
    page.fill("Link", &format!("http://{fixed}/#{token}"));
    page.key("Enter");
    page.shows("Welcome to cosync");
    node.stop().unwrap();
    assert!(until(LIMIT, || TcpStream::connect(&fixed).err()).is_some());
    let _node = setup.up().unwrap();
    assert!(until(LIMIT, || TcpStream::connect(&fixed).ok()).is_some());
    page.new_tab();
    page.visit(&near);
    page.shows("Welcome to cosync");

    let printed = run(&lab, &setup, &["web", "--listen", &fixed, "--host", &named]);
    page.visit(printed["url"].as_str().filter(|url| url.starts_with(&named)).unwrap());
    page.shows("This page uses plain HTTP");
    go(&mut page, "//nav//a[.='Settings']", "Settings");
    page.press("//button[.='Sign in a phone or another browser']");
    assert!(secret(&mut page).starts_with(&named));
    super::escape(&mut page);
    page.press("//li[span='Used in the last hour']//button[.='Sign out']");
    page.says("Signed out.");
    page.visit(&near);
    page.shows("paste the link here");
    page.visit(&named);
    page.shows("Welcome to cosync");
    run(&lab, &setup, &["web", "--sign-out"]);
    page.shows("paste the link here");
}

#[test]
fn an_address_for_other_machines_needs_a_choice_and_a_taken_port_changes_nothing() {
    let lab = Lab::new();
    let setup = lab.setup("a");
    let _node = setup.up().unwrap();
    let (before, _) = parts(&link(&lab, &setup));
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    for (address, code, why) in
        [("0.0.0.0:8484", 2, "plain HTTP"), (&taken.local_addr().unwrap().to_string(), 1, "in use")]
    {
        let output = setup.client(&["web", "--listen", address]).output().unwrap();
        assert!(
            output.status.code() == Some(code) && String::from_utf8_lossy(&output.stderr).contains(why),
            "{output:?}"
        );
    }
    assert_eq!(parts(&link(&lab, &setup)).0, before, "one server runs for each state directory");
}

#[test]
fn the_link_is_printed_first_and_reaches_the_browser_in_a_private_file_that_a_snap_may_read() {
    let lab = Lab::new();
    let setup = lab.setup("a");
    let _node = setup.up().unwrap();
    let (home, programs) = (lab.folder("home", &[]), lab.folder("bin", &[]));
    let opener = "#!/bin/sh\ncd \"$HOME/..\" && read -r link <printed && echo \"$link $1\" >opened\n";
    // Another test may start a program meanwhile, which would inherit this file open for writing.
    fs::write(programs.join("script"), opener).unwrap();
    assert!(
        std::process::Command::new("cp")
            .args(["script", "xdg-open"])
            .current_dir(&programs)
            .status()
            .unwrap()
            .success()
    );
    fs::set_permissions(programs.join("xdg-open"), fs::Permissions::from_mode(0o700)).unwrap();
    let mut command = setup.client(&["web"]);
    command
        .env("HOME", &home)
        .env("PATH", &programs)
        .env("DISPLAY", ":0")
        .stderr(std::process::Stdio::null());
    assert!(command.stdout(fs::File::create(lab.path("printed")).unwrap()).status().unwrap().success());

    let opened = until(LIMIT, || fs::read_to_string(lab.path("opened")).ok().filter(|it| it.ends_with('\n')));
    let (link, file) = opened.as_ref().and_then(|it| it.trim().split_once(' ')).expect("the link came first");
    let name = std::path::Path::new(file).strip_prefix(&home).unwrap();
    assert!(!name.to_str().unwrap().starts_with('.') && fs::read_to_string(file).unwrap().contains(link));
    assert_eq!(fs::metadata(file).unwrap().mode() & 0o777, 0o600);
    let (address, token) = parts(link);
    assert_eq!(
        call(TcpStream::connect(address).unwrap(), "POST /session", token.as_bytes()).unwrap().status,
        200
    );
    assert_eq!(fs::read_dir(home).unwrap().count(), 0);
}
