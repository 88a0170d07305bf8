//! The text that people type and read. Nothing here asks a node.
//!
//! `input` and `config` read values and settings. `words` and `show` make the texts of values and of
//! replies. `output` and `live` print them, or give them to the page through `dialogue`.

pub(crate) mod config;
pub(crate) mod dialogue;
pub(crate) mod input;
pub(crate) mod live;
pub(crate) mod output;
pub(crate) mod show;
pub(crate) mod words;
