//! Reads the answers of S3.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;

/// An element of XML, with its text or its children.
#[derive(Debug, Default)]
pub struct Document {
    pub(super) name: String,
    text: String,
    pub(super) children: Vec<Self>,
}

impl Document {
    /// Dropping a much deeper tree would overflow the stack.
    const MAX_DEPTH: usize = 16;

    /// Returns the root element. `None` unless it is complete, so a list that was cut is not a short list.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let source = std::str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}');
        let (mut reader, mut open) = (Reader::from_str(source), Vec::<(Self, usize)>::new());
        loop {
            let before = reader.buffer_position() as usize;
            match reader.read_event().ok()? {
                Event::Start(_) if open.len() == Self::MAX_DEPTH => return None,
                Event::Start(tag) => {
                    let name = tag.local_name().as_ref().to_owned();
                    open.push((Self { name, ..Self::default() }, reader.buffer_position() as usize));
                }
                Event::End(_) => {
                    let (mut element, start) = open.pop()?;
                    if element.children.is_empty() {
                        element.text = unescape(source.get(start..before)?).ok()?.into_owned();
                    }
                    let Some((parent, _)) = open.last_mut() else { return Some(element) };
                    parent.children.push(element);
                }
                Event::Eof => return None,
                _ => {}
            }
        }
    }

    /// Returns the text of the first child with this name, unless it is empty.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        Some(self.child(name)?.text.as_str()).filter(|text| !text.is_empty())
    }

    pub(super) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }
}
