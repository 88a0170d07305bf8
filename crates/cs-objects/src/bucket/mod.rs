//! Objects in a bucket. It uses no conditional write, which B2 and Garage lack.

mod listing;
mod prepare;
mod server;
pub(crate) mod xml;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::body::Bytes;
use jiff::Timestamp;
use rusty_s3::Method;

use crate::{Failure, Pace, Place, Reply, Request, Resolver};
use listing::{GENERATION, Listing, UNVERSIONED};
use server::{Answer, Call, Server, header};
use xml::Document;

/// In the other mode, `GOVERNANCE`, a stolen key with all rights could lift the lock.
const LOCK_MODE: &str = "COMPLIANCE";

/// A lock counts as long enough if it ends this much too early. Two writers never ask for the same second.
const LOCK_TOLERANCE: Duration = Duration::from_secs(15 * 60);

const NAMESPACE: &str = r#"xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#;

#[derive(Debug)]
pub(crate) struct Bucket {
    server: Server,
    /// Empty, or with a `/` at its end.
    prefix: String,
    /// Whether the server has said that it cannot list versions, as R2 and Garage do.
    lacks_versions: AtomicBool,
}

/// What a deletion has achieved.
enum Removal {
    Gone,
    /// A version may be left behind a delete marker.
    Hidden,
    Refused,
}

