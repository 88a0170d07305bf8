//! Downloads and previews of versions (NODE-112).
//!
//! A browser cannot add the key to a download or a picture. So the page first asks for a link,
//! which works once. The content flows from the node as the browser takes it.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use cs_client::other_version;
use cs_proto::api::{self, Call, PastEntry, PastQuery, Problem, ProblemCode, VersionQuery};
use cs_proto::build;
use hyper::body::Frame;
use maud::{Html, html};
use tokio::sync::mpsc;

use crate::commands::past;
use crate::text::words::size;
use crate::web::form::Form;
use crate::web::route::encoded;
use crate::web::sign_ins::{SignIns, Visitor};
use crate::web::widgets::{last_name, plain};
use crate::web::{Shared, lock, secret};

/// How long a link waits for its browser, and how many links wait. Each holds some chunks.
const LINK_LIMIT: Duration = Duration::from_secs(60);
const LINKS: usize = 32;

/// The most bytes of a text, and of a picture, that a preview shows.
const TEXT_BYTES: usize = 64 << 10;
const PICTURE_BYTES: u64 = 64 << 20;

/// The endings of pictures, with their types. In an `img` element, no script of an SVG runs.
const PICTURES: [(&str, &str); 8] = [
    ("avif", "image/avif"),
    ("bmp", "image/bmp"),
    ("gif", "image/gif"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("png", "image/png"),
    ("svg", "image/svg+xml"),
    ("webp", "image/webp"),
];

/// Even in a tab of its own, a user's file runs no script, loads nothing, and has no origin.
const POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// The links that wait for their browser.
#[derive(Default)]
pub(super) struct Downloads(Mutex<BTreeMap<String, Link>>);

struct Link {
    made_at: Instant,
    /// The sign-in that has asked for it. The link ends with that.
    sign_in: String,
    kind: &'static str,
    name: String,
    content: Content,
}

impl Downloads {
    /// Returns the address of a new link, relative to the page.
    fn add(&self, by: &Visitor, kind: &'static str, name: &str, content: Content) -> String {
        let (mut links, id) = (lock(&self.0), secret());
        if let Some(oldest) = links.values().map(|it| it.made_at).min().filter(|_| links.len() >= LINKS) {
            links.retain(|_, it| it.made_at > oldest);
        }
        links.insert(
            id.clone(),
            Link { made_at: Instant::now(), sign_in: by.id.clone(), kind, name: name.to_owned(), content },
        );
        format!("file/{id}")
    }

    pub(super) fn take(&self, id: &str, sign_ins: &SignIns) -> Option<Response> {
        let Link { kind, name, content, .. } =
            lock(&self.0).remove(id).filter(|it| sign_ins.has(&it.sign_in))?;
        // With the length or with chunks, a browser notices a download that breaks off.
        let length = content.size.map(|size| [(header::CONTENT_LENGTH, size)]);
        let headers = [
            (header::CONTENT_TYPE, kind.to_owned()),
            (header::CONTENT_DISPOSITION, format!("attachment; filename*=UTF-8''{}", encoded(&name))),
            (header::CONTENT_SECURITY_POLICY, POLICY.to_owned()),
        ];
        Some((headers, length, axum::body::Body::new(content)).into_response())
    }

    pub(super) fn sweep(&self) {
        lock(&self.0).retain(|_, link| link.made_at.elapsed() < LINK_LIMIT);
    }
}

/// Returns a link that the script follows at once.
pub(super) async fn download(node: &Arc<Shared>, by: &Visitor, form: &Form) -> Result<Html, Problem> {
    let (content, name) = (Content::open(node, form).await?, last_name(form.text("path")));
    Ok(save(node, by, &name, content))
}

pub(super) fn save(node: &Shared, by: &Visitor, name: &str, content: Content) -> Html {
    let size = content.size.map(|bytes| format!(", {}", size(bytes))).unwrap_or_default();
    let link = node.downloads.add(by, "application/octet-stream", name, content);
    html! { "Downloading " (name) (size) "." a hidden data-save href=(link) download=(name) {} }
}

/// Returns the type of a picture by its name.
pub(super) fn picture_type(name: &str) -> Option<&'static str> {
    let (_, ending) = name.rsplit_once('.')?;
    PICTURES.iter().find(|(own, _)| own.eq_ignore_ascii_case(ending)).map(|(_, kind)| *kind)
}

