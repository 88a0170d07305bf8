//! Which version belongs in the folder, and what is a conflict (NODE-9).

use cs_folder::ChunkList;
use cs_identity::SecretKey;

use super::*;

fn path(text: &str) -> RelPath {
    RelPath::new(text).unwrap()
}

fn id(n: u8) -> OpId {
    OpId::from_bytes([n; 32])
}

fn file(size: u64) -> Content {
    Content::File { size, exec: false, mtime_ns: 0, chunks: ChunkList::Inline(Vec::new()) }
}

fn head(n: u8, clock: u64, content: Content) -> Head {
    Head { id: id(n), author: SecretKey::from_bytes([n; 32]).node_id(), clock, content }
}

#[test]
fn a_version_supersedes_what_it_names_and_nothing_else() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(1)));
    tree.add(&at, &[id(1)], head(2, 2, file(2)));
    assert_eq!(tree.node(&at).unwrap().winning(), [id(2)]);
    assert!(tree.conflicts().is_empty());
    tree.add(&at, &[id(1)], head(3, 3, file(3)));
    let node = tree.node(&at).unwrap();
    assert_eq!(node.winning(), [id(3)], "the newest lies in the folder");
    assert_eq!(node.losers().map(|h| h.id).collect::<Vec<_>>(), [id(2)], "and the other stays visible");
    tree.add(&at, &[id(2), id(3)], head(4, 4, file(2)));
    assert!(tree.conflicts().is_empty());
}

#[test]
fn an_edit_survives_a_concurrent_deletion_that_is_newer() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(1)));
    tree.add(&at, &[id(1)], head(2, 2, file(2)));
    tree.add(&at, &[id(1)], head(3, 9, Content::Deleted));
    let node = tree.node(&at).unwrap();
    assert_eq!(node.winner().unwrap().id, id(2));
    assert_eq!(node.winning(), [id(2), id(3)], "the next edit supersedes the deletion too");
    assert!(!node.in_conflict(), "there is nothing to choose");
}

#[test]
fn the_same_edit_made_twice_is_not_a_conflict() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(5)));
    tree.add(&at, &[], head(2, 2, file(5)));
    assert!(tree.conflicts().is_empty());
    assert_eq!(tree.node(&at).unwrap().winning(), [id(1), id(2)]);
}

#[test]
fn a_file_leaves_the_folder_with_a_revoked_version_but_not_with_a_forked_one() {
    let mut tree = Tree::default();
    tree.set_on_disk(&path("a"), vec![id(1)]);
    tree.pass_over(id(1), &[]);
    let is_withdrawn = |tree: &Tree| tree.is_withdrawn(tree.node(&path("a")).expect("it is on disk"));
    assert!(is_withdrawn(&tree));
    tree.note_forked(id(1));
    assert!(!is_withdrawn(&tree));
}

#[test]
fn a_forked_version_that_beat_a_deletion_stays_until_it_is_endorsed() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, Content::Deleted));
    tree.pass_over(id(2), &[]);
    tree.note_forked(id(2));
    tree.set_on_disk(&at, vec![id(1), id(2)]);
    assert!(tree.awaits_endorsement(tree.node(&at).expect("it is on disk")));
}

#[test]
fn a_forked_version_that_names_no_earlier_one_stays_until_it_is_endorsed() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(1)));
    tree.pass_over(id(2), &[]);
    tree.note_forked(id(2));
    tree.set_on_disk(&at, vec![id(2)]);
    assert!(tree.awaits_endorsement(tree.node(&at).expect("it is on disk")));
}

#[test]
fn all_paths_below_a_directory_are_skipped_in_one_step() {
    let (mut tree, longest) = (Tree::default(), "l".repeat(RelPath::MAX_COMPONENT));
    let all = ["a", "a/b", "a/b/c", "a\x01", "a-b", &longest, &format!("{longest}/x"), "m"];
    for (at, text) in (1..).zip(all) {
        tree.add(&path(text), &[], head(at, at.into(), file(1)));
    }
    for (dir, next) in [("a", "a\x01"), ("a/b", "a\x01"), ("a-b", &longest), (&longest, "m")] {
        assert_eq!(tree.beyond(&path(dir)).map(|(next, _)| next), Some(&path(next)));
    }
    assert!(tree.beyond(&path("m")).is_none());
}

#[test]
fn a_deletion_does_not_count_as_the_last_edit() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(1)));
    tree.add(&at, &[], head(2, 9 << 16, Content::Deleted));
    assert_eq!(tree.node(&at).unwrap().edited_last().unwrap().id, id(1));
}

#[test]
fn an_operation_that_does_not_count_is_transparent() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(1)));
    tree.pass_over(id(2), &[id(1)]);
    assert_eq!(tree.node(&at).unwrap().winning(), [id(1)], "it supersedes nothing itself");
    tree.add(&at, &[id(2)], head(3, 3, file(3)));
    assert_eq!(tree.node(&at).unwrap().winning(), [id(3)], "what names it supersedes what stood behind it");
}

#[test]
fn a_version_without_permissions_keeps_those_of_the_one_before() {
    let mut tree = Tree::default();
    tree.set_access(id(1), &[], Some(Access::Owner));
    tree.set_access(id(2), &[id(1)], None);
    tree.set_access(id(3), &[id(2)], Some(Access::Everybody));
    tree.set_access(id(4), &[id(3)], None);
    let access = [1, 2, 3, 4].map(|n| tree.access(&id(n)));
    assert_eq!(access, [Access::Owner, Access::Owner, Access::Everybody, Access::Everybody]);
}

#[test]
fn totals_and_sets_follow_every_change() {
    let (mut tree, at) = (Tree::default(), path("a"));
    tree.add(&at, &[], head(1, 1, file(7)));
    assert_eq!(tree.totals(), Totals { files: 1, bytes: 7 });
    assert!(tree.is_unsettled(&at));
    assert_eq!(tree.lacking(), Totals { files: 1, bytes: 7 });
    tree.set_on_disk(&at, vec![id(1)]);
    assert_eq!(tree.count_unsettled(), 0);
    assert_eq!(tree.lacking(), Totals::default());
    tree.add(&at, &[id(1)], head(2, 2, Content::Deleted));
    assert_eq!((tree.totals(), tree.lacking()), Default::default(), "a deletion lacks no content");
    assert!(tree.is_unsettled(&at), "the file is still to be removed");
    tree.set_on_disk(&at, vec![id(2)]);
    assert_eq!(tree.count_unsettled(), 0);
}