impl Bucket {
    pub(crate) fn new(place: &Place, resolver: Resolver) -> Result<Self, Failure> {
        let (bucket, prefix) = place.bucket().ok_or(Failure::Address)?;
        let is_odd = |part: &str| matches!(part, "" | "." | "..") || part.contains(char::is_control);
        if prefix.len() > 512 || prefix.split_terminator('/').any(is_odd) {
            return Err(Failure::Address);
        }
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Self { server: Server::new(place, bucket, resolver)?, prefix, lacks_versions: false.into() })
    }

    pub(crate) async fn run(&self, request: Request, pace: &Pace) -> Result<Reply, Failure> {
        match request {
            Request::Prepare { folder, tries_lock } => {
                let cautions = prepare::run(self, &folder, tries_lock).await?;
                if !cautions.is_empty() {
                    return Ok(Reply::Cautions(cautions));
                }
            }
            Request::Put { name, bytes, lock } => _ = self.put(&name, bytes, lock, pace).await?,
            Request::Delete { name } => match self.delete(&name).await? {
                Removal::Gone => {}
                Removal::Hidden | Removal::Refused => return Err(Failure::Locked),
            },
            Request::Lock { name, version, lock } => self.lock(&name, version.as_deref(), lock).await?,
            Request::Get { name, version, range } => {
                return self.get(&name, version.as_deref(), range, pace).await.map(Reply::Bytes);
            }
            Request::Folders => {
                return Ok(Reply::Folders(
                    self.list("", Some("/"), true).await?.folders.into_iter().collect(),
                ));
            }
            Request::List { prefix, versions } => {
                return Ok(Reply::List {
                    entries: self.list(&prefix, None, versions).await?.firsts(),
                    free: None,
                });
            }
        }
        Ok(Reply::Done)
    }

    fn call(&self, method: Method, name: &str, version: Option<&str>) -> Call {
        let call = Call::new(method, format!("{}{name}", self.prefix));
        match version.and_then(|version| version.strip_prefix(GENERATION)) {
            Some(generation) => call.query("generation", generation),
            None => call.query("versionId", version),
        }
    }

    async fn put(
        &self,
        name: &str,
        bytes: Vec<u8>,
        lock: Option<Duration>,
        pace: &Pace,
    ) -> Result<Answer, Failure> {
        let mut call = self
            .call(Method::Put, name, None)
            .header("x-amz-object-lock-mode", lock.map(|_| LOCK_MODE))
            .header(
                "x-amz-object-lock-retain-until-date",
                lock.map(|it| format!("{:.0}", self.after(it))).as_deref(),
            );
        let bytes = Bytes::from(bytes);
        (call.body, call.pace) = (bytes.clone(), pace.clone());
        let answer = match self.server.call(call).await {
            // A lock without versions, as at R2, also refuses a repetition.
            Err(Failure::Locked) if lock.is_none() => {
                let present = self.read(name, None, &(0..bytes.len() as u64 + 1), pace).await?;
                Some(present).filter(|it| *it.body() == bytes).ok_or(Failure::Locked)?
            }
            other => other?,
        };
        // The sign-in page of a network also answers with 200.
        header(&answer, "etag").ok_or(Failure::Malformed)?;
        Ok(answer)
    }

    async fn get(
        &self,
        name: &str,
        version: Option<&str>,
        range: Range<u64>,
        pace: &Pace,
    ) -> Result<Vec<u8>, Failure> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let mut result = self.read(name, version, &range, pace).await;
        if version.is_some() && matches!(result, Err(Failure::Denied)) {
            // A key that may not name versions can still read the newest one.
            result = match self.read(name, None, &range, pace).await {
                Ok(newest) if header(&newest, "x-amz-version-id").or(Some(UNVERSIONED)) == version => {
                    Ok(newest)
                }
                Ok(_) | Err(Failure::NotFound) => Err(Failure::Denied),
                Err(failure) => Err(failure),
            };
        }
        match result {
            Ok(answer) if answer.body().len() as u64 > range.end - range.start => Err(Failure::Malformed),
            Ok(answer) if answer.status() == 206 || range.start == 0 && header(&answer, "etag").is_some() => {
                Ok(answer.into_body())
            }
            Ok(_) => Err(Failure::Malformed),
            Err(Failure::Status(416) | Failure::Answered(416, _)) => Ok(Vec::new()),
            Err(failure) => Err(failure),
        }
    }

    async fn read(
        &self,
        name: &str,
        version: Option<&str>,
        range: &Range<u64>,
        pace: &Pace,
    ) -> Result<Answer, Failure> {
        let bytes = format!("bytes={}-{}", range.start, range.end - 1);
        let mut call = self.call(Method::Get, name, version).header("range", &*bytes);
        (call.expected, call.pace) = (range.end - range.start, pace.clone());
        self.server.call(call).await
    }

    /// Removes each version by its ID. A plain deletion frees nothing in a bucket with versions, as at B2.
    async fn delete(&self, name: &str) -> Result<Removal, Failure> {
        let Some(listing) = self.list_versions(name, None).await? else {
            return self.delete_newest(name).await;
        };
        for version in Vec::from_iter(listing.versions_of(name)) {
            match self.delete_version(name, version).await? {
                true => {}
                false if listing.is_hidden(name) => return Ok(Removal::Hidden),
                false => {
                    let is_unversioned = listing.versions_of(name).eq([Some(UNVERSIONED)]);
                    return Ok(match self.delete_newest(name).await? {
                        Removal::Gone if !is_unversioned => Removal::Hidden,
                        other => other,
                    });
                }
            }
        }
        for marker in listing.markers_of(name) {
            self.delete_version(name, Some(marker)).await?;
        }
        Ok(Removal::Gone)
    }

    /// Returns whether the version is gone.
    async fn delete_version(&self, name: &str, version: Option<&str>) -> Result<bool, Failure> {
        match self.server.call(self.call(Method::Delete, name, version)).await {
            Ok(_) | Err(Failure::NotFound) => Ok(true),
            Err(failure) if is_refusal(failure) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    async fn delete_newest(&self, name: &str) -> Result<Removal, Failure> {
        match self.server.call(self.call(Method::Delete, name, None)).await {
            Ok(answer) if header(&answer, "x-amz-delete-marker") == Some("true") => Ok(Removal::Hidden),
            Ok(_) | Err(Failure::NotFound) => Ok(Removal::Gone),
            Err(Failure::Denied | Failure::Locked) => Ok(Removal::Refused),
            Err(failure) => Err(failure),
        }
    }

    async fn lock(&self, name: &str, version: Option<&str>, length: Duration) -> Result<(), Failure> {
        let retention = |method| self.call(method, name, version).query("retention", "");
        let until = format!("<RetainUntilDate>{:.0}</RetainUntilDate>", self.after(length));
        let mut call = retention(Method::Put);
        call.body = format!("<Retention {NAMESPACE}><Mode>{LOCK_MODE}</Mode>{until}</Retention>").into();
        match self.server.call(call).await {
            // A lock cannot be shortened, so the object may have a longer one.
            Err(failure) if is_refusal(failure) => {
                let present = Document::parse(self.server.call(retention(Method::Get)).await?.body());
                let until = present.and_then(|it| it.field("RetainUntilDate")?.parse().ok());
                if until >= Some(self.after(length.saturating_sub(LOCK_TOLERANCE))) {
                    Ok(())
                } else {
                    Err(failure)
                }
            }
            other => other.map(drop),
        }
    }

    fn after(&self, length: Duration) -> Timestamp {
        self.server.now().checked_add(length).unwrap_or(Timestamp::MAX)
    }

    /// Lists with versions if that is wanted, and if the server and the key allow it.
    async fn list(&self, prefix: &str, delimiter: Option<&str>, versions: bool) -> Result<Listing, Failure> {
        if versions && let Some(listing) = self.list_versions(prefix, delimiter).await? {
            return Ok(listing);
        }
        Listing::read(&self.server, (&self.prefix, prefix), delimiter, false).await
    }

    /// Returns `None` if the server or the key does not allow it.
    async fn list_versions(&self, prefix: &str, delimiter: Option<&str>) -> Result<Option<Listing>, Failure> {
        if !self.lacks_versions.load(Ordering::Relaxed) {
            match Listing::read(&self.server, (&self.prefix, prefix), delimiter, true).await {
                Err(Failure::Status(501) | Failure::Answered(501, _)) => {
                    self.lacks_versions.store(true, Ordering::Relaxed)
                }
                Err(failure) if is_refusal(failure) => {}
                other => return other.map(Some),
            }
        }
        Ok(None)
    }
}

/// Whether the server has understood a call, and will not do it. Servers differ in the status for that.
fn is_refusal(failure: Failure) -> bool {
    match failure {
        Failure::Status(status) | Failure::Answered(status, _) => {
            matches!(status, 400 | 403 | 405 | 409 | 501) && !failure.is_transient()
        }
        other => matches!(other, Failure::Denied | Failure::Locked),
    }
}
