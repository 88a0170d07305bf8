//! Takes a file of a person. Its pieces may come again after a break, and it never replaces a file.

use cs_folder::{Kind, RelPath, Rename, Vfs, VfsError, VfsFile};
use cs_proto::api::{Problem, ProblemCode, Response, Upload, Uploaded, UserFile};
use cs_proto::build;

use super::{append, give_up, make_parents, parse, partial, remove_abandoned};

/// An upload leaves this many bytes free, so that the folder can still sync.
const SPARED: u64 = 16 << 20;

/// The most numbers that are tried for a name. Some phones call each photo `image.jpg`.
const NUMBERS: u32 = 10_000;

/// Adds a piece, if it is the next one. Returns the path of the file once it is whole, and the answer.
pub(crate) fn write(
    vfs: &impl Vfs,
    piece: &Upload,
    file: UserFile,
) -> Result<(Option<RelPath>, Response), Problem> {
    let (path, partial) = (parse(piece.path.as_deref().unwrap_or_default())?, partial(piece));
    let refuse = |code, what: &str, hint| Err(Problem::new(code, what, hint));
    let end = piece.offset.saturating_add(piece.bytes.len() as u64);
    if end > file.size {
        return refuse(ProblemCode::Usage, "The file is longer than announced.", "Upload it again.");
    }
    if !vfs.traits().allows(&path) {
        return refuse(
            ProblemCode::Usage,
            "The disk of the folder does not allow this name.",
            "Rename the file.",
        );
    }
    let modified_ns = i64::try_from(file.modified_unix_ms).unwrap_or(0).saturating_mul(1_000_000);
    if piece.offset == 0 {
        remove_abandoned(vfs);
        if !begins_with(vfs, &partial, &piece.bytes) {
            let _ = vfs.remove_file(&partial);
        }
    }
    let mut stored = vfs.stat(&partial).map_or(0, |stat| stat.size);
    if vfs.free_bytes().is_some_and(|free| free.saturating_sub(SPARED) < file.size.saturating_sub(stored)) {
        return refuse(
            ProblemCode::Disk,
            "The disk of the folder has no space for this file.",
            "Free space there.",
        );
    }
    let failed = |error| give_up(vfs, &partial, error);
    if stored == piece.offset {
        append(vfs, &partial, piece).map_err(failed)?;
        stored = end;
    }
    let placed = (stored == file.size).then(|| place(vfs, &partial, &path, modified_ns));
    Ok(answer(stored, placed.transpose().map_err(failed)?))
}

fn answer(offset: u64, placed: Option<RelPath>) -> (Option<RelPath>, Response) {
    let path = placed.as_ref().map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
    (placed, Response::Uploaded(build!(Uploaded { offset, path })))
}

/// Gives the file the first free name, unless an earlier name has the same bytes.
fn place(vfs: &impl Vfs, partial: &RelPath, path: &RelPath, modified_ns: i64) -> Result<RelPath, VfsError> {
    make_parents(vfs, path)?;
    vfs.take_defaults(partial, path.parent().as_ref())?;
    vfs.open_or_create(partial)?.set_meta(vfs.stat(partial)?.mode, modified_ns)?;
    vfs.must_last(partial);
    vfs.sync()?;
    for name in names(path) {
        match vfs.rename(partial, &name, Rename::NoReplace) {
            Err(VfsError::Exists) if are_equal(vfs, partial, &name) == Ok(true) => {
                return vfs.remove_file(partial).map(|()| name);
            }
            Err(VfsError::Exists) => {}
            renamed => return renamed.map(|()| name),
        }
    }
    Err(VfsError::Exists)
}

/// Returns `a.jpg`, `a (2).jpg`, and so on.
fn names(path: &RelPath) -> impl Iterator<Item = RelPath> {
    [path.clone()]
        .into_iter()
        .chain((2..=NUMBERS).map_while(|number| path.labelled(&number.to_string()).ok()))
}

fn begins_with(vfs: &impl Vfs, path: &RelPath, bytes: &[u8]) -> bool {
    vfs.open(path).and_then(|file| read(&file, 0, bytes.len())).is_ok_and(|first| first == bytes)
}

pub(super) fn are_equal(vfs: &impl Vfs, new: &RelPath, old: &RelPath) -> Result<bool, VfsError> {
    const BLOCK: usize = 1 << 20;
    let stat = vfs.stat(old)?;
    if stat.kind != Kind::File || stat.size != vfs.stat(new)?.size {
        return Ok(false);
    }
    let (new, old) = (vfs.open(new)?, vfs.open(old)?);
    for offset in (0..stat.size).step_by(BLOCK) {
        if read(&new, offset, BLOCK)? != read(&old, offset, BLOCK)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn read(file: &impl VfsFile, offset: u64, most: usize) -> Result<Vec<u8>, VfsError> {
    let mut bytes = vec![0; most];
    let length = file.read_at(offset, &mut bytes)?;
    bytes.truncate(length);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use cs_folder::MemVfs;

    use super::*;

    #[test]
    fn an_upload_resumes_and_neither_replaces_nor_doubles_a_file() {
        let vfs = MemVfs::new();
        vfs.set_clock(crate::driver::unix_ms());
        for (modified_unix_ms, offset, bytes, next, placed) in [
            (1000, 2, "cd", 0, None),
            (1000, 0, "xxxx", 4, None),
            // Other first bytes are another file.
            (1000, 0, "ab", 2, None),
            (1000, 2, "cd", 4, None),
            (1000, 2, "cd", 4, None),
            (1000, 0, "ab", 4, None),
            (1000, 4, "ef", 6, Some("d/a.jpg")),
            // The same size, time and beginning prove nothing.
            (1000, 0, "ab", 2, None),
            (1000, 2, "cdeX", 6, Some("d/a (2).jpg")),
            (2000, 0, "abcdef", 6, Some("d/a.jpg")),
            (2000, 0, "abcdeX", 6, Some("d/a (2).jpg")),
        ] {
            let piece = build!(Upload { offset, bytes: bytes.into(), path: Some("d/a.jpg".into()) });
            let written = write(&vfs, &piece, build!(UserFile { size: 6, modified_unix_ms }));
            assert_eq!(written, Ok(answer(next, placed.map(|it| parse(it).unwrap()))), "{offset} {bytes}");
        }
        assert!(begins_with(&vfs, &parse("d/a.jpg").unwrap(), b"abcdef"));
    }
}
