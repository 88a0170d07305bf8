//! CRDT-22: a removal removes all that it covers, shown or not, on every replica.

use cs_crdt::{Document, EditError, Expand, Path};

use crate::concurrent_edits::{json, pair, swap};

/// An edit in an element that was removed at the same time is not shown, and a later removal covers
/// it. If that removal is refused, the edit must still be there.
#[test]
fn a_refused_removal_keeps_content_that_is_not_shown() {
    let (mut a, mut b) = pair(r#"{"list":[{}]}"#);
    let count = Path::from("list").index(0).key("count");
    let x = a.edit(1, |tx| tx.increment(count, 1)).unwrap();
    let y = b.edit(1, |tx| tx.remove("list")).unwrap();
    swap(&mut a, x, &mut b, y);
    assert_eq!(b.to_json(), json("{}"));
    let before = b.save();
    let refused = b.edit(2, |tx| {
        tx.set(Path::root(), 0)?;
        tx.push("list", 1)
    });
    assert_eq!(refused, Err(EditError::WrongKind));
    assert_eq!(b.save(), before);
    assert_eq!(a.save(), before);
}

/// One replica removes a paragraph while another formats it. A third has seen only the formatting,
/// and removes the whole list. The order of the two removals must not matter.
#[test]
fn marks_of_a_removed_text_go_with_the_list_that_it_was_in() {
    let (mut a, mut b) = pair(r#"{"page":[{"n":1},{"n":2}]}"#);
    let paragraph = Path::from("page").index(0).key("text");
    let x = a.edit(1, |tx| tx.splice(paragraph.clone(), 0..0, "words")).unwrap();
    swap(&mut a, x, &mut b, None);
    let mut c = Document::load(&b.save(), [3; 32]).unwrap();
    let marked = b.edit(2, |tx| tx.mark(paragraph, 0..5, "bold", true, Expand::None)).unwrap().unwrap();
    c.apply(&marked).unwrap();
    let paragraph_removed = a.edit(3, |tx| tx.remove(Path::from("page").index(0))).unwrap().unwrap();
    let page_removed = c.edit(3, |tx| tx.remove("page")).unwrap().unwrap();
    a.apply(&marked).unwrap();
    a.apply(&page_removed).unwrap();
    c.apply(&paragraph_removed).unwrap();
    assert_eq!(a.to_json(), json("{}"));
    assert_eq!(a.save(), c.save());
}
