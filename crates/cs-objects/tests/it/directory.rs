use std::fs::{self, File};
use std::time::SystemTime;

use cs_objects::{Client, Failure, Place, Reply, Request};
use tempfile::TempDir;

use crate::{names, put, run};

async fn prepared() -> (TempDir, Client) {
    let dir = TempDir::new().unwrap();
    let client = Client::new(&Place::new(dir.path().to_str().unwrap())).unwrap();
    run(&client, Request::Prepare { folder: "top".into(), tries_lock: false }).await.unwrap();
    (dir, client)
}

fn get(name: &str) -> Request {
    Request::Get { name: name.into(), version: None, range: 3..99 }
}

#[tokio::test]
async fn objects_are_listed_read_and_removed() {
    let (_dir, client) = prepared().await;
    for name in ["top/b/c/one", "top/b/two", "top/a"] {
        run(&client, put(name)).await.unwrap();
    }
    assert_eq!(names(&client, "top/b/").await.unwrap(), ["top/b/c/one", "top/b/two"]);
    assert_eq!(names(&client, "top/b/t").await.unwrap(), ["top/b/two"]);
    assert_eq!(run(&client, get("top/a")).await, Ok(Reply::Bytes(b"lo".to_vec())));
    run(&client, Request::Delete { name: "top/a".into() }).await.unwrap();
    assert_eq!(run(&client, get("top/a")).await, Err(Failure::NotFound));
}

#[tokio::test]
async fn an_empty_mount_point_is_absent_and_stays_empty() {
    let (dir, client) = prepared().await;
    fs::remove_dir_all(dir.path().join("top")).unwrap();
    for request in [put("top/a/b"), get("top/a"), Request::Delete { name: "top/a".into() }] {
        assert_eq!(run(&client, request).await, Err(Failure::Absent));
    }
    assert_eq!(names(&client, "top/").await, Err(Failure::Absent));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_cut_write_is_no_object_and_is_removed_later() {
    let (dir, client) = prepared().await;
    let remains = dir.path().join("top/_unfinished/a");
    File::create(&remains).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(names(&client, "top/").await, Ok(Vec::new()));
    run(&client, put("top/b")).await.unwrap();
    assert!(!remains.exists());
}

#[tokio::test]
async fn names_that_leave_the_place_or_do_not_fit_exfat_are_refused() {
    let (_dir, client) = prepared().await;
    for name in ["top/../a", "top//a", "top/A", "top/a:b", "top/a."] {
        assert_eq!(run(&client, put(name)).await, Err(Failure::Address), "{name}");
    }
}
