//! What the owner of a bucket that works should know about it.

use std::fmt;

/// A finding of [`Request::Prepare`](crate::Request::Prepare). It prints as whole sentences, with a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Caution {
    /// A rule deletes objects by their age.
    Expires,
    /// A rule moves objects to where they cannot be read.
    Archives,
    /// The credentials have a session token.
    Temporary,
    /// The bucket locks each new object for this many days.
    Locks(u32),
    /// A deletion only hides an object.
    KeepsVersions,
    /// A deletion is refused.
    KeepsObjects,
    /// The provider may keep deleted objects where no call of S3 shows them.
    SoftDeletes,
}

impl fmt::Display for Caution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Expires => "A lifecycle rule expires objects there, which destroys a backup. Remove the rule.",
            Self::Archives => "A lifecycle rule archives objects there, so that they cannot be read. Remove the rule.",
            Self::Temporary => {
                "The credentials have a session token, which expires, usually within hours. Use a permanent key."
            }
            Self::Locks(days) => {
                let unit = if *days == 1 { "day" } else { "days" };
                return write!(f, "The bucket locks each object for {days} {unit}. Nothing can be removed earlier.");
            }
            Self::KeepsVersions => {
                "Deleted objects stay there as old versions, which take space and can be recovered. Unless the \
                 bucket locks them, give the key s3:ListBucketVersions and s3:DeleteObjectVersion."
            }
            Self::KeepsObjects => {
                "The bucket locks objects, or the key may not delete. While that lasts, nothing is removed there."
            }
            Self::SoftDeletes => {
                "Google can restore deleted objects, by default for 7 days. To prevent that, turn off soft delete."
            }
        })
    }
}
