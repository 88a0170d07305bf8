#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

// The layers, lowest first. A layer imports only from lower ones (`cargo xtask layers`).
mod base;

mod replica;

mod files;

mod documents;

mod backup;

mod network;

mod history;

mod space;

mod node;

pub use base::archive::name_program;
pub use base::config::Config;
pub use base::connectivity::Network;
pub use base::context::Entropy;
pub use base::event::{Event, Severity};
pub use base::ports::{CommandId, Effect, Input, InternetStep, Moved, Output, SessionId, StoreRequest};
pub use base::work::{Work, Worked};
pub use cs_folder::{FolderCommand, FolderEvent};
pub use cs_merge::json::rounded;
pub use documents::projection::text::rewrite_json;
#[doc(hidden)]
pub use files::coverage::unreached_decisions;
#[doc(hidden)]
pub use network::dht::longest_answer;
pub use node::commands::check_ticket;
pub use node::introductions::InternetNews;
pub use node::machine::{NodeCore, PeerFault};
pub use node::overview::Overview;
pub use space::guests::overlaps;
