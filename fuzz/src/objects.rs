//! The answers of S3 servers.

use cs_objects::Document;

use crate::Target;

pub(crate) const TARGETS: &[Target] = &[Target::new("objects_xml", xml, xml_seeds)];

/// Reads XML. If a part of it is accepted too, that must have all elements.
pub fn xml(bytes: &[u8]) -> bool {
    let [whole, part] =
        [bytes, &bytes[..bytes.len() / 2]].map(|it| Document::parse(it).map(|it| format!("{it:?}")));
    whole.inspect(|whole| assert!(part.is_none_or(|part| part == *whole))).is_some()
}

/// A list.
pub fn xml_seeds() -> Vec<Vec<u8>> {
    vec![b"<ListBucketResult><Contents><Key>a&amp;b</Key><Size>1</Size></Contents></ListBucketResult>".into()]
}
