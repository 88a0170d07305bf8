//! Reads a list page by page, in the form of Amazon or of Google.

use std::collections::{BTreeMap, BTreeSet};

use rusty_s3::Method;

use super::server::{Call, Server};
use super::xml::Document;
use crate::{Entry, Failure};

/// Begins a version that is a generation of Google, which a call names by another parameter.
pub(super) const GENERATION: &str = "generation:";

/// The version of an object that was stored while the bucket had no versions.
pub(super) const UNVERSIONED: &str = "null";

/// The most pages of one list, so that a server cannot keep it going for ever.
const MAX_PAGES: usize = 10_000;

/// A whole list.
#[derive(Default)]
pub(super) struct Listing {
    objects: BTreeMap<String, Object>,
    pub(super) folders: BTreeSet<String>,
}

#[derive(Default)]
struct Object {
    /// The newest first, each with its ETag.
    versions: Vec<(Entry, Option<String>)>,
    /// The versions of its delete markers.
    markers: Vec<String>,
    is_hidden: bool,
}

impl Listing {
    /// Lists the names below `root` that begin with `prefix`.
    pub(super) async fn read(
        server: &Server,
        (root, prefix): (&str, &str),
        delimiter: Option<&str>,
        versions: bool,
    ) -> Result<Self, Failure> {
        let (kind, value) = if versions { ("versions", "") } else { ("list-type", "2") };
        let first = Call::new(Method::Get, String::new()).query(kind, value);
        let first = first.query("prefix", &*format!("{root}{prefix}")).query("delimiter", delimiter);
        let (mut listing, mut call, mut last) = (Self::default(), first.clone(), Document::default());
        for _ in 0..MAX_PAGES {
            let page = read_page(server, call).await?;
            let cursors: &[_] = match (page.name.as_str(), versions) {
                ("ListBucketResult", false) => &[("continuation-token", "NextContinuationToken")],
                ("ListVersionsResult", true) => {
                    &[("key-marker", "NextKeyMarker"), ("version-id-marker", "NextVersionIdMarker")]
                }
                // The server has ignored the question for versions.
                ("ListBucketResult", true) if page.child("Contents").is_some() => {
                    return Err(Failure::Status(501));
                }
                ("ListBucketResult", true) => {
                    &[("marker", "NextMarker"), ("generation-marker", "NextGenerationMarker")]
                }
                _ => return Err(Failure::Malformed),
            };
            page.children.iter().try_for_each(|row| listing.add(root, row)).ok_or(Failure::Malformed)?;
            if page.field("IsTruncated") != Some("true") {
                return Ok(listing);
            }
            if cursors.iter().all(|(_, field)| page.field(field) == last.field(field)) {
                break;
            }
            call =
                cursors.iter().fold(first.clone(), |call, (name, field)| call.query(name, page.field(field)));
            last = page;
        }
        Err(Failure::Malformed)
    }

    /// Returns the first version of each object.
    pub(super) fn firsts(self) -> Vec<Entry> {
        self.objects.values().filter_map(Object::first).filter(|entry| !entry.name.ends_with('/')).collect()
    }

    pub(super) fn versions_of(&self, name: &str) -> impl Iterator<Item = Option<&str>> {
        self.objects.get(name).into_iter().flat_map(|it| &it.versions).map(|(it, _)| it.version.as_deref())
    }

    pub(super) fn markers_of(&self, name: &str) -> &[String] {
        self.objects.get(name).map_or(&[], |it| &it.markers)
    }

    pub(super) fn is_hidden(&self, name: &str) -> bool {
        self.objects.get(name).is_some_and(|it| it.is_hidden)
    }

    /// Takes an element of a page. `None` if it lacks a field.
    fn add(&mut self, root: &str, row: &Document) -> Option<()> {
        let name = |field| row.field(field)?.strip_prefix(root);
        let text = |field| row.field(field).map(str::to_owned);
        match row.name.as_str() {
            "Contents" | "Version" => {
                let mut entry = Entry::new(name("Key")?.to_owned(), row.field("Size")?.parse().ok()?);
                let restoring = row.child("RestoreStatus").and_then(|it| it.field("IsRestoreInProgress"));
                entry.is_archived = is_archive(row) && restoring != Some("false");
                let object = self.objects.entry(entry.name.clone()).or_default();
                if let Some(generation) = row.field("Generation").filter(|_| row.name == "Version") {
                    // Google lists the oldest first, and has no delete markers.
                    entry.version = Some(format!("{GENERATION}{generation}"));
                    object.is_hidden = row.field("IsLatest") == Some("false");
                    object.versions.insert(0, (entry, text("ETag")));
                } else {
                    entry.version = text("VersionId");
                    object.versions.push((entry, text("ETag")));
                }
            }
            "DeleteMarker" => {
                let object = self.objects.entry(name("Key")?.to_owned()).or_default();
                object.markers.extend(text("VersionId"));
                object.is_hidden |= row.field("IsLatest") == Some("true");
            }
            "CommonPrefixes" => _ = self.folders.insert(name("Prefix")?.trim_end_matches('/').to_owned()),
            _ => {}
        }
        Some(())
    }
}

impl Object {
    /// Returns the first version. If that is archived, a later one with equal bytes takes its place.
    fn first(&self) -> Option<Entry> {
        let (first, etag) = self.versions.last()?;
        let readable =
            self.versions.iter().rfind(|(it, its)| !it.is_archived && etag.is_some() && its == etag);
        let mut entry = Entry { is_hidden: self.is_hidden, ..readable.map_or(first, |(it, _)| it).clone() };
        // Amazon asks for a further right if a call names a version, even this one.
        entry.version.take_if(|it| it == UNVERSIONED && self.versions.len() == 1 && !self.is_hidden);
        Some(entry)
    }
}

async fn read_page(server: &Server, call: Call) -> Result<Document, Failure> {
    let page = Document::parse(server.call(call.clone()).await?.body()).ok_or(Failure::Malformed)?;
    if !page.children.iter().any(is_archive) {
        return Ok(page);
    }
    // A restored object keeps its class. Only this header shows it, and other servers may refuse it.
    match server.call(call.header("x-amz-optional-object-attributes", "RestoreStatus")).await {
        Err(failure) if super::is_refusal(failure) => Ok(page),
        other => Document::parse(other?.body()).ok_or(Failure::Malformed),
    }
}

/// Whether an element names a storage class whose objects must be restored before a read.
pub(super) fn is_archive(element: &Document) -> bool {
    matches!(element.field("StorageClass"), Some("GLACIER" | "DEEP_ARCHIVE"))
}
