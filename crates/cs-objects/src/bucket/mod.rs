//! Objects in a bucket. It uses no conditional write, which B2 and Garage lack.

mod http;
mod server;
pub(crate) mod xml;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use rusty_s3::Method;

use crate::{Entry, Failure, Pace, Place, Reply, Request};
use server::{Call, DEFAULT_REGION, Server, header};
use xml::Document;

/// In the other mode, `GOVERNANCE`, a stolen key with all rights could lift the lock.
const LOCK_MODE: &str = "COMPLIANCE";

/// For how long the object is locked with which locks are tried.
const PROBE_LOCK: Duration = Duration::from_secs(10 * 60);

/// A lock counts as long enough if it ends this much too early. Two writers never ask for the same second.
const LOCK_TOLERANCE: Duration = Duration::from_secs(15 * 60);

/// The most pages of one list, so that a server cannot keep it going for ever.
const MAX_PAGES: usize = 10_000;

const NAMESPACE: &str = r#"xmlns="http://s3.amazonaws.com/doc/2006-03-01/""#;

#[derive(Debug)]
pub(crate) struct Bucket {
    server: Server,
    /// Empty, or with a `/` at its end.
    prefix: String,
    /// Whether the server has said that it cannot list versions, as R2 and Garage do.
    lacks_versions: AtomicBool,
}

/// A whole list. The versions of one name are in the server's order, the newest first.
#[derive(Default)]
struct Listing {
    objects: Vec<Entry>,
    /// Delete markers. `is_hidden` is set in one that is the newest version of its name.
    markers: Vec<Entry>,
    folders: BTreeSet<String>,
}

