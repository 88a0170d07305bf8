//! Tries the calls that a backup makes later, and reads the rules of the bucket.

use std::collections::BTreeSet;
use std::time::Duration;

use rusty_s3::Method;

use super::listing::is_archive;
use super::server::{Call, DEFAULT_REGION, header};
use super::xml::Document;
use super::{Bucket, LOCK_TOLERANCE, NAMESPACE, Removal, is_refusal};
use crate::{Caution, Failure, Pace};

/// For how long the object is locked with which locks are tried.
const PROBE_LOCK: Duration = Duration::from_secs(10 * 60);

pub(super) async fn run(bucket: &Bucket, folder: &str, tries_lock: bool) -> Result<Vec<Caution>, Failure> {
    // The locked probe of an earlier run has another name, so that it does not look like a rule.
    let (name, pace) = (format!("{folder}/probe.unlocked"), Pace::default());
    // This also learns the time of the server, before a wrong clock could lock anything for years.
    match bucket.list(&name, None, false).await {
        Err(Failure::NoBucket) => create(bucket, tries_lock).await?,
        other => _ = other?,
    }
    let stored = bucket.put(&name, b"probe".to_vec(), None, &pace).await?;
    let version = bucket.list(&name, None, true).await?.firsts().pop().and_then(|entry| entry.version);
    for version in BTreeSet::from([None, version]) {
        if bucket.get(&name, version.as_deref(), 1..4, &pace).await? != b"rob" {
            return Err(Failure::Malformed);
        }
    }
    let mut found = BTreeSet::from_iter(match bucket.delete(&name).await? {
        Removal::Gone => None,
        Removal::Hidden => {
            Some(default_lock_days(bucket).await.map_or(Caution::KeepsVersions, Caution::Locks))
        }
        Removal::Refused => Some(Caution::KeepsObjects),
    });
    if tries_lock {
        let tried = try_lock(bucket, &format!("{folder}/probe")).await;
        tried.map_err(|failure| if is_refusal(failure) { Failure::NoLock } else { failure })?;
    }
    let ours = format!("{}{folder}/", bucket.prefix);
    let rules = setting(bucket, "lifecycle").await.unwrap_or_default().children;
    found.extend(rules.iter().filter(|it| applies(it, &ours)).flat_map(|it| &it.children).filter_map(harm));
    // A key that may not read the rules still gets this header.
    found.extend(header(&stored, "x-amz-expiration").map(|_| Caution::Expires));
    found.extend(header(&stored, "x-goog-generation").map(|_| Caution::SoftDeletes));
    found.extend(bucket.server.has_token().then_some(Caution::Temporary));
    Ok(Vec::from_iter(found))
}

async fn create(bucket: &Bucket, has_locks: bool) -> Result<(), Failure> {
    let (call, region) = (Call::new(Method::Put, String::new()), bucket.server.region());
    let mut call = call.header("x-amz-bucket-object-lock-enabled", has_locks.then_some("true"));
    if region != DEFAULT_REGION {
        let place = format!("<LocationConstraint>{region}</LocationConstraint>");
        call.body =
            format!("<CreateBucketConfiguration {NAMESPACE}>{place}</CreateBucketConfiguration>").into();
    }
    match bucket.server.call(call).await {
        Err(Failure::Denied) => Err(Failure::NotCreated),
        Err(failure) if failure.code() != "BucketAlreadyOwnedByYou" => Err(failure),
        _ => Ok(()),
    }
}

/// Does what a thief would do to a locked object, and then what a recovery would.
async fn try_lock(bucket: &Bucket, name: &str) -> Result<(), Failure> {
    let stored = bucket.put(name, b"probe".to_vec(), Some(PROBE_LOCK), &Pace::default()).await?;
    let version = header(&stored, "x-amz-version-id");
    bucket.delete(name).await?;
    let left = bucket.list(name, None, true).await?;
    if version.is_none() || left.versions_of(name).all(|left| left != version) {
        return Err(Failure::NoLock);
    }
    bucket.get(name, version, 0..1, &Pace::default()).await?;
    bucket.lock(name, version, PROBE_LOCK + 2 * LOCK_TOLERANCE).await
}

/// Reads a setting of the bucket. Many servers have none, and many keys may not read it.
async fn setting(bucket: &Bucket, name: &'static str) -> Option<Document> {
    let answer = bucket.server.call(Call::new(Method::Get, String::new()).query(name, "")).await;
    Document::parse(answer.ok()?.body())
}

async fn default_lock_days(bucket: &Bucket) -> Option<u32> {
    let setting = setting(bucket, "object-lock").await?;
    let retention = setting.child("Rule")?.child("DefaultRetention")?;
    let number = |unit| retention.field(unit)?.parse::<u32>().ok().filter(|number| *number > 0);
    number("Days").or_else(|| number("Years")?.checked_mul(365))
}

/// Whether a lifecycle rule can apply to objects with this prefix. They have no tags.
fn applies(rule: &Document, ours: &str) -> bool {
    let filter = rule.child("Filter").map_or(rule, |filter| filter.child("And").unwrap_or(filter));
    let prefix = filter.field("Prefix").or(rule.field("Prefix")).unwrap_or_default();
    rule.field("Status") == Some("Enabled")
        && filter.child("Tag").is_none_or(|tag| tag.field("Key").is_none())
        && (ours.starts_with(prefix) || prefix.starts_with(ours))
}

fn harm(action: &Document) -> Option<Caution> {
    match action.name.as_str() {
        "Expiration" => action.field("Days").or(action.field("Date")).map(|_| Caution::Expires),
        "Transition" => is_archive(action).then_some(Caution::Archives),
        _ => None,
    }
}
