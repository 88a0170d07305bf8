//! The answers that the documents of providers describe.

use cs_objects::{Caution, Client, Entry, Failure, Place, Reply, Request};

use crate::scripted::{answer, error, serve, server};
use crate::{names, put, run};

const PROBE: &str = "top/probe.unlocked";

/// Starts a bucket that has the probe in one version. A request that has all words of a rule gets its answer.
fn bucket(id: &str, rules: &[(&'static str, String)]) -> Place {
    let stored =
        if id == "null" { "etag: x".to_owned() } else { format!("etag: x\r\nx-amz-version-id: {id}") };
    let usual = [
        ("list-type", document("ListBucketResult", "")),
        ("versions", document("ListVersionsResult", &version(id, ""))),
        ("PUT /", answer(200, &stored, "")),
        ("bytes=1-3", answer(206, &stored, "rob")),
        ("bytes=0-", answer(206, &stored, "probe")),
        ("DELETE versionId", answer(204, "a: b", "")),
        ("DELETE", answer(204, &format!("x-amz-delete-marker: {}", id != "null"), "")),
        ("", denied()),
    ];
    let rules = [rules, &usual].concat();
    serve(move |head| {
        Some(rules.iter().find(|(words, _)| words.split(' ').all(|it| head.contains(it)))?.1.clone())
    })
    .0
}

fn document(name: &str, content: &str) -> String {
    answer(200, "a: b", &format!("<{name}>{content}</{name}>"))
}

fn version(id: &str, more: &str) -> String {
    format!("<Version><Key>a&amp;b/{PROBE}</Key><Size>5</Size><VersionId>{id}</VersionId>{more}</Version>")
}

fn denied() -> String {
    error(403, "AccessDenied", "")
}

async fn ask(place: &Place, request: Request) -> Result<Reply, Failure> {
    run(&Client::new(place).unwrap(), request).await
}

async fn prepare(place: &Place) -> Result<Vec<Caution>, Failure> {
    let reply = ask(place, Request::Prepare { folder: "top".into(), tries_lock: false }).await?;
    Ok(if let Reply::Cautions(found) = reply { found } else { Vec::new() })
}

async fn delete(place: &Place) -> Result<Reply, Failure> {
    ask(place, Request::Delete { name: PROBE.into() }).await
}

async fn get(place: &Place, version: Option<&str>) -> Result<Reply, Failure> {
    ask(place, Request::Get { name: PROBE.into(), version: version.map(Into::into), range: 1..4 }).await
}

async fn listed(place: &Place) -> Entry {
    match ask(place, Request::List { prefix: "top/".into(), versions: true }).await {
        Ok(Reply::List { mut entries, .. }) if entries.len() == 1 => entries.remove(0),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_deletion_that_leaves_a_version_is_not_done() {
    for right in ["version", "versions", "DELETE versionId"] {
        let place = bucket("v1", &[(right, denied())]);
        assert_eq!(delete(&place).await, Err(Failure::Locked), "{right}");
        assert_eq!(prepare(&place).await, Ok(vec![Caution::KeepsVersions]), "{right}");
    }
    assert_eq!(prepare(&bucket("v1", &[])).await, Ok(vec![]));
}

#[tokio::test]
async fn a_bucket_without_versions_needs_no_rights_for_them() {
    let place = bucket("null", &[("versionId", denied())]);
    assert_eq!(listed(&place).await.version, None);
    assert_eq!(delete(&place).await, Ok(Reply::Done));
    assert_eq!(prepare(&place).await, Ok(vec![]));
    assert_eq!(prepare(&bucket("null", &[("version", denied())])).await, Ok(vec![]));
}

#[tokio::test]
async fn a_key_that_may_not_name_versions_reads_only_the_newest() {
    for id in ["null", "v2"] {
        let place = bucket(id, &[("versionId", denied())]);
        assert_eq!(get(&place, Some(id)).await, Ok(Reply::Bytes(b"rob".into())));
        assert_eq!(get(&place, Some("v1")).await, Err(Failure::Denied));
    }
}

#[tokio::test]
async fn preparing_reads_the_version_that_a_list_names() {
    let place = bucket("v1", &[("range versionId", error(501, "", ""))]);
    assert_eq!(prepare(&place).await, Err(Failure::Status(501)));
}

#[tokio::test]
async fn a_default_retention_is_named() {
    let rule = "<Rule><DefaultRetention><Years>2</Years></DefaultRetention></Rule>";
    let rules = [("DELETE versionId", denied()), ("object-lock", document("ObjectLockConfiguration", rule))];
    assert_eq!(prepare(&bucket("v1", &rules)).await, Ok(vec![Caution::Locks(730)]));
}

#[tokio::test]
async fn a_bucket_that_refuses_deletions_can_be_used() {
    let locked = error(403, "ObjectLockedByBucketPolicy", "");
    let r2 = [("versions", error(501, "NotImplemented", "")), ("DELETE", locked.clone()), ("PUT /", locked)];
    for place in [bucket("null", &r2), bucket("v1", &[("DELETE", denied())])] {
        assert_eq!(prepare(&place).await, Ok(vec![Caution::KeepsObjects]));
        assert_eq!(delete(&place).await, Err(Failure::Locked));
    }
    assert_eq!(ask(&bucket("null", &r2), put(PROBE)).await, Err(Failure::Locked), "it has other bytes");
}

#[tokio::test]
async fn only_rules_that_harm_the_folder_are_named() {
    let expires = "<Expiration><Days>30</Days></Expiration>";
    let moves = |class| format!("<Transition><StorageClass>{class}</StorageClass></Transition>");
    for (status, filter, action, found) in [
        ("Enabled", "", expires, Some(Caution::Expires)),
        ("Enabled", "<And><Prefix>a&amp;b/top/log</Prefix></And>", expires, Some(Caution::Expires)),
        ("Enabled", "<Prefix>a</Prefix>", &moves("GLACIER"), Some(Caution::Archives)),
        ("Enabled", "", &moves("GLACIER_IR"), None),
        ("Enabled", "<Prefix>logs/</Prefix>", expires, None),
        ("Enabled", "<Tag><Key>old</Key></Tag>", expires, None),
        ("Enabled", "", &expires.replace("Days", "ExpiredObjectDeleteMarker"), None),
        ("Disabled", "", expires, None),
    ] {
        let rule = format!("<Rule><Status>{status}</Status><Filter>{filter}</Filter>{action}</Rule>");
        let place = bucket("null", &[("lifecycle", document("LifecycleConfiguration", &rule))]);
        assert_eq!(prepare(&place).await, Ok(Vec::from_iter(found)), "{rule}");
    }
}

#[tokio::test]
async fn an_expiry_date_a_token_and_soft_delete_are_named() {
    let stored = answer(200, "etag: x\r\nx-amz-expiration: soon\r\nx-goog-generation: 1", "");
    let mut place = bucket("null", &[("PUT /", stored)]);
    place.credentials.as_mut().unwrap().token = Some("token".into());
    assert_eq!(prepare(&place).await, Ok(vec![Caution::Expires, Caution::Temporary, Caution::SoftDeletes]));
}

#[tokio::test]
async fn an_object_is_archived_until_it_is_restored_or_stored_again() {
    let cold = "<ETag>x</ETag><StorageClass>GLACIER</StorageClass>";
    let list = |rows: String| document("ListVersionsResult", &rows);
    for (etag, id, is_archived) in [("forged", "v1", true), ("x", "v2", false)] {
        let rows = version("v2", &format!("<ETag>{etag}</ETag>")) + &version("v1", cold);
        let entry = listed(&bucket("v2", &[("versions", list(rows))])).await;
        assert_eq!((entry.version.as_deref(), entry.is_archived), (Some(id), is_archived));
    }
    let warm =
        format!("{cold}<RestoreStatus><IsRestoreInProgress>false</IsRestoreInProgress></RestoreStatus>");
    let rules = [("RestoreStatus", list(version("v1", &warm))), ("versions", list(version("v1", cold)))];
    assert!(!listed(&bucket("v1", &rules)).await.is_archived);
}

#[tokio::test]
async fn the_generations_of_google_are_listed_and_removed() {
    let row = |id| version(id, "<IsLatest>false</IsLatest>").replace("VersionId", "Generation");
    let next = "<IsTruncated>true</IsTruncated><NextGenerationMarker>7</NextGenerationMarker>";
    let pages = [row("7") + next, row("8")].map(|it| document("ListBucketResult", &it));
    let place = bucket("null", &[("generation-marker=7", pages[1].clone()), ("versions", pages[0].clone())]);
    let entry = listed(&place).await;
    assert!(entry.is_hidden && entry.version.unwrap().ends_with('7'));
    let (client, asked) = server([pages, [204; 2].map(|it| answer(it, "a: b", ""))].concat());
    assert_eq!(run(&client, Request::Delete { name: PROBE.into() }).await, Ok(Reply::Done));
    assert_eq!(
        asked.try_iter().filter(|it| it.starts_with("DELETE") && it.contains("generation=")).count(),
        2
    );
}

#[tokio::test]
async fn a_refused_read_shows_the_code_and_never_the_text() {
    for (code, text, shown) in [
        (
            "AccessDenied",
            "download bandwidth cap exceeded",
            "the account has reached its cap on downloads or requests",
        ),
        ("InvalidObjectState", "", "an object is archived (InvalidObjectState)"),
        (
            "AccountProblem",
            "The trial has expired",
            "the server answers with AccountProblem (HTTP status 403)",
        ),
        ("two\nlines", "", "the server answers with the HTTP status 403"),
        (&"long".repeat(13), "", "the server answers with the HTTP status 403"),
    ] {
        let failure = get(&bucket("null", &[("", error(403, code, text))]), None).await.unwrap_err();
        assert_eq!(failure.to_string(), shown);
    }
}

#[tokio::test]
async fn a_refused_creation_names_its_cause() {
    for (status, code) in [(403, "AccessDenied"), (400, "TooManyBuckets")] {
        let place =
            bucket("null", &[("PUT /", error(status, code, "")), ("", error(404, "NoSuchBucket", ""))]);
        assert!(prepare(&place).await.unwrap_err().to_string().contains(code));
    }
}

#[tokio::test]
async fn an_endpoint_with_the_bucket_is_blamed() {
    assert_eq!(names(&server(vec![error(404, "NoSuchKey", "")]).0, "top/").await, Err(Failure::Endpoint));
}

#[tokio::test]
async fn an_aborted_operation_is_tried_again() {
    let (client, _) = server(vec![error(409, "OperationAborted", ""), answer(200, "etag: x", "")]);
    assert_eq!(run(&client, put("top/a")).await, Ok(Reply::Done));
}

#[tokio::test]
async fn a_temporary_redirect_is_followed_only_within_the_provider() {
    let target = bucket("null", &[]).endpoint.unwrap();
    for (host, result) in [("127.0.0.1", Ok(Reply::Done)), ("localhost", Err(Failure::Status(307)))] {
        let moved = answer(307, &format!("location: {}/", target.replace("127.0.0.1", host)), "");
        assert_eq!(ask(&bucket("null", &[("", moved)]), put("top/a")).await, result);
    }
}

#[tokio::test]
async fn the_bucket_moves_to_the_host_if_the_server_asks() {
    let wanted = ("bucket.localhost user-agent:", answer(200, "etag: x", ""));
    let mut place = bucket("null", &[wanted, ("", error(403, "SecondLevelDomainForbidden", ""))]);
    place.endpoint = place.endpoint.map(|it| it.replace("127.0.0.1", "localhost"));
    let client = Client::with_resolver(&place, |_, port| {
        Box::pin(async move { Ok(vec![([127, 0, 0, 1], port).into()]) })
    });
    assert_eq!(run(&client.unwrap(), put("top/a")).await, Ok(Reply::Done));
}
