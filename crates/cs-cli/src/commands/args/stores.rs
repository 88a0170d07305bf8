//! Arguments for disks and buckets.

use std::path::PathBuf;

use clap::Args as ClapArgs;
use cs_proto::api::Credentials;

use super::complete;
use crate::text::input::values::{hold, path};

/// How a bucket is reached.
#[derive(Debug, Default, PartialEq, ClapArgs)]
pub(crate) struct Bucket {
    /// The server of a bucket, such as `https://s3.example.org` [default: `AWS_ENDPOINT_URL`, or Amazon S3]
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
    /// The region of a bucket [default: `AWS_REGION`, or what the server says]
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Read the keys of a bucket from this file, or `-` for standard input [default: `AWS_ACCESS_KEY_ID` and
    /// `AWS_SECRET_ACCESS_KEY`, a profile in `~/.aws`, or a prompt]
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) credentials: Option<PathBuf>,
    /// Allow an endpoint without TLS. Anybody who can watch the network can then damage the backup
    #[arg(long)]
    pub(crate) plain_http: bool,
    /// The keys from a form of the page.
    #[arg(skip)]
    pub(crate) entered: Option<Credentials>,
}

/// The options of `attach` for a disk or a bucket.
#[derive(Debug, Default, PartialEq, ClapArgs)]
pub(crate) struct StoreOptions {
    /// The space that the disk or bucket keeps [default: all, or those that a bucket has already]
    #[arg(short, long, value_name = "NAME", add = complete::names_of_spaces())]
    pub(crate) space: Option<String>,
    /// Lock the objects of a bucket for this time, such as 14d, so that a stolen device cannot destroy the
    /// backup. Nobody can end a lock early
    #[arg(long, value_name = "TIME", value_parser = hold)]
    pub(crate) hold: Option<u64>,
    /// Begin a further backup, although the place has a copy of one, or looks as if its disk were not mounted
    #[arg(long)]
    pub(crate) new: bool,
    /// Use a copy of a backup in the place of its original, on all devices
    #[arg(long = "move", conflicts_with = "new")]
    pub(crate) is_move: bool,
    #[command(flatten)]
    pub(crate) bucket: Bucket,
}
