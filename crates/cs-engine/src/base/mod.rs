//! Layer 1: what every other layer needs. It knows no feature.
//!
//! | Module | What it has |
//! |---|---|
//! | `ports`, `config`, `connectivity`, `work` | the values that enter and leave the engine |
//! | `context` | identity, time, store and outbox |
//! | `beat` | the common moments of slow timers |
//! | `outbox` | the effects that wait to leave, and the only way to a folder |
//! | `key` | the secret key, which only signs and decrypts |
//! | `archive` | the store, and the repair of its index |
//! | `cache` | a file for the state of a space that would fill the memory |
//! | `fault`, `answer`, `text` | refusals, answers and words for people |
//! | `event`, `journal`, `changes`, `troubles` | what has happened, for `logs`, `watch` and `doctor` |
//! | `pages` | a map from paths to values that takes little memory |
//! | `watched` | a map from paths to values that notes its changes |
//! | `holders` | the choice of the device or keeper from which content is fetched |

pub(crate) mod answer;
pub(crate) mod archive;
pub(crate) mod beat;
pub(crate) mod cache;
pub(crate) mod changes;
pub(crate) mod config;
pub(crate) mod connectivity;
pub(crate) mod context;
pub(crate) mod event;
pub(crate) mod fault;
pub(crate) mod holders;
pub(crate) mod journal;
pub(crate) mod key;
pub(crate) mod outbox;
pub(crate) mod pages;
pub(crate) mod ports;
pub(crate) mod text;
pub(crate) mod troubles;
pub(crate) mod watched;
pub(crate) mod work;
