//! Arguments of the commands for settings, the service, events, the web page, the DHT and the demo.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};

use crate::commands::args::complete;
use crate::text::config::page;
use crate::text::input::values::path;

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
    /// Serve the web interface on this port or address whenever cosync runs, such as 8484. Browsers then stay
    /// signed in [default: a free port of this machine, until nobody looks for half an hour]
    #[arg(long, value_name = "[IP:]PORT", value_parser = page::listen)]
    pub(crate) listen: Option<SocketAddr>,
    /// Also answer under this name, as behind a reverse proxy: nas.example.org; may be repeated
    #[arg(long, value_name = "NAME|URL", requires = "listen", value_parser = page::host)]
    pub(crate) host: Vec<String>,
    /// Allow an address that other machines can reach, although nothing encrypts the connection
    #[arg(long, requires = "listen")]
    pub(crate) plain_http: bool,
    /// Forget `--listen` and `--host`
    #[arg(long, conflicts_with = "listen")]
    pub(crate) local: bool,
    /// Only print the link
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// List the browsers that are signed in
    #[arg(long, conflicts_with_all = ["listen", "local", "sign_out"])]
    pub(crate) sign_ins: bool,
    /// Sign out the browser with this ID, or else all
    #[arg(long, value_name = "ID", conflicts_with_all = ["listen", "local"])]
    pub(crate) sign_out: Option<Option<String>>,
    /// Used by notifications: opens the page Decide
    #[arg(long, hide = true)]
    pub(crate) decide: bool,
    /// Used by `web` itself: prints a link, and serves the page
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

/// Arguments of `cosync watch`.
#[derive(Debug, ClapArgs)]
pub(crate) struct Watch {
    /// Run this program when something needs a decision, with the event as JSON on its standard
    /// input
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) notify: Option<OsString>,
}

/// The subcommands of `cosync service`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Start cosync now and whenever the machine starts, with the settings that it has. On Windows
    /// and macOS, it starts when you log in
    Install {
        /// Install a unit of the system, as for a server; needs Linux and root. cosync runs as the
        /// owner of the state directory, and may use port 443
        #[arg(long)]
        system: bool,
        /// Run only while you are logged in, as an encrypted home directory requires
        #[arg(long, conflicts_with = "system")]
        at_login: bool,
    },
    /// Stop cosync, and do not start it any more
    #[command(alias = "uninstall")]
    Remove {
        /// Remove a unit of the system; needs root
        #[arg(long)]
        system: bool,
    },
}
