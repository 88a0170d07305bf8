//! Why a request has failed, and what a person can do about it.

use std::io::ErrorKind;

/// The cause of a failed request, after all attempts. A change may have been made all the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum Failure {
    #[error("the directory is missing or empty")]
    Absent,
    #[error("an object is missing")]
    NotFound,
    #[error("it is full")]
    Full,
    #[error("the disk reports an error ({0})")]
    Disk(ErrorKind),
    #[error("the address or the endpoint is not valid")]
    Address,
    #[error("the endpoint uses plain HTTP")]
    PlainHttp,
    #[error("the name of the server cannot be resolved")]
    UnknownHost,
    #[error("the server cannot be reached")]
    Unreachable,
    #[error("the certificate of the server is not trusted")]
    Certificate,
    #[error("the server does not speak TLS")]
    Tls,
    #[error("the connection broke during a transfer")]
    Cut,
    #[error("it does not answer in time")]
    TimedOut,
    #[error("the server asks for fewer requests")]
    Throttled,
    #[error("the server answers with the HTTP status {0}")]
    Status(u16),
    #[error("the server does not answer as S3 does")]
    Malformed,
    #[error("the bucket does not exist")]
    NoBucket,
    #[error("the bucket is in another region")]
    Region,
    #[error("the server refuses the time of this device")]
    Clock,
    #[error("the credentials are missing, wrong or expired")]
    Credentials,
    #[error("the server denies access with these credentials")]
    Denied,
    #[error("the server refuses to remove an object")]
    Locked,
    #[error("it does not lock objects")]
    NoLock,
}

impl Failure {
    /// Returns what a person can do, as whole sentences.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Absent => "Plug in the disk, and mount it.",
            Self::Full => "Make room there, or raise the quota.",
            Self::Disk(_) => "Check the disk, and that this user may write to it.",
            Self::Address => {
                "A bucket is written as s3://bucket/prefix, and an endpoint as https://host:port."
            }
            Self::PlainHttp => "Use https://, or allow plain HTTP in a network that you trust.",
            Self::UnknownHost | Self::Unreachable | Self::Cut | Self::TimedOut => {
                "Check the address and the connection."
            }
            Self::Certificate => {
                "Check the clock of this device, or add the authority to those of the system."
            }
            Self::Tls | Self::Malformed => "Check the endpoint and its port.",
            Self::NotFound | Self::Throttled | Self::Status(_) => "If this lasts, check the server.",
            Self::NoBucket => "Check its name and the endpoint.",
            Self::Region => "Name its region, and the endpoint of that region.",
            Self::Clock => "Set the clock.",
            Self::Credentials | Self::Denied | Self::Locked => {
                "Use a valid key that may list, read, write and delete there."
            }
            Self::NoLock => "Use a bucket that was created with object lock, and a key that may set it.",
        }
    }
}
