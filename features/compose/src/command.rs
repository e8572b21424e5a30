//! `command` and `entrypoint`.

use crate::Error;
use crate::node::Node;
use crate::variables::escape;

pub(crate) fn entrypoint(service: &Node) -> Result<Option<Vec<String>>, Error> {
    // One empty word makes Docker clear the image's entrypoint. No words would keep it.
    Ok(words(service, "entrypoint")?.map(|words| if words.is_empty() { vec![String::new()] } else { words }))
}

pub(crate) fn words(service: &Node, key: &str) -> Result<Option<Vec<String>>, Error> {
    let Some(node) = service.get(key).filter(|node| !node.is_null) else { return Ok(None) };
    let Some(line) = node.as_text() else {
        return Ok(Some(node.items().iter().filter_map(Node::as_text).map(escape).collect()));
    };
    let words = split(line, node).ok_or_else(|| node.invalid("a quote is not closed, or a backslash ends the text"))?;
    Ok(Some(words.iter().map(|word| escape(word)).collect()))
}

/// Splits a line at white space, with the quotes and backslashes of a POSIX shell.
fn split(line: &str, node: &Node) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None | Some('"'), '\\') => match chars.next()? {
                '\n' => {}
                next if quote.is_none() || "\"\\$`".contains(next) => word.get_or_insert_default().push(next),
                next => word.get_or_insert_default().extend([c, next]),
            },
            (None, _) if c.is_ascii_whitespace() => words.extend(word.take()),
            _ => {
                if quote.is_none() && ";&|<>".contains(c) {
                    node.differs("No shell runs this, so `;`, `&`, `|`, `<` and `>` are plain text. Use `sh -c`.");
                }
                word.get_or_insert_default().push(c);
            }
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
