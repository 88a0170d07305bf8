//! Sends a directory as a zip, while the node reads its files.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use bytes::Bytes;
use cs_client::Space;
use cs_proto::api::{Obstacle, PastEntry, PastPage, PastQuery, Problem, ProblemCode};
use cs_proto::build;
use data_encoding::BASE64;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use jiff::tz::TimeZone;
use maud::Html;
use rawzip::time::UtcDateTime;
use rawzip::{CompressionMethod, ZipArchiveWriter};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::commands::past::moments::NEWEST;
use crate::text::words::{now_ms, safe};
use crate::web::Shared;
use crate::web::content::{self, Content};
use crate::web::dos_times::{Buffer, LocalTimes};
use crate::web::form::Form;
use crate::web::scope::Scope;
use crate::web::sign_ins::Visitor;
use crate::web::widgets::last_name;

/// The file that names what a zip lacks.
const LEFT_OUT: &str = "MISSING FROM THIS ZIP.txt";

type Failure = Box<dyn std::error::Error>;

/// Returns a link that the script follows at once.
pub(super) async fn download(node: &Arc<Shared>, by: &Visitor, form: &Form) -> Result<Html, Problem> {
    let space = node.space(form.text("space")).await?;
    let path = Some(form.text("path").to_owned()).filter(|path| !path.is_empty());
    let name = last_name(path.as_ref().unwrap_or(&space.name)) + ".zip";
    let query = build!(PastQuery { space: Some(space.id), path, at_unix_ms: NEWEST });
    let first = node.line().query(query.clone()).await?;
    let (sender, bytes) = mpsc::channel(1);
    let browser = Browser { node: Arc::clone(node), sender: sender.clone() };
    let line = node.line();
    let scope = by.scope;
    tokio::task::spawn_blocking(move || {
        let buffer = Buffer::default();
        let archive = Archive {
            zip: ZipArchiveWriter::new(buffer.clone()),
            out: LocalTimes::new(buffer, BufWriter::with_capacity(64 << 10, browser), TimeZone::system()),
            space: line.space_named(query.space.clone()),
            scope,
            names: BTreeSet::new(),
            left_out: String::new(),
        };
        if let Err(why) = archive.write(&line, query, first) {
            let _ = sender.blocking_send(Err(Problem::new(ProblemCode::Failed, why.to_string(), "")));
        }
    });
    Ok(content::save(node, by, &name, Content::flowing(bytes)))
}

struct Archive {
    zip: ZipArchiveWriter<Buffer>,
    out: LocalTimes<BufWriter<Browser>>,
    space: Space,
    scope: Scope,
    names: BTreeSet<String>,
    left_out: String,
}

impl Archive {
    fn write(
        mut self,
        node: &cs_client::Node,
        mut query: PastQuery,
        mut page: PastPage,
    ) -> Result<(), Failure> {
        let top = query.path.as_ref().map(|path| format!("{path}/")).unwrap_or_default();
        let scope = self.scope;
        loop {
            for entry in page.entries.iter().filter(|it| scope.has(&it.path)) {
                if let Some(name) = entry.path.strip_prefix(&top)
                    && let Some(why) = self.add(name, entry)?
                {
                    self.left_out += &format!("{}: {why}\n", safe(name));
                }
            }
            query.after = page.next;
            if query.after.is_none() {
                break;
            }
            page = wait(node.query(query.clone())).map_err(|problem| problem.message)?;
        }
        if !self.left_out.is_empty() {
            let entry = build!(PastEntry { changed_unix_ms: now_ms() });
            let text = std::mem::take(&mut self.left_out);
            self.add_file(LEFT_OUT, &entry, text.as_bytes(), None)?;
        }
        self.zip.finish()?;
        Ok(self.out.finish()?)
    }

    /// Returns the reason if an entry is left out.
    fn add(&mut self, name: &str, entry: &PastEntry) -> Result<Option<String>, Failure> {
        // On Windows, these characters would lead out of the directory.
        let name = name.replace('\\', "%5C").replace(':', "%3A");
        match (entry.kind.as_deref(), entry.obstacle) {
            (_, Some(why)) => return Ok(Some(why.to_string())),
            (Some("link"), _) => return Ok(Some("it is a link".to_owned())),
            (Some("directory"), _) => {
                self.zip.new_dir(&*format!("{name}/")).last_modified(time(entry)).create()?;
                self.out.send_header(time(entry).to_unix())?;
            }
            _ if entry.layout.chunks.is_empty() => {
                self.add_file(
                    &name,
                    entry,
                    &BASE64.decode(entry.base64.as_bytes()).map_err(|it| it.to_string())?,
                    None,
                )?;
            }
            _ => match wait(open(&self.space, entry)) {
                Ok((first, rest)) => self.add_file(&name, entry, &first, Some(rest))?,
                Err(it) if it.code == ProblemCode::Unreachable => {
                    return Ok(Some(Obstacle::Unavailable.to_string()));
                }
                Err(problem) => return Err(problem.message.into()),
            },
        }
        Ok(None)
    }

    fn add_file(
        &mut self,
        name: &str,
        entry: &PastEntry,
        first: &[u8],
        mut rest: Option<cs_client::Content>,
    ) -> Result<(), Failure> {
        let mut name = name.to_owned();
        while !self.names.insert(name.clone()) {
            name.insert(name.rfind('/').map_or(0, |slash| slash + 1), '_');
        }
        let mode = 0o100_000 | if entry.mode == 0 { 0o644 } else { entry.mode & 0o755 };
        let file = self.zip.new_file(&*name).last_modified(time(entry)).unix_permissions(mode);
        // Nothing is compressed. But readers of streams find the end of a file only in this format.
        let (mut file, config) = file.compression_method(CompressionMethod::DEFLATE).start()?;
        self.out.send_header(time(entry).to_unix())?;
        let mut writer = config.wrap(DeflateEncoder::new(&mut file, Compression::none()));
        writer.write_all(first)?;
        while let Some(content) = &mut rest
            && let Some(chunk) = wait(content.next_chunk())?
        {
            writer.write_all(&chunk)?;
            self.out.send()?;
        }
        let (encoder, descriptor) = writer.finish()?;
        encoder.finish()?;
        file.finish(descriptor)?;
        Ok(self.out.send()?)
    }
}

/// Returns the first bytes of a file, and the rest.
async fn open(space: &Space, entry: &PastEntry) -> Result<(Vec<u8>, cs_client::Content), Problem> {
    let mut content = space.content(&entry.layout).await?;
    Ok((content.next_chunk().await?.unwrap_or_default(), content))
}

fn time(entry: &PastEntry) -> UtcDateTime {
    UtcDateTime::from_unix(match entry.modified_unix_ns {
        0 => entry.changed_unix_ms.cast_signed() / 1000,
        unix_ns => unix_ns / 1_000_000_000,
    })
}

fn wait<T>(work: impl Future<Output = T>) -> T {
    Handle::current().block_on(work)
}

/// Takes bytes as fast as the browser does.
struct Browser {
    node: Arc<Shared>,
    sender: mpsc::Sender<Result<Bytes, Problem>>,
}

impl Write for Browser {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.node.note_visit();
        self.sender
            .blocking_send(Ok(Bytes::copy_from_slice(bytes)))
            .map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
