//! `cosync web`: starts the node and the server of the page if needed, and opens the browser.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cs_daemon::http;
use cs_folder::system::create_private;
use cs_proto::api::{Problem, ProblemCode, Reply};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};

use crate::client::Client;
use crate::client::launch::options::Node;
use crate::client::launch::page::{CHOSEN, chosen, failed, file, link, resume};
use crate::client::launch::{background, problems};
use crate::commands::args::Web;
use crate::system;
use crate::system::place;
use crate::text::config::page::Address;
use crate::text::output;
use crate::text::words::{safe, short, table};
use crate::web::scope::Scope;
use crate::web::sign_ins::{SignIn, SignIns};
use crate::web::{Shared, lock, phones, server};

/// A server without a fixed address ends after this time without a visitor.
const IDLE_LIMIT: Duration = Duration::from_secs(30 * 60);

/// How often the server checks whether it should end.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a server waits for the end of the one before it, and how often it looks.
const HANDOVER_LIMIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// Some browsers do not return until they are closed. The command waits this long for a failure.
const BROWSER_LIMIT: Duration = Duration::from_secs(2);

/// The files of the server in the state directory: the lock that it holds, and its choices and socket.
const LOCK: &str = "lock";
const SERVING: &str = "serving.json";

const PLAIN_HTTP: &str = "The web interface uses plain HTTP. Anybody who can watch the network sees your \
                          files, and can take over your sign-in.";

pub(crate) async fn run(client: &Client, web: Web) -> Result<(), Problem> {
    let unusable = |error| problems::home_problem(client, &error);
    if web.serve {
        return serve(client)
            .await
            .inspect_err(|problem| _ = client.out.text(&format!("{}\n", output::problem_object(problem))));
    }
    if let Some(id) = &web.sign_out {
        return sign_out(client, id.as_deref());
    }
    if web.sign_ins {
        return list_sign_ins(client);
    }
    client.home.create().and_then(|()| create_private(&file(&client.home, ""))).map_err(unusable)?;
    let before = chosen(&client.home);
    let address = choose(&web, &before).await?;
    if address != before {
        address.write(&file(&client.home, CHOSEN)).map_err(unusable)?;
    }
    if !client.is_running().await {
        match background::start(client, &Node::default()).await {
            Ok(_) => client.out.note("cosync runs in the background; `cosync down` stops it."),
            // Another command has just started it.
            Err(problem) if problem.code == ProblemCode::NotRunning => {}
            Err(problem) => return Err(problem),
        }
    }
    let url = link(client).await?;
    explain(client, &address);
    let warning = address.is_open().then_some(PLAIN_HTTP);
    client.out.own("web", json!({ "url": url, "warning": warning }), &format!("{url}\n"))?;
    if client.out.is_live()
        && let Some(code) = phones::for_terminal(&client.home, &address)
    {
        client.out.note(&format!("A phone signs in with this code, and gets only files:\n{code}"));
    }
    if !client.out.is_json() && !web.no_browser {
        open(client, &if web.decide { url + "/decide" } else { url }).await;
    }
    Ok(())
}

fn list_sign_ins(client: &Client) -> Result<(), Problem> {
    let all = SignIns::of(&client.home).list();
    let mut rows = vec![["ID", "BROWSER", "USED"].map(str::to_owned).to_vec()];
    rows.extend(all.iter().map(|one| vec![short(&one.id).to_owned(), safe(&one.browser), one.last_use()]));
    let text = if all.is_empty() { "No browser is signed in.\n".to_owned() } else { table(&rows) };
    let object =
        |one: &SignIn| json!({ "id": one.id, "browser": one.browser, "unused_s": one.unused_for.as_secs() });
    client.out.own("sign-ins", json!({ "sign_ins": Vec::from_iter(all.iter().map(object)) }), &text)
}

fn sign_out(client: &Client, id: Option<&str>) -> Result<(), Problem> {
    let sign_ins = SignIns::of(&client.home);
    let meant =
        Vec::from_iter(sign_ins.list().into_iter().filter(|one| id.is_some_and(|id| one.id.starts_with(id))));
    let (ended, message) = match (id, &meant[..]) {
        (None, _) => (sign_ins.end_all(), "All browsers are signed out.".to_owned()),
        (_, [one]) => (sign_ins.end(&one.id), format!("Signed out: {}.", one.browser)),
        _ => {
            let what = "No single browser has this ID.";
            return Err(Problem::new(ProblemCode::NotFound, what, "`cosync web --sign-ins` lists them."));
        }
    };
    ended.map_err(|error| problems::home_problem(client, &error))?;
    client.out.reply(&Reply::Done { message })
}