impl Bucket {
    pub(crate) fn new(place: &Place) -> Result<Self, Failure> {
        let (bucket, prefix) = place.bucket().ok_or(Failure::Address)?;
        let is_odd = |part: &str| matches!(part, "" | "." | "..") || part.contains(char::is_control);
        if prefix.len() > 512 || prefix.split_terminator('/').any(is_odd) {
            return Err(Failure::Address);
        }
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Self { server: Server::new(place, bucket)?, prefix, lacks_versions: false.into() })
    }

    pub(crate) async fn run(&self, request: Request, pace: &Pace) -> Result<Reply, Failure> {
        match request {
            Request::Prepare { folder, tries_lock } => self.prepare(&folder, tries_lock).await?,
            Request::Put { name, bytes, lock } => _ = self.put(&name, bytes, lock, pace).await?,
            Request::Delete { name } => self.delete(&name).await?,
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
        Call::new(method, format!("{}{name}", self.prefix)).query("versionId", version)
    }

    async fn prepare(&self, folder: &str, tries_lock: bool) -> Result<(), Failure> {
        let (name, pace) = (format!("{folder}/probe"), Pace::default());
        // This also learns the time of the server, before a wrong clock could lock anything for years.
        match self.list(&name, None, false).await {
            Err(Failure::NoBucket) => self.create(tries_lock).await.map_err(|_| Failure::NoBucket)?,
            other => _ = other?,
        }
        self.put(&name, b"probe".to_vec(), None, &pace).await?;
        if self.get(&name, None, 1..4, &pace).await? != b"rob" {
            return Err(Failure::Malformed);
        }
        // The bucket may lock all objects by a rule of its own.
        self.delete(&name)
            .await
            .or_else(|failure| if failure == Failure::Locked { Ok(()) } else { Err(failure) })?;
        if !tries_lock {
            return Ok(());
        }
        self.try_lock(&name)
            .await
            .map_err(|failure| if is_refusal(failure) { Failure::NoLock } else { failure })
    }

    async fn create(&self, has_locks: bool) -> Result<(), Failure> {
        let (call, region) = (Call::new(Method::Put, String::new()), self.server.region());
        let mut call = call.header("x-amz-bucket-object-lock-enabled", has_locks.then_some("true"));
        if region != DEFAULT_REGION {
            let place = format!("<LocationConstraint>{region}</LocationConstraint>");
            call.body =
                format!("<CreateBucketConfiguration {NAMESPACE}>{place}</CreateBucketConfiguration>").into();
        }
        self.server.call(call).await.map(drop)
    }

    /// Does what a thief would do to a locked object, and then what a recovery would.
    async fn try_lock(&self, name: &str) -> Result<(), Failure> {
        let version = self.put(name, b"probe".to_vec(), Some(PROBE_LOCK), &Pace::default()).await?;
        match self.delete(name).await {
            Ok(()) | Err(Failure::Locked) => {}
            Err(other) => return Err(other),
        }
        let left = self.list(name, None, true).await?.objects;
        if version.is_none() || left.iter().all(|entry| entry.version != version) {
            return Err(Failure::NoLock);
        }
        self.get(name, version.as_deref(), 0..1, &Pace::default()).await?;
        self.lock(name, version.as_deref(), PROBE_LOCK + 2 * LOCK_TOLERANCE).await
    }

    /// Stores an object, and returns its version.
    async fn put(
        &self,
        name: &str,
        bytes: Vec<u8>,
        lock: Option<Duration>,
        pace: &Pace,
    ) -> Result<Option<String>, Failure> {
        let mut call = self
            .call(Method::Put, name, None)
            .header("x-amz-object-lock-mode", lock.map(|_| LOCK_MODE))
            .header(
                "x-amz-object-lock-retain-until-date",
                lock.map(|it| format!("{:.0}", self.after(it))).as_deref(),
            );
        (call.body, call.pace) = (bytes.into(), pace.clone());
        let answer = self.server.call(call).await?;
        // The sign-in page of a network also answers with 200.
        header(&answer, "etag").ok_or(Failure::Malformed)?;
        Ok(header(&answer, "x-amz-version-id").map(str::to_owned))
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
        let bytes = format!("bytes={}-{}", range.start, range.end - 1);
        let mut call = self.call(Method::Get, name, version).header("range", &*bytes);
        (call.expected, call.pace) = (range.end - range.start, pace.clone());
        match self.server.call(call).await {
            Ok(answer) if answer.body().len() as u64 > range.end - range.start => Err(Failure::Malformed),
            Ok(answer) if answer.status() == 206 || range.start == 0 && header(&answer, "etag").is_some() => {
                Ok(answer.into_body())
            }
            Ok(_) => Err(Failure::Malformed),
            Err(Failure::Status(416)) => Ok(Vec::new()),
            Err(failure) => Err(failure),
        }
    }

    /// Removes each version by its ID. A plain deletion frees nothing in a bucket with versions, as at B2.
    async fn delete(&self, name: &str) -> Result<(), Failure> {
        let remove = async |version: Option<String>| match self
            .server
            .call(self.call(Method::Delete, name, version.as_deref()))
            .await
        {
            Ok(_) | Err(Failure::NotFound) => Ok(()),
            Err(failure) => Err(failure),
        };
        if self.lacks_versions.load(Ordering::Relaxed) {
            return remove(None).await;
        }
        let Listing { mut objects, markers, .. } = self.list(name, None, true).await?;
        let is_hidden = markers.iter().any(|marker| marker.name == name && marker.is_hidden);
        objects.extend(markers);
        objects.retain(|entry| entry.name == name);
        for entry in objects {
            match remove(entry.version).await {
                Err(failure) if is_refusal(failure) && is_hidden => return Err(Failure::Locked),
                Err(failure) if is_refusal(failure) => return remove(None).await.and(Err(Failure::Locked)),
                other => other?,
            }
        }
        Ok(())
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
        if versions && !self.lacks_versions.load(Ordering::Relaxed) {
            match self.list_pages(prefix, delimiter, true).await {
                Err(Failure::Status(501)) => self.lacks_versions.store(true, Ordering::Relaxed),
                Err(failure) if is_refusal(failure) => {}
                other => return other,
            }
        }
        self.list_pages(prefix, delimiter, false).await
    }

    async fn list_pages(
        &self,
        prefix: &str,
        delimiter: Option<&str>,
        versions: bool,
    ) -> Result<Listing, Failure> {
        let (kind, value, cursors): (_, _, &[_]) = match versions {
            true => (
                "versions",
                "",
                &[("key-marker", "NextKeyMarker"), ("version-id-marker", "NextVersionIdMarker")],
            ),
            false => ("list-type", "2", &[("continuation-token", "NextContinuationToken")]),
        };
        let (prefix, mut listing, mut last) =
            (format!("{}{prefix}", self.prefix), Listing::default(), Document::default());
        for _ in 0..MAX_PAGES {
            let call = Call::new(Method::Get, String::new()).query(kind, value);
            let call = call.query("prefix", &*prefix).query("delimiter", delimiter);
            let call = cursors.iter().fold(call, |call, (name, field)| call.query(name, last.field(field)));
            let page = Document::parse(self.server.call(call).await?.body()).ok_or(Failure::Malformed)?;
            match (page.name.as_str(), versions) {
                ("ListVersionsResult", true) | ("ListBucketResult", false) => {}
                ("ListBucketResult", true) => return Err(Failure::Status(501)),
                _ => return Err(Failure::Malformed),
            }
            page.children
                .iter()
                .try_for_each(|row| listing.add(&self.prefix, row))
                .ok_or(Failure::Malformed)?;
            if page.field("IsTruncated") != Some("true") {
                return Ok(listing);
            }
            if cursors.iter().all(|(_, field)| page.field(field) == last.field(field)) {
                break;
            }
            last = page;
        }
        Err(Failure::Malformed)
    }
}

impl Listing {
    /// Takes an element of a page. `None` if it lacks a field.
    fn add(&mut self, prefix: &str, row: &Document) -> Option<()> {
        let name = |field| row.field(field)?.strip_prefix(prefix);
        let entry = |size, is_hidden| {
            let version = row.field("VersionId").map(str::to_owned);
            Some(Entry { name: name("Key")?.to_owned(), size, version, is_hidden })
        };
        match row.name.as_str() {
            "Contents" | "Version" => self.objects.push(entry(row.field("Size")?.parse().ok()?, false)?),
            "DeleteMarker" => self.markers.push(entry(0, row.field("IsLatest") == Some("true"))?),
            "CommonPrefixes" => _ = self.folders.insert(name("Prefix")?.trim_end_matches('/').to_owned()),
            _ => {}
        }
        Some(())
    }

    /// Returns the first version of each object.
    fn firsts(self) -> Vec<Entry> {
        let mut firsts = BTreeMap::new();
        self.objects.into_iter().for_each(|entry| _ = firsts.insert(entry.name.clone(), entry));
        for marker in self.markers {
            firsts.entry(marker.name).and_modify(|entry| entry.is_hidden |= marker.is_hidden);
        }
        firsts.into_values().filter(|entry| !entry.name.ends_with('/')).collect()
    }
}

/// Whether the server has understood a call, and will not do it. Servers differ in the status for that.
fn is_refusal(failure: Failure) -> bool {
    matches!(failure, Failure::Denied | Failure::Status(400 | 405 | 409 | 501))
}
