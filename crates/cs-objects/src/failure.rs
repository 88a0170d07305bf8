//! Why a request has failed, and what a person can do about it.

use std::fmt;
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
    #[error("the bucket does not exist (NoSuchBucket)")]
    NoBucket,
    #[error("the bucket is in another region")]
    Region,
    #[error("the server refuses the time of this device")]
    Clock,
    #[error("the credentials are missing, wrong or expired")]
    Credentials,
    #[error("the server denies access with these credentials (AccessDenied)")]
    Denied,
    #[error("the server refuses to remove an object")]
    Locked,
    #[error("it does not lock objects")]
    NoLock,
    #[error("the server answers with {1} (HTTP status {0})")]
    Answered(u16, Code),
    #[error("an object is archived (InvalidObjectState)")]
    Archived,
    #[error("the account has reached its cap on downloads or requests")]
    Capped,
    #[error("the bucket does not exist, and these credentials may not create it (AccessDenied)")]
    NotCreated,
    #[error("the endpoint names more than the server")]
    Endpoint,
    #[error("the proxy does not connect to the server")]
    Proxy,
}

impl Failure {
    /// Whether the same request may succeed soon, without any action by a person.
    pub fn is_transient(self) -> bool {
        match self {
            Self::Status(status) | Self::Answered(status, _) => {
                status >= 500 && status != 501 || self.code() == "OperationAborted"
            }
            Self::UnknownHost
            | Self::Unreachable
            | Self::Proxy
            | Self::Cut
            | Self::TimedOut
            | Self::Throttled => true,
            _ => false,
        }
    }

    /// Returns the code of [`Self::Answered`], or an empty text.
    pub(crate) fn code(&self) -> &str {
        if let Self::Answered(_, code) = self { code.as_str() } else { "" }
    }

    /// Returns what a person can do, as whole sentences.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Absent => "Plug in the disk, and mount it.",
            Self::Full => "Free space there, or raise the quota.",
            Self::Disk(_) => "Check the disk, and that this user may write to it.",
            Self::Address => {
                "A bucket is written as s3://bucket/prefix, and an endpoint as https://host:port."
            }
            Self::PlainHttp => "Use https://, or allow plain HTTP in a network that you trust.",
            Self::UnknownHost | Self::Unreachable | Self::Cut | Self::TimedOut => {
                "Check the address and the connection."
            }
            Self::Certificate => {
                "Check the clock of this device, and that the certificate names this host. Add your own \
                 certificate to those of the system, or name its file in AWS_CA_BUNDLE."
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
            Self::Answered(..) => match self.code() {
                "AccountProblem" | "AllAccessDisabled" | "NotSignedUp" => {
                    "Check your account at the provider."
                }
                _ => "If this lasts, look up that code in the documents of the provider.",
            },
            Self::Archived => "Restore the objects at the provider, and remove the rule that archives them.",
            Self::Capped => "Raise the cap at the provider, or wait until it is reset.",
            Self::NotCreated => "Check its name, or create it at the provider.",
            Self::Endpoint => "Leave the name of the bucket out of the endpoint.",
            Self::Proxy => "Check HTTPS_PROXY, or name the server in NO_PROXY.",
        }
    }
}

/// The name that a server gives to an error, such as `AccountProblem`. It is one word, and safe to print.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Code([u8; 48]);

impl Code {
    #[cfg(feature = "client")]
    pub(crate) fn new(word: &str) -> Option<Self> {
        let mut code = Self([0; _]);
        code.0.get_mut(..word.len())?.copy_from_slice(word.as_bytes());
        let is_plain = word.bytes().all(|it| it.is_ascii_alphanumeric() || b"._".contains(&it));
        (is_plain && !word.is_empty()).then_some(code)
    }

    fn as_str(&self) -> &str {
        str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
