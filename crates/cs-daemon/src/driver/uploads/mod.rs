//! Writes a new file into a folder for a client, piece by piece. The folder then finds it like any
//! file of its user.

pub(crate) mod resumable;

use cs_folder::{Kind, RESERVED, RelPath, Rename, Vfs, VfsError, VfsFile, is_reserved};
use cs_proto::api::{Problem, ProblemCode, Upload};

use crate::driver::unix_ms;

/// The pieces of a file that got no other for this long are removed, when another upload begins.
const ABANDONED_MS: i64 = 24 * 60 * 60 * 1000;

/// Adds a piece. Returns the path of the file after the last one.
pub(crate) fn write(vfs: &impl Vfs, piece: &Upload) -> Result<Option<RelPath>, Problem> {
    let (path, partial) = (piece.path.as_deref().map(parse).transpose()?, partial(piece));
    if piece.offset == 0 {
        remove_abandoned(vfs);
    } else if !vfs.stat(&partial).is_ok_and(|stat| stat.size == piece.offset) {
        let what = format!("The earlier pieces do not have {} bytes.", piece.offset);
        return Err(Problem::new(ProblemCode::Usage, what, "Begin again, at offset 0."));
    }
    let written = append(vfs, &partial, piece)
        .and_then(|()| path.iter().try_for_each(|it| place(vfs, &partial, it, piece.replaces)));
    written.map(|()| path).map_err(|error| give_up(vfs, &partial, error))
}

fn parse(path: &str) -> Result<RelPath, Problem> {
    RelPath::new(path).ok().filter(|path| !is_reserved(path)).ok_or_else(|| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{path}` is not a path inside a space."),
            "Choose another name.",
        )
    })
}

/// Returns the file that collects the pieces.
pub(crate) fn partial(piece: &Upload) -> RelPath {
    RelPath::new(format!("{RESERVED}/uploads/{:016x}", piece.upload)).expect("it is a plain path")
}

fn give_up(vfs: &impl Vfs, partial: &RelPath, error: VfsError) -> Problem {
    let _ = vfs.remove_file(partial);
    let code = if error == VfsError::Full { ProblemCode::Disk } else { ProblemCode::Folder };
    Problem::new(
        code,
        format!("The file cannot be written: {error}."),
        "Check the disk of the folder, and try again.",
    )
}

fn append(vfs: &impl Vfs, partial: &RelPath, piece: &Upload) -> Result<(), VfsError> {
    make_parents(vfs, partial)?;
    let file = vfs.open_or_create(partial)?;
    file.set_len(piece.offset)?;
    file.write_at(piece.offset, &piece.bytes)
}

/// Gives the file its name once it is durable. A file that it replaces is at `partial` afterwards.
fn place(vfs: &impl Vfs, partial: &RelPath, path: &RelPath, replaces: bool) -> Result<(), VfsError> {
    make_parents(vfs, path)?;
    vfs.must_last(partial);
    vfs.sync()?;
    match vfs.rename(partial, path, Rename::NoReplace) {
        Err(VfsError::Exists) => {
            if replaces
                && vfs.stat(path)?.kind == Kind::File
                && resumable::are_equal(vfs, partial, path) != Ok(true)
            {
                return vfs.rename(partial, path, Rename::Exchange);
            }
            vfs.remove_file(partial)
        }
        renamed => renamed,
    }
}

fn make_parents(vfs: &impl Vfs, path: &RelPath) -> Result<(), VfsError> {
    let parents: Vec<RelPath> = std::iter::successors(path.parent(), RelPath::parent).collect();
    parents.iter().rev().try_for_each(|dir| match vfs.make_dir(dir) {
        Err(VfsError::Exists) => Ok(()),
        made => made,
    })
}

fn remove_abandoned(vfs: &impl Vfs) {
    remove_older(vfs, ABANDONED_MS);
}

/// Removes the pieces that earlier runs have left. Only the uploads of people are resumed.
pub(crate) fn tidy(vfs: &impl Vfs, dir: &std::path::Path) {
    remove_older(vfs, if cs_proto::api::is_private_folder(dir) { i64::MIN } else { ABANDONED_MS });
}

fn remove_older(vfs: &impl Vfs, age_ms: i64) {
    let dir = &partial(&Upload::default()).parent().expect("it is in the directory of uploads");
    let is_old = |mtime_ns: i64| unix_ms().cast_signed() - mtime_ns / 1_000_000 > age_ms;
    for (name, _) in vfs.list(Some(dir)).into_iter().flatten().filter(|(_, stat)| is_old(stat.mtime_ns)) {
        // The next upload tries again.
        let _ = RelPath::new([dir.as_bytes(), b"/", &name].concat()).map(|path| vfs.remove_file(&path));
    }
}

#[cfg(test)]
mod tests {
    use cs_folder::MemVfs;
    use cs_proto::build;

    use super::*;

    fn piece(upload: u64, offset: u64, bytes: &str, path: Option<&str>) -> Upload {
        build!(Upload { upload, offset, bytes: bytes.into(), path: path.map(str::to_owned) })
    }

    #[test]
    fn a_file_gets_its_name_only_whole_and_replaces_another_only_on_request() {
        let (vfs, path) = (MemVfs::new(), RelPath::new("a/b").unwrap());
        let size = || vfs.stat(&path).ok().map(|stat| stat.size);
        assert_eq!((write(&vfs, &piece(1, 0, "one", None)), size()), (Ok(None), None));
        for wrong in
            [piece(1, 4, "!", Some("a/b")), piece(2, 3, "!", None), piece(1, 3, "", Some(".cosync/x"))]
        {
            assert_eq!(write(&vfs, &wrong).unwrap_err().code, ProblemCode::Usage);
        }
        assert_eq!((write(&vfs, &piece(1, 3, "!", Some("a/b"))), size()), (Ok(Some(path.clone())), Some(4)));
        write(&vfs, &piece(3, 0, "another", Some("a/b"))).unwrap();
        assert_eq!(size(), Some(4));
        write(&vfs, &build!(Upload { replaces: true, ..piece(4, 0, "another", Some("a/b")) })).unwrap();
        assert_eq!(size(), Some(7));
    }

    #[test]
    fn only_old_pieces_are_removed() {
        let vfs = MemVfs::new();
        for (upload, at) in [(1, 0), (2, unix_ms()), (3, unix_ms())] {
            vfs.set_clock(at);
            write(&vfs, &piece(upload, 0, "one", None)).unwrap();
        }
        assert_eq!([1, 2].map(|upload| write(&vfs, &piece(upload, 3, "!", None)).is_ok()), [false, true]);
    }
}
