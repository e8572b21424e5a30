//! An answer as a tree. The Query APIs use neither attributes nor text between elements.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;

/// Deeper than any answer of AWS.
const DEPTH_MAX: usize = 64;

/// An element of XML.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Element {
    /// Its name, without a namespace.
    pub name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    /// The root of a document; `None` if it is incomplete or no XML.
    pub fn parse(document: &str) -> Option<Element> {
        let mut reader = Reader::from_str(document);
        let mut open = vec![Element::default()];
        reader.config_mut().expand_empty_elements = true;
        loop {
            match reader.read_event().ok()? {
                Event::Start(_) if open.len() > DEPTH_MAX => return None,
                Event::Start(tag) => {
                    open.push(Element { name: tag.local_name().into_inner().to_owned(), ..Element::default() });
                }
                Event::End(_) => {
                    let closed = open.pop()?;
                    open.last_mut()?.children.push(closed);
                }
                Event::Text(text) => open.last_mut()?.text.push_str(&text),
                Event::CData(text) => open.last_mut()?.text.push_str(&text),
                Event::GeneralRef(entity) => match entity.resolve_char_ref().ok()? {
                    Some(character) => open.last_mut()?.text.push(character),
                    None => open.last_mut()?.text.push_str(resolve_xml_entity(&entity)?),
                },
                Event::Eof => return open.pop().filter(|_| open.is_empty())?.children.pop(),
                _ => {}
            }
        }
    }

    /// The first element at a path below this one, such as `instanceState/name`.
    pub fn find(&self, path: &str) -> Option<&Element> {
        path.split('/').try_fold(self, |at, name| at.children.iter().find(|child| child.name == name))
    }

    /// The text at a path; `None` if it is missing or empty.
    pub fn text(&self, path: &str) -> Option<&str> {
        Some(self.find(path)?.text.trim()).filter(|text| !text.is_empty())
    }

    /// Its text, as an item of a list has it.
    pub fn own_text(&self) -> &str {
        self.text.trim()
    }

    /// The items of the list at a path; none if it is missing.
    pub fn items<'a>(&'a self, path: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
        self.find(path).into_iter().flat_map(|list| &list.children)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lists_and_entities() {
        let text =
            r#"<?xml version="1.0"?><R xmlns="x"><set><item><a>1 &amp; &#50;</a></item><item><a/></item></set></R>"#;
        let root = Element::parse(text).unwrap();
        assert_eq!(root.items("set").map(|item| item.text("a")).collect::<Vec<_>>(), [Some("1 & 2"), None]);
        assert_eq!(Element::parse(&text[..text.len() - 4]), None);
    }
}
