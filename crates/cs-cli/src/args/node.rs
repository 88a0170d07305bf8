//! Arguments of the commands for settings, the web page, the DHT and the demo.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};

use crate::complete;
use crate::input::values::path;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print one setting, or all
    Get {
        /// Name of the setting, such as `node.listen`
        #[arg(add = complete::settings())]
        key: Option<String>,
    },
    /// Change a setting; everything else in the file stays, comments too
    Set {
        /// Name of the setting, such as `node.listen`
        #[arg(add = complete::settings())]
        key: String,
        /// The new value. For a list, give several values
        #[arg(required = true, add = complete::values())]
        values: Vec<String>,
    },
    /// Remove a setting from the file, so that its default applies
    Unset {
        /// Name of the setting, such as `node.listen`
        #[arg(add = complete::settings())]
        key: String,
    },
    /// Print the path of the configuration file
    Path,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Web {
    /// Used by `web` itself: serves the page. Ends with cosync, or after half an hour without a
    /// visit
    #[arg(long, hide = true)]
    pub(crate) serve: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Demo {
    /// Keep the folders, state directories and logs after the demo
    #[arg(long)]
    pub(crate) keep: bool,
    /// Cause a fault in this step, to test that the demo notices it
    #[arg(long, value_name = "STEP", value_parser = clap::value_parser!(u8).range(1..=10))]
    pub(crate) plant: Option<u8>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DhtCommand {
    /// Find the addresses that a device has published
    Find {
        /// ID of the device, in full
        node: String,
    },
    /// Find the devices that have announced that they provide a key
    Providers {
        /// The key in the DHT: 64 hexadecimal digits
        key: String,
    },
    /// Get a published value by its hash
    Get {
        /// Hash of the value: 64 hexadecimal digits
        key: String,
    },
    /// Publish a value under its hash, as long as cosync runs here
    Put {
        /// At most 768 bytes; `-` reads them from standard input
        #[arg(required_unless_present = "file")]
        value: Option<String>,
        /// Publish the content of this file
        #[arg(long, value_name = "FILE", conflicts_with = "value", value_parser = path())]
        file: Option<PathBuf>,
    },
}
