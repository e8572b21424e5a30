//! Splits a line for the shell into words, without expanding them. Source: POSIX, "Shell Command Language", 2.3.

/// The words of a line.
pub(super) struct ShellWords<'a> {
    /// As they are written, up to a comment.
    pub(super) words: Vec<&'a str>,
    /// It is neither a list nor a pipeline nor a subshell.
    pub(super) is_single: bool,
}

impl ShellWords<'_> {
    pub(super) fn of(line: &str) -> ShellWords<'_> {
        let mut words = Vec::new();
        let mut is_single = true;
        // The signs that will close what is open, the innermost last.
        let mut open = Vec::new();
        let mut start = 0;
        let mut previous = ' ';
        let mut signs = line.char_indices();
        while let Some((at, sign)) = signs.next() {
            match (open.last().copied(), sign) {
                (Some(closing), _) if sign == closing => _ = open.pop(),
                (Some('\''), _) => {}
                (_, '\\') => _ = signs.next(),
                (inside, '(') if previous == '$' || inside == Some(')') => open.push(')'),
                (_, '{') if previous == '$' => open.push('}'),
                (_, '`' | '"') => open.push(sign),
                (inside, '\'') if inside != Some('"') => open.push(sign),
                (None, '&') if matches!(previous, '<' | '>') => {}
                (None, ';' | '&' | '|' | '(') => is_single = false,
                (None, '#') if at == start => {
                    start = line.len();
                    break;
                }
                (None, ' ' | '\t') => {
                    words.push(&line[start..at]);
                    start = at + 1;
                }
                _ => {}
            }
            previous = sign;
        }
        words.push(&line[start..]);
        words.retain(|word| !word.is_empty());
        ShellWords { words, is_single }
    }
}

/// Whether a word is like `NAME=VALUE`.
pub(super) fn is_assignment(word: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    word.split_once('=').is_some_and(|(name, _)| is_name(name))
}
