//! Layer 7: which versions exist, who has their content, and when they may go.
//!
//! | Module | What it does |
//! |---|---|
//! | `entries` | lists the changes of a space, for `cosync log` |
//! | `restore`, `rewind` | find an old version, or what a path held at an earlier time |
//! | `former` | finds the name that a path had at that time |
//! | `copies` | decides which copies of a file count, for all commands that rely on one |
//! | `selective_sync`, `absent` | free content that others have, and list what the folder lacks |
//! | `purging` | removes a path with its history from all devices and keepers |
//! | `retention` | decides which old versions are kept |
//! | `pruning` | removes the entries of old versions after their retention time |

pub(crate) mod absent;
pub(crate) mod copies;
pub(crate) mod entries;
pub(crate) mod former;
pub(crate) mod pruning;
pub(crate) mod purging;
pub(crate) mod restore;
pub(crate) mod retention;
pub(crate) mod returning;
pub(crate) mod rewind;
pub(crate) mod selective_sync;
pub(crate) mod whole;
