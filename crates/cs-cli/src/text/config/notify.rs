//! The settings that say where notifications go.

use std::str::FromStr;

use hyper::Uri;

use crate::text::config::{ShellCommand, Unfit};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Notify {
    pub(crate) desktop: bool,
    pub(crate) command: ShellCommand,
    pub(crate) url: Url,
}

impl Default for Notify {
    fn default() -> Self {
        Self { desktop: true, command: ShellCommand::default(), url: Url(None) }
    }
}

/// An address of HTTP or HTTPS, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Url(pub(crate) Option<Uri>);

impl FromStr for Url {
    type Err = Unfit;

    fn from_str(text: &str) -> Result<Self, Unfit> {
        let is_usable = |uri: &Uri| {
            let (host, site) = (uri.host().unwrap_or_default(), uri.authority().map_or("", |it| it.as_str()));
            let has_valid_port = uri.port().is_some() || site.ends_with(host);
            matches!(uri.scheme_str(), Some("http" | "https")) && !host.is_empty() && has_valid_port
        };
        match text.trim().parse().ok().filter(is_usable) {
            None if !text.trim().is_empty() => {
                Err(Unfit("expected an address such as https://ntfy.example.org/topic"))
            }
            uri => Ok(Self(uri)),
        }
    }
}
