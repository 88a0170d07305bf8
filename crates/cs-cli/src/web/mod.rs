//! `cosync web`: a page in the browser that shows the state of the node and runs its commands.
//!
//! One process for each state directory serves the page, and asks the node over its socket. It makes
//! all HTML. The script in `assets` only fetches that HTML and sends forms.
//!
//! | Module | Job |
//! |---|---|
//! | `command` | starts the node, the server and the browser |
//! | `address` | which `Host` and `Origin` the server accepts |
//! | `sign_ins` | the links that work once, and the keys that browsers get for them |
//! | `scope` | what the sign-in of a phone may do |
//! | `server` | the routes of HTTP |
//! | `pages` | what each page shows |
//! | `form`, `actions` | what a form asks for. Most forms are a command line |
//! | `jobs`, `results` | runs such a line as a terminal would, and shows its output |
//! | `content`, `picker` | downloads and previews; the choice of a directory |
//! | `archive`, `uploads` | a directory as a zip; files from the browser |
//! | `editing` | new directories, renames and deletions |
//! | `phones` | the link and the address by which another device signs in |

pub(crate) mod actions;
pub(crate) mod address;
mod archive;
pub(crate) mod command;
mod content;
mod dos_times;
mod editing;
mod form;
mod jobs;
mod pages;
mod phones;
mod picker;
mod results;
pub(crate) mod route;
mod scope;
mod server;
mod sign_ins;
mod uploads;
mod widgets;

use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use cs_daemon::Home;
use cs_proto::api::{Call, Problem, ProblemCode, Reply, Request, Response, Space, Status};

use crate::text::config::page::Address;
use cs_client::Node;
use sign_ins::SignIns;

/// The state of the server.
struct Shared {
    home: Home,
    address: Address,
    bound: SocketAddr,
    /// The address that a page has chosen for the next server.
    next_address: Mutex<Option<Address>>,
    sign_ins: SignIns,
    jobs: jobs::Jobs,
    downloads: content::Downloads,
    caches: pages::Caches,
    visited_at: Mutex<Instant>,
}

impl Shared {
    fn new(home: Home, address: Address, bound: SocketAddr) -> Self {
        Self {
            sign_ins: SignIns::of(&home),
            home,
            address,
            bound,
            next_address: Mutex::default(),
            jobs: jobs::Jobs::default(),
            downloads: content::Downloads::default(),
            caches: pages::Caches::default(),
            visited_at: Mutex::new(Instant::now()),
        }
    }

    fn line(&self) -> Node {
        Node::connect(&self.home)
    }

    async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        self.line().ask(request).await
    }

    async fn call(&self, call: Call) -> Result<Response, Problem> {
        self.line().call(call).await
    }

    async fn status(&self) -> Result<Status, Problem> {
        self.line().status().await
    }

    async fn space(&self, id: &str) -> Result<Space, Problem> {
        self.status().await?.spaces.into_iter().find(|space| space.id == id).ok_or_else(|| {
            Problem::new(
                ProblemCode::NotFound,
                "This device does not have this folder.",
                "Go to the overview.",
            )
        })
    }

    fn note_visit(&self) {
        *lock(&self.visited_at) = Instant::now();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns 32 random bytes as hexadecimal digits.
fn secret() -> String {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the operating system has random bytes");
    data_encoding::HEXLOWER.encode(&bytes)
}

#[cfg(test)]
mod tests;
