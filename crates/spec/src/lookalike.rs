//! Characters that look like those that YAML and shells know, and are others: web pages, chats and word processors put them
//! there.

use super::diagnostic::{Diagnostic, Wrong, Wrongs};
use super::tree::{Node, Scalar, Value};
use super::{SourceFile, yaml};
use regrow_model::limits::SPEC_NODES_MAX;

/// The name of an invisible or a misleading character.
fn name(character: char) -> Option<&'static str> {
    Some(match character {
        '\u{a0}' | '\u{202f}' | '\u{2007}' => "a no-break space",
        '\u{3000}' | '\u{2000}'..='\u{2006}' | '\u{2008}'..='\u{200a}' => "a wide space",
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{ad}' => "an invisible character",
        '\u{feff}' => "a byte-order mark",
        '：' => "a full-width colon",
        _ => return None,
    })
}

/// A hint about the first such character in the line of an error, or in the lines beside it: a parser is often past the
/// cause when it notices. `at`: where the error is, in bytes. `is_syntax`: the text is not YAML; then lines further up
/// count too, where such a character stands instead of a space that YAML reads.
pub(super) fn help(text: &str, at: usize, is_syntax: bool) -> Option<String> {
    let at = text.floor_char_boundary(at.min(text.len()));
    let error = text[..at].matches('\n').count();
    let lines: Vec<&str> = text.trim_start_matches('\u{feff}').split('\n').take(error + 2).collect();
    let above = if is_syntax { error } else { 0 };
    let near = [Some(error), error.checked_sub(1), Some(error + 1)].into_iter().flatten();
    near.map(|number| (number, false)).chain((0..above).rev().map(|number| (number, true))).find_map(
        |(number, read)| {
            let line = lines.get(number)?;
            let is_read = |at: usize| !read || line[..at].trim().is_empty() || line[..at].ends_with([':', '-']);
            let (at, character, name) = line
                .char_indices()
                .find_map(|(at, character)| Some((at, character, name(character).filter(|_| is_read(at))?)))?;
            let ordinary = if character == '：' { "`: `" } else { "an ordinary space, or nothing," };
            let (line, column, code) = (number + 1, line[..at].chars().count() + 1, u32::from(character));
            Some(format!("line {line} has {name} (U+{code:04X}) in column {column}: type {ordinary} there"))
        },
    )
}

/// Warnings about probable mistakes in a spec without errors: curly quotes, dashes instead of hyphens and odd spaces
/// around values. They are taken as part of the text.
pub fn doubts(files: &[SourceFile]) -> Vec<Diagnostic> {
    let (mut wrong, mut budget) = (Wrongs::default(), yaml::Budget::new(SPEC_NODES_MAX));
    let mut found = Wrongs::default();
    for (index, file) in files.iter().enumerate() {
        if let Some(root) = yaml::read(index, &file.text, &mut budget, &mut wrong) {
            walk(&root, &file.text, &mut found);
        }
    }
    found.list.into_iter().map(|wrong| super::load::diagnostic(files, wrong)).collect()
}

fn walk(node: &Node, text: &str, found: &mut Wrongs) {
    match &node.value {
        Value::Scalar(value, Scalar::Text) => {
            // Text in quotes says what it means.
            let is_plain = text.get(node.place.start..).is_some_and(|rest| rest.starts_with(value.as_str()));
            if let Some((what, help)) = doubt(value).filter(|_| is_plain) {
                found.push(Wrong::new(node.place, what).help(help));
            }
        }
        Value::Scalar(..) => {}
        Value::List(items) => items.iter().for_each(|item| walk(item, text, found)),
        Value::Map(members) => members.iter().for_each(|member| walk(&member.node, text, found)),
    }
}

fn doubt(value: &str) -> Option<(String, &'static str)> {
    let (first, last) = (value.chars().next()?, value.chars().next_back()?);
    if matches!(first, '“' | '”' | '„') || matches!(last, '“' | '”') || first == '‘' && last == '’' {
        return Some(("curly quotes are part of the text".to_owned(), "type straight ones, \" or ', to quote it"));
    }
    if matches!(first, '–' | '—') {
        let help = "type `-` or `--` if it begins an option; quote the text if it is meant so";
        return Some((format!("this begins with a dash ({first}), not with a hyphen"), help));
    }
    let name = name(first).or(name(last))?;
    Some((format!("{name} is part of this text, at its beginning or end"), "remove it, or quote the text"))
}
