//! Pages of a directory, searches, and the content of single versions.

use std::time::Duration;

use cs_proto::api::{Access, BrowseQuery, BrowseView, Call, ListQuery, Request, Response, VersionQuery};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{path, put, world_of};
use serde_json::json;

fn rest(world: &mut World) {
    world.run_for(Duration::from_secs(90)).unwrap();
}

/// Returns the paths of all pages, each of which has two entries at most.
fn listed(world: &mut World, dir: &str, view: BrowseView, search: &str) -> Vec<String> {
    let mut query = build!(BrowseQuery { path: dir.into(), view, search: search.into(), limit: 2 });
    let mut paths = Vec::new();
    loop {
        let Ok(Ok(Response::Browse(page))) = world.call(1, Call::Browse(query.clone())) else {
            panic!("no page")
        };
        assert!(page.entries.len() <= 2);
        paths.extend(
            page.entries.into_iter().map(|it| it.path + if it.kind == "directory" { "/" } else { "" }),
        );
        match page.next {
            Some(next) => query.after = Some(next),
            None => return paths,
        }
    }
}

#[test]
fn pages_list_each_entry_once_in_every_view() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    for name in ["a/b/deep", "a/Cafe\u{301} menu", "a-b", "gone/file", "z"] {
        put(&mut world, 0, name, b"text");
    }
    world.ask_now(0, Request::Put { space: None, path: "notes/menu".into(), value: json!({ "n": 1 }) });
    rest(&mut world);
    let before = BrowseView::At(world.unix_ms(0));
    rest(&mut world);
    world.edit(0, "/d", &["gone"], |vfs| vfs.remove_all(&path("gone")));
    put(&mut world, 0, "new", b"later");
    rest(&mut world);
    world.ask_now(1, Request::Deletions { space: None, accept: true });

    assert_eq!(listed(&mut world, "", BrowseView::Present, ""), ["a/", "a-b", "new", "notes/", "z"]);
    assert_eq!(listed(&mut world, "a", BrowseView::Present, ""), ["a/Cafe\u{301} menu", "a/b/", "a/first"]);
    assert_eq!(listed(&mut world, "", before, ""), ["a/", "a-b", "gone/", "notes/", "z"]);
    assert_eq!(listed(&mut world, "", BrowseView::Deleted, ""), ["gone/", "gone/file"]);
    assert_eq!(listed(&mut world, "", BrowseView::Present, "MENU"), ["a/Cafe\u{301} menu", "notes/menu"]);
    assert_eq!(listed(&mut world, "a", BrowseView::Present, "menu caf\u{e9}"), ["a/Cafe\u{301} menu"]);
}

#[test]
fn a_search_that_finds_little_is_spread_over_pages() {
    let (mut world, _) = world_of(2, &[]);
    let values = (0..1000).map(|n| (format!("{n:04}"), json!({}))).collect();
    world.ask(0, Request::PutEach { space: None, path: "many".into(), values }).unwrap().unwrap();
    let query = build!(BrowseQuery { view: BrowseView::Deleted });
    let Ok(Ok(Response::Browse(page))) = world.call(0, Call::Browse(query)) else { panic!("no page") };
    assert!(page.entries.is_empty() && page.next.is_some(), "{page:?}");
}

#[test]
fn an_earlier_version_has_its_own_chunks_and_its_transfer_is_counted() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    let traffic = |world: &mut World, node| match world.call(node, Call::Traffic) {
        Ok(Ok(Response::Traffic { devices })) => (devices[0].received, devices[0].sent),
        other => panic!("{other:?}"),
    };
    let size = |world: &mut World, version| match world
        .call(1, Call::Version(build!(VersionQuery { path: "a/first".into(), version })))
    {
        Ok(Ok(Response::Stored(entry))) => (entry.layout.size, entry.layout.version),
        other => panic!("{other:?}"),
    };
    assert_eq!([traffic(&mut world, 0), traffic(&mut world, 1)], [(0, 0); 2]);
    let (_, first) = size(&mut world, None);
    let mut long = vec![0; 200_000];
    blake3::Hasher::new().finalize_xof().fill(&mut long);
    put(&mut world, 0, "a/first", &long);
    rest(&mut world);
    assert_eq!([size(&mut world, Some(first)).0, size(&mut world, None).0], [5, 200_000]);
    let ((back, sent), (received, _)) = (traffic(&mut world, 0), traffic(&mut world, 1));
    assert!(sent > 200_000 && received > 200_000 && back < 100_000, "{sent} {received} {back}");
}

#[test]
fn the_pages_of_a_listing_are_sorted_by_whole_paths() {
    let (mut world, _) = world_of(2, &[]);
    let names = ["a", "a b", "a.d", "a.d-e", "a0", "b"];
    let below =
        |dirs: &[String]| Vec::from_iter(dirs.iter().flat_map(|dir| names.map(|it| format!("{dir}/{it}"))));
    let tops = names.map(str::to_owned).to_vec();
    let files = [below(&below(&tops)), (0..150).map(|number| format!("a/a/z{number}")).collect()].concat();
    files.iter().for_each(|name| put(&mut world, 0, name, b""));
    world.ask_now(0, Request::Put { space: None, path: "b.json".into(), value: json!({ "n": 1 }) });
    rest(&mut world);
    let mut all = [files, below(&tops), tops, vec!["b.json".into(), "a/first".into()]].concat();
    all.sort();
    for top in ["", "a", "a.d/a b", "b.json", "c"] {
        let (mut query, mut pages) = (build!(ListQuery { path: top.into() }), Vec::new());
        while pages.is_empty() || query.after.is_some() {
            let answer = world.call(0, Call::ListPage(query.clone()));
            let Ok(Ok(Response::ListPage(page))) = answer else { panic!("no page") };
            query.after = page.next;
            pages.push(Vec::from_iter(page.entries.into_iter().map(|it| it.path)));
        }
        let below = all.iter().filter(|path| std::path::Path::new(path).starts_with(top));
        assert_eq!(pages.concat(), Vec::from_iter(below.cloned()), "{top}");
        assert_eq!(pages.len() > 1, top.is_empty(), "{top}");
    }
}
