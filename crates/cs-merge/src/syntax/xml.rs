//! Checks that XML is well-formed, and finds repeated IDs. Entities are not expanded.

use std::collections::BTreeSet;

use quick_xml::{
    NsReader,
    events::{BytesStart, Event},
    name::{NamespaceResolver, ResolveResult},
};

use super::{Flaw, Flaws, is_id};

pub(super) fn flaws(text: &str) -> Option<Flaws> {
    let mut reader = NsReader::from_str(text);
    reader.config_mut().enable_all_checks(true);
    reader.config_mut().expand_empty_elements = true;
    let (mut flaws, mut ids) = (Flaws::default(), BTreeSet::new());
    let (mut depth, mut roots, mut has_type) = (0usize, 0, false);
    loop {
        let is_first = reader.buffer_position() == 0;
        match reader.read_event().ok()? {
            Event::Start(tag) => {
                roots += usize::from(depth == 0);
                depth += 1;
                element(&tag, reader.resolver(), &mut ids, &mut flaws)?;
            }
            Event::End(_) => depth = depth.checked_sub(1)?,
            Event::Text(text) if depth == 0 && !text.trim_ascii().is_empty() => return None,
            Event::CData(_) | Event::GeneralRef(_) if depth == 0 => return None,
            Event::Decl(_) if !is_first => return None,
            Event::DocType(_) if has_type || roots > 0 => return None,
            Event::DocType(_) => has_type = true,
            Event::Eof => return (depth == 0 && roots == 1).then_some(flaws),
            _ => {}
        }
    }
}

fn element(
    tag: &BytesStart<'_>,
    prefixes: &NamespaceResolver,
    ids: &mut BTreeSet<String>,
    flaws: &mut Flaws,
) -> Option<()> {
    let mut names = vec![tag.name()];
    for attribute in tag.attributes() {
        let attribute = attribute.ok().filter(|it| !it.key.0.contains('<') && !it.value.contains('<'))?;
        if is_id(attribute.key.0) && !ids.insert(format!("{}={}", attribute.key.0, attribute.value)) {
            flaws.count(Flaw::RepeatedId(attribute.value.into_owned()));
        }
        names.push(attribute.key);
    }
    for name in names {
        if let (ResolveResult::Unknown(prefix), _) = prefixes.resolve_attribute(name) {
            flaws.note(Flaw::UnknownPrefix(prefix));
        }
    }
    Some(())
}
