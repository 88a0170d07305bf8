//! What people type on the command line, and in the browser.

use crate::Target;

pub(crate) const TARGETS: &[Target] = &[
    Target::new("cli_moment", moment, moment_seeds),
    Target::new("cli_page_address", page_address, page_address_seeds),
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