/// Shows a picture, or the beginning of a text.
pub(super) async fn preview(node: &Arc<Shared>, by: &Visitor, form: &Form) -> Result<Html, Problem> {
    let (mut content, name) = (Content::open(node, form).await?, last_name(form.text("path")));
    let length = content.size.unwrap_or_default();
    if let Some(kind) = picture_type(&name).filter(|_| (1..=PICTURE_BYTES).contains(&length)) {
        return Ok(
            html! { img src=(node.downloads.add(by, kind, &name, content)) alt=(format!("Preview of {name}")); },
        );
    }
    let mut bytes = content.first.take().unwrap_or_default().to_vec();
    while bytes.len() < TEXT_BYTES
        && let Some(piece) = content.rest.recv().await
    {
        bytes.extend(piece?);
    }
    let is_cut = length > TEXT_BYTES as u64;
    bytes.truncate(TEXT_BYTES);
    // The cut may be inside a character.
    let ends = (0..if is_cut { 4 } else { 1 }).map(|less| bytes.len().saturating_sub(less));
    let text =
        ends.filter_map(|end| cs_folder::text::decode(&bytes[..end]).ok()).find(|it| !it.contains('\0'));
    Ok(html! {
        @match text {
            Some(text) if text.is_empty() => p.faint { "This file is empty." },
            Some(text) => {
                pre tabindex="0" { (text.lines().map(|line| plain(line) + "\n").collect::<String>()) }
                @if is_cut { p.faint { "This is the beginning of " (size(length)) "." } }
            },
            None => p.faint { "There is no preview for this file." },
        }
    })
}

/// The bytes of a version, as they come from the node. Reading ends when this is dropped.
pub(super) struct Content {
    size: Option<u64>,
    first: Option<Bytes>,
    rest: mpsc::Receiver<Result<Bytes, Problem>>,
}

impl Content {
    /// Takes bytes whose number is not known yet.
    pub(super) fn flowing(rest: mpsc::Receiver<Result<Bytes, Problem>>) -> Self {
        Self { size: None, first: None, rest }
    }

    /// Waits for the first bytes, so that the page can report content that no device has.
    async fn open(node: &Arc<Shared>, form: &Form) -> Result<Self, Problem> {
        let entry = find(node, form).await?;
        let space = node.line().space_named(Some(form.text("space").to_owned()));
        let (node, size, (sender, mut rest)) = (Arc::clone(node), entry.layout.size, mpsc::channel(1));
        tokio::spawn(async move {
            let pass_on = |bytes: &[u8]| {
                node.note_visit();
                let sent =
                    tokio::task::block_in_place(|| sender.blocking_send(Ok(Bytes::copy_from_slice(bytes))));
                sent.map_err(|_| Problem::new(ProblemCode::Failed, "The browser has stopped reading.", ""))
            };
            if let Err(problem) = past::read(&space, &entry, pass_on).await {
                let _ = sender.send(Err(problem)).await;
            }
        });
        let first = rest.recv().await.transpose()?;
        // A document comes in one piece, and has no layout.
        Ok(Self { size: Some(size.max(first.as_ref().map_or(0, |it| it.len() as u64))), first, rest })
    }
}

impl hyper::body::Body for Content {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let next = match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => self.rest.poll_recv(cx),
        };
        next.map_ok(Frame::data).map_err(|problem| io::Error::other(problem.message))
    }
}

/// Returns the version that a form names: by its ID, by a time, or the present one.
async fn find(node: &Shared, form: &Form) -> Result<PastEntry, Problem> {
    let (space, path) = (Some(form.text("space").to_owned()), form.text("path").to_owned());
    let call = match (form.value("at").as_u64(), form.value("version").as_str()) {
        (Some(at_unix_ms), None) => {
            Call::Past(build!(PastQuery { space, path: Some(path.clone()), at_unix_ms }))
        }
        (_, version) => Call::Version(build!(VersionQuery {
            space,
            path: path.clone(),
            version: version.map(str::to_owned)
        })),
    };
    let is_file = |it: &PastEntry| it.path == path && matches!(it.kind.as_deref(), Some("file" | "document"));
    match node.call(call).await? {
        api::Response::Stored(entry) => Ok(*entry),
        api::Response::Past(page) => page.entries.into_iter().find(is_file).ok_or_else(|| {
            Problem::new(
                ProblemCode::NotFound,
                "This was not a file at that time.",
                "Choose one of its versions.",
            )
        }),
        _ => Err(other_version()),
    }
}
