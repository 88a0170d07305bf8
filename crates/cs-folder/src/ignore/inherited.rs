//! Takes over what another shared folder has ignored, if that lies around this one or inside it.
//!
//! Its `.cosync` outlives a `leave`, and moves with its directory. So those paths stay private in each later share.

use crate::disk::Vfs;
use crate::disk::stubs::is_gone;
use crate::disk::vfs::{read_whole, visit_below};
use crate::ignore::file::{File, MAX_BYTES, text_of};
use crate::ignore::{IgnoreRules, copy, private};
use crate::index::Index;
use crate::values::{IndexError, Kind, LOCAL_IGNORE_FILE, RESERVED, RelPath, is_reserved};

impl IgnoreRules {
    /// Takes over from the folders around this one. Their rules apply here, so only a new folder needs to know
    /// what those have named.
    pub(crate) fn inherit_from_around<F: Vfs>(
        &mut self,
        vfs: &F,
        index: &mut Index,
    ) -> Result<(), IndexError> {
        let mut next = vfs.around_with(RESERVED);
        while let Some((outer, place)) = next {
            let mut paths = private::stored_in(&outer, None);
            if !self.was_scanned {
                paths.extend(copy::left_out_in(&outer, None));
            }
            let prefix = [place.as_bytes(), b"/"].concat();
            let inside = |path: RelPath| RelPath::new(path.as_bytes().strip_prefix(&*prefix)?).ok();
            let mut unsynced = Vec::new();
            for path in paths.into_iter().filter_map(inside) {
                // The list of a former folder still has what a user has released here.
                if index.entry(&path)?.is_none_or(|it| !it.is_present() || it.versions.is_empty()) {
                    unsynced.push(path);
                }
            }
            self.inherit(vfs, index, unsynced)?;
            next = outer.around_with(RESERVED).and_then(|(further, above)| {
                Some((further, RelPath::under(Some(&above), place.as_bytes()).ok()?))
            });
        }
        Ok(())
    }

    /// Takes over from a directory that is new here, if it has been a shared folder.
    pub(crate) fn inherit_from_inner(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        dir: &RelPath,
    ) -> Result<(), IndexError> {
        let inside = |path: &[u8]| RelPath::under(Some(dir), path).ok();
        if inside(RESERVED.as_bytes()).is_none_or(|own| vfs.stat(&own).is_err()) {
            return Ok(());
        }
        let listed = [private::stored_in(vfs, Some(dir)), copy::left_out_in(vfs, Some(dir))].concat();
        let mut paths = Vec::from_iter(listed.iter().filter_map(|path| inside(path.as_bytes())));
        // The scan knows those by their inodes that were renamed since.
        for (number, mut seen) in copy::identities_in(vfs, Some(dir)) {
            let Some(path) = inside(seen.path.as_bytes()).filter(|path| is_gone(vfs, path)) else { continue };
            seen.path = path;
            index.put_ignored(number, &seen)?;
        }
        let rules =
            inside(LOCAL_IGNORE_FILE.as_bytes()).and_then(|it| read_whole(vfs, &it, MAX_BYTES as u64));
        if let Some(text) = rules.and_then(|bytes| text_of(&bytes).ok()) {
            let patterns = File::parse(&text, &self.braced).patterns;
            visit_below(vfs, dir, &mut |path, stat| {
                let rest = &path.as_bytes()[dir.as_bytes().len() + 1..];
                if !is_reserved(path) && patterns.verdict(rest, stat.kind == Kind::Dir) == Some(true) {
                    paths.push(path.clone());
                }
            });
        }
        self.inherit(vfs, index, paths)
    }

    /// Makes those paths private that this folder has neither ignored nor synced.
    fn inherit(&mut self, vfs: &impl Vfs, index: &mut Index, paths: Vec<RelPath>) -> Result<(), IndexError> {
        let mut has_any = false;
        for path in paths {
            let Ok(stat) = vfs.stat(&path) else { continue };
            let synced_as = index.path_of_inode(stat.inode)?.unwrap_or_else(|| path.clone());
            let is_synced = index.entry(&synced_as)?.is_some_and(|it| !it.pending && it.still_has(&stat));
            let is_ignored = self.ignores_at_any_depth(&path, stat.kind == Kind::Dir);
            if !is_synced && !is_ignored && !self.private.is_released(&path) {
                self.keep_private(path);
                has_any = true;
            }
        }
        // After a crash, the directory is no longer new.
        if has_any { self.private.write(vfs, index) } else { Ok(()) }
    }
}