/// Returns the address that the options ask for. Fails if it cannot be used, before anything changes.
async fn choose(web: &Web, before: &Address) -> Result<Address, Problem> {
    let Some(mut listen) = web.listen else {
        return Ok(if web.local { Address::default() } else { before.clone() });
    };
    if !listen.ip().is_loopback() && !web.plain_http {
        let hint = "Use `--listen PORT` with an ssh tunnel, or with a proxy that has TLS. In a network that you trust, \
                    add `--plain-http`.";
        return Err(Problem::new(
            ProblemCode::Usage,
            format!("Other machines can reach {listen}. {PLAIN_HTTP}"),
            hint,
        ));
    }
    // The server that runs may have the port.
    if before.listen.is_some_and(|own| own.port() == listen.port()) {
        bind((listen.ip(), 0).into()).await?;
    } else {
        listen = bind(listen).await?.1;
    }
    Ok(Address::new(listen, &web.host))
}

async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Problem> {
    let bound = TcpListener::bind(address).await.and_then(|it| it.local_addr().map(|own| (it, own)));
    bound.map_err(|error| {
        let what = format!("The web interface cannot listen on {address}: {}.", place::plain(&error));
        Problem::new(ProblemCode::Failed, what, "Choose another by `--listen`, or a free one by `--local`.")
    })
}

fn explain(client: &Client, address: &Address) {
    if let Some(listen) = address.listen {
        client.out.note(&format!(
            "The web interface is on {listen} whenever cosync runs. `cosync web --local` undoes that."
        ));
        if listen.ip().is_unspecified() {
            client.out.note("Other machines reach it by any IP address of this one.");
        }
    }
    if address.is_open() {
        client.out.note(&format!("warning: {PLAIN_HTTP}"));
    }
    client.out.note("This link signs a browser in. It works once, within an hour:");
}

/// Opens the page in the browser, if there is a desktop. The file that leads there is in the home
/// directory, since a browser in a snap may read neither hidden directories nor `/tmp`.
async fn open(client: &Client, url: &str) {
    let sign_ins = SignIns::of(&client.home);
    let mut dirs = etcetera::home_dir().into_iter().chain([client.home.path().to_owned()]);
    let Some(opener) = dirs.find_map(|dir| sign_ins.write_opener(&dir, url).ok()) else { return };
    if tokio::time::timeout(BROWSER_LIMIT, system::open_in_browser(&opener)).await == Ok(false) {
        let _ = fs::remove_file(opener);
    }
}

/// Prints a link. Then serves the page, unless another process does so at the chosen address.
async fn serve(client: &Client) -> Result<(), Problem> {
    let (home, begun) = (&client.home, Instant::now());
    let print_link = |address: &Address, bound| {
        let token = SignIns::of(home).new_token(Scope::Everything).map_err(failed)?;
        client.out.text(&format!("{}#{token}\n", address.url(bound)))
    };
    let held =
        create_private(&file(home, "")).and_then(|()| File::create(file(home, LOCK))).map_err(failed)?;
    while held.try_lock().is_err() {
        let serving = fs::read(file(home, SERVING)).ok().and_then(|it| serde_json::from_slice(&it).ok());
        if let Some((address, bound)) =
            serving.filter(|(address, _): &(Address, SocketAddr)| *address == chosen(home))
            && TcpStream::connect(bound).await.is_ok()
        {
            return print_link(&address, bound);
        }
        if begun.elapsed() > HANDOVER_LIMIT {
            return Err(failed(io::Error::other("its earlier server does not end")));
        }
        tokio::time::sleep(POLL).await;
    }
    let address = chosen(home);
    let (listener, bound) = bind(address.listen.unwrap_or((Ipv4Addr::LOCALHOST, 0).into())).await?;
    let shared = Arc::new(Shared::new(home.clone(), address, bound));
    if shared.address.listen.is_none() {
        // Another user may have the port of an earlier server now, and get the keys of its browsers.
        shared.sign_ins.end_all().map_err(failed)?;
    }
    fs::write(file(home, SERVING), json!([shared.address, bound]).to_string()).map_err(failed)?;
    // Paths are read as in a terminal that was just opened.
    let _ = etcetera::home_dir().map(std::env::set_current_dir);
    print_link(&shared.address, bound)?;
    let served = tokio::select! {
        served = axum::serve(listener, server::router(Arc::clone(&shared))) => served,
        () = upkeep(&shared) => Ok(()),
    };
    shared.sign_ins.remove_openers();
    let _ = fs::remove_file(file(home, SERVING));
    if let Some(next) = lock(&shared.next_address).take() {
        next.write(&file(home, CHOSEN)).map_err(failed)?;
        resume(client);
    }
    served.map_err(failed)
}

/// Forgets what is too old. Returns when the server should end.
async fn upkeep(shared: &Shared) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        shared.sign_ins.sweep();
        shared.downloads.sweep();
        shared.jobs.sweep();
        let is_idle = lock(&shared.visited_at).elapsed() > IDLE_LIMIT && !shared.jobs.is_busy();
        let has_node = shared.jobs.is_restarting() || http::is_running(&shared.home.socket()).await;
        let is_moved = chosen(&shared.home) != shared.address || lock(&shared.next_address).is_some();
        if !has_node || is_idle && shared.address.listen.is_none() || is_moved {
            return;
        }
    }
}
