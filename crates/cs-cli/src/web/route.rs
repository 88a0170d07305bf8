//! The addresses of pages, such as `/files/SPACE/photos/2026?search=beach`.

use std::collections::BTreeMap;
use std::fmt;

use data_encoding::HEXUPPER_PERMISSIVE;

/// The address of a page. `Display` writes it as the target of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) page: String,
    /// The ID of a space or device.
    pub(super) id: String,
    pub(super) path: String,
    query: BTreeMap<String, String>,
}

impl Route {
    pub(super) fn new(page: &str, id: &str, path: &str) -> Self {
        Self { page: page.to_owned(), id: id.to_owned(), path: path.to_owned(), query: BTreeMap::new() }
    }

    pub(super) fn read(text: &str) -> Self {
        let (place, query) = text.split_once('?').unwrap_or((text, ""));
        let mut parts = place.strip_prefix('/').unwrap_or(place).splitn(3, '/').map(decoded);
        let [page, id, path] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Self { page, id, path, query: pairs.map(|(name, value)| (decoded(name), decoded(value))).collect() }
    }

    /// Returns a value of the query. A missing one is empty.
    pub(super) fn value(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    pub(super) fn with(&self, name: &str, value: &str) -> Self {
        let mut route = self.clone();
        route.query.insert(name.to_owned(), value.to_owned());
        route.query.retain(|_, value| !value.is_empty());
        route
    }

    /// Returns the address of a path in the same space, at the same time.
    pub(super) fn to(&self, page: &str, path: &str) -> Self {
        Self::new(page, &self.id, path).with("at", self.value("at"))
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#/{}/{}/{}", segment(&self.page), segment(&self.id), encoded(&self.path))?;
        let marks = std::iter::once('?').chain(std::iter::repeat('&'));
        marks
            .zip(&self.query)
            .try_for_each(|(mark, (name, value))| write!(f, "{mark}{}={}", encoded(name), encoded(value)))
    }
}

/// Reads an address, and returns the links to it and to what that link reads as. For the fuzzer.
#[doc(hidden)]
#[must_use]
pub fn link_twice(address: &str) -> [String; 2] {
    let first = Route::read(address).to_string();
    let second = Route::read(&first[1..]).to_string();
    [first, second]
}

/// Encodes a path for an address: special characters become `%XX`.
pub(super) fn encoded(path: &str) -> String {
    let mut text = String::with_capacity(path.len());
    for byte in path.bytes() {
        match byte.is_ascii_alphanumeric() || b"/._-~".contains(&byte) {
            true => text.push(byte.into()),
            false => text += &format!("%{byte:02X}"),
        }
    }
    text
}

/// Encodes a part that a `/` ends.
fn segment(text: &str) -> String {
    encoded(text).replace('/', "%2F")
}

fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, behind)) = rest.split_first() {
        let digits = behind.first_chunk::<2>().filter(|_| byte == b'%');
        match digits.and_then(|digits| HEXUPPER_PERMISSIVE.decode(digits).ok()) {
            Some(code) => {
                bytes.extend(code);
                rest = &behind[2..];
            }
            None => {
                bytes.push(byte);
                rest = behind;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_reads_back_equal_from_a_link() {
        for text in ["a/b c", "50 %/ä", "#?&<img>=", "%41", "a+b"] {
            let route = Route::new("files", "id", text).with("search", text).with("after", "x=");
            assert_eq!(Route::read(&route.to_string()[1..]), route);
        }
        assert_eq!(decoded("%zz%+1%2f%4"), "%zz%+1/%4");
    }

    #[test]
    fn no_part_of_an_address_runs_into_another() {
        let texts = ["", "/", "/a", "a/", "%2F", "?", "&a="];
        for (page, id) in texts.into_iter().flat_map(|page| texts.map(|id| (page, id))) {
            for text in texts {
                let route = Route::new(page, id, text).with(text, "1");
                assert_eq!(Route::read(&route.to_string()[1..]), route);
            }
        }
        assert_eq!(link_twice("%2Fa"), ["#/%2Fa//"; 2]);
    }
}
