#![doc = include_str!("../README.md")]

mod client;
mod commands;
#[cfg(all(feature = "mount", target_os = "linux"))]
mod mount;
mod program;
mod system;
mod text;
mod web;

pub use program::run;
pub use text::input::credentials::credentials_in;
pub use text::input::moment::moment_twice;
pub use web::actions::form_words;
pub use web::address::page_allows;
pub use web::route::link_twice;
