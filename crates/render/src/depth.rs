//! Refuses a source whose tree would be too deep, before it is parsed.
//!
//! The parsers limit how deep brackets and blocks nest. But a chain such as `a + b + c`, or of `elif`s, also becomes one level
//! of the tree for each link, and whatever walks the tree would overflow the stack.

use super::error::{Position, RenderError};
use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;

/// Most links of a chain. An expression has two tokens for each.
const LINKS_MAX: usize = 500;

/// An error of the syntax ends the search: the parser stops there too, and reports it.
pub(super) fn jinja(name: &str, text: &str, syntax: SyntaxConfig) -> Result<(), RenderError> {
    // For each open `if`, its `elif`s. For the tag and each open bracket, the tokens of its current and of its longest item.
    let (mut branches, mut items, mut is_keyword) = (Vec::new(), vec![(0, 0)], false);
    let mut depth = 0;
    for (token, span) in tokenize(text, false, syntax).map_while(Result::ok) {
        let is_first = std::mem::replace(&mut is_keyword, matches!(token, Token::BlockStart));
        match token {
            Token::BlockStart | Token::VariableStart => items = vec![(0, 0)],
            Token::Ident("if") if is_first => branches.push(0),
            Token::Ident("endif") if is_first => depth -= branches.pop().unwrap_or(0),
            Token::Ident("elif") if is_first => {
                if let Some(count) = branches.last_mut() {
                    (*count, depth) = (*count + 2, depth + 2);
                }
            }
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => items.push((0, 0)),
            Token::ParenClose | Token::BracketClose | Token::BraceClose if items.len() > 1 => {
                let (current, longest) = items.pop().unwrap_or_default();
                if let Some((outer, _)) = items.last_mut() {
                    *outer = current.max(longest).max(*outer) + 2;
                }
            }
            Token::Comma => items.last_mut().into_iter().for_each(|item| *item = (0, item.0.max(item.1))),
            Token::TemplateData(_) | Token::BlockEnd | Token::VariableEnd => {}
            _ => items.last_mut().into_iter().for_each(|item| item.0 += 1),
        }
        if depth + items.len() + items.last().map_or(0, |item| item.0) > 2 * LINKS_MAX {
            let place = Position::at(name, text, span.start_offset as usize);
            return Err(too_deep(place, "an expression, or a chain of `elif`,"));
        }
    }
    Ok(())
}

/// Counts every `else if` of the source, because only the parser knows which `end` is in a comment.
pub(super) fn go(name: &str, text: &str) -> Result<(), RenderError> {
    let is_link = |(at, word): &(usize, &str)| {
        ["if", "with"].iter().any(|next| text[at + word.len()..].trim_start().starts_with(next))
    };
    match text.match_indices("else").filter(is_link).nth(LINKS_MAX) {
        Some((at, _)) => Err(too_deep(Position::at(name, text, at), "the chain of `else if`")),
        None => Ok(()),
    }
}

fn too_deep(place: Position, what: &str) -> RenderError {
    RenderError::Syntax { place, message: format!("{what} has more than {LINKS_MAX} parts: use a loop or a map") }
}
