//! A line taken apart as a POSIX shell does, which is how Ansible reads a host's line and arguments for `ssh`.
//!
//! Source: Python's `shlex.split`.

/// The words of a line, without their quotes. `comments`: whether `#` ends the line, inside a word too.
///
/// # Errors
/// When a quote is not closed, or nothing follows the last backslash.
pub(super) fn split(line: &str, comments: bool) -> Result<Vec<String>, &'static str> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '#' if comments => break,
            ' ' | '\t' | '\r' | '\n' => words.extend(word.take()),
            '\\' => {
                let next = letters.next().ok_or("nothing follows the last backslash")?;
                word.get_or_insert_default().push(next);
            }
            '"' | '\'' => quoted(&mut letters, letter, word.get_or_insert_default())?,
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    Ok(words)
}

/// Takes what is up to the closing quote.
fn quoted(letters: &mut std::str::Chars<'_>, quote: char, word: &mut String) -> Result<(), &'static str> {
    const OPEN: &str = "a quote is opened and never closed";
    loop {
        match letters.next().ok_or(OPEN)? {
            letter if letter == quote => return Ok(()),
            '\\' if quote == '"' => {
                let next = letters.next().ok_or(OPEN)?;
                if next != '"' && next != '\\' {
                    word.push('\\');
                }
                word.push(next);
            }
            letter => word.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::split;

    /// Shows the same words as Python's `shlex.split`.
    #[test]
    fn lines_are_split_as_by_a_shell() {
        let check = |line: &str, words: &[&str]| assert_eq!(split(line, true).unwrap(), words, "{line}");
        check(r#"db1 key="/home/ada/my keys/id" b='x y'"#, &["db1", "key=/home/ada/my keys/id", "b=x y"]);
        check("a#b c", &["a"]);
        check("a '#b' # c", &["a", "#b"]);
        check(r#"CORP\ada "a\b" "a\"b" 'a\b' '' x"#, &["CORPada", r"a\b", "a\"b", r"a\b", "", "x"]);
        assert_eq!(split("a#b", false).unwrap(), ["a#b"]);
        assert!(split("a 'b", true).is_err() && split("a\\", true).is_err() && split("a \"b\\\"", true).is_err());
    }
}
