//! What people type on the command line, and in the browser.

use crate::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target::new("cli_credentials", credentials, credentials_seeds),
    Target::new("cli_moment", moment, moment_seeds),
    Target::new("cli_page_address", page_address, page_address_seeds),
    Target::new("cli_page_form", page_form, page_form_seeds),
    Target::new("cli_page_origin", page_origin, page_origin_seeds),
];

/// Reads a past time. The exact text for it must read as the same time.
pub fn moment(bytes: &[u8]) -> bool {
    let read = cs_cli::moment_twice(&String::from_utf8_lossy(bytes));
    read.inspect(|[first, second]| assert_eq!(first, second)).is_some()
}

/// One time in each form.
pub fn moment_seeds() -> Vec<Vec<u8>> {
    ["3 days ago", "yesterday 18:00", "2026-12-20 8:00:07", "2026-12-24T15:31:00.123Z"].map(Vec::from).into()
}

/// Reads the address of a page. A link to it must lead to the same page.
pub fn page_address(bytes: &[u8]) -> bool {
    let [first, second] = cs_cli::link_twice(&String::from_utf8_lossy(bytes));
    assert_eq!(first, second);
    true
}

/// Addresses with a path, a query, and escapes.
pub fn page_address_seeds() -> Vec<Vec<u8>> {
    ["/", "/files/abc/photos/50%20%25?search=%C3%A4&at=3", "/device/%zz?=&x"].map(Vec::from).into()
}

/// Reads the form of a button. The page that shows it again must run the same command.
pub fn page_form(bytes: &[u8]) -> bool {
    let read = cs_cli::form_words(&String::from_utf8_lossy(bytes));
    read.inspect(|[first, second]| assert_eq!(first, second)).is_some()
}

/// A command line with a flag, an option and an argument, and a request of the API.
pub fn page_form_seeds() -> Vec<Vec<u8>> {
    let limit = r#"{"request":"command","words":"limit","flag":"up","--space":"id","1":"2MB/s"}"#;
    [limit, r#"{"request":"pause","space":"id"}"#].map(Vec::from).into()
}

/// Checks the headers `Host` and `Origin`, with a line break between them. An origin must never
/// admit a request whose host is refused.
pub fn page_origin(bytes: &[u8]) -> bool {
    let mut headers = bytes.splitn(2, |byte| *byte == b'\n');
    let allowed = cs_cli::page_allows(headers.next().unwrap_or_default(), headers.next());
    let Some([with_origin, without]) = allowed else { return false };
    assert!(without || !with_origin, "the origin admits a host that is refused");
    with_origin
}

/// Requests of the page itself.
pub fn page_origin_seeds() -> Vec<Vec<u8>> {
    ["localhost:9\nhttp://localhost:9", "127.0.0.1:9"].map(Vec::from).into()
}

/// Reads a file with the keys of a bucket. Neither may be empty.
pub fn credentials(bytes: &[u8]) -> bool {
    cs_cli::credentials_in(bytes, "default")
        .inspect(|it| assert!(!it.key.is_empty() && !it.secret.is_empty()))
        .is_ok()
}

/// A profile.
pub fn credentials_seeds() -> Vec<Vec<u8>> {
    vec![b"[default]\naws_access_key_id = a\nexport AWS_SECRET_ACCESS_KEY='b'".into()]
}
