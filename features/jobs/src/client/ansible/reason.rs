//! Extracts from standard error why Ansible failed before it reached any host.

use super::super::limits::WHY_BYTES_MAX;

/// The prefixes of an error: in Ansible up to 2.18, and in later versions.
const MARKS: [&str; 2] = ["ERROR! ", "[ERROR]: "];

/// Where an error begins to repeat the text that it is about.
const ENDS: [&str; 3] = ["The offending line appears to be", "<<< caused by >>>", "Origin: "];

/// Collects the first reported error, line by line.
#[derive(Debug, Default)]
pub(super) struct Reason {
    text: String,
    has_ended: bool,
}

impl Reason {
    /// Takes a line.
    pub(super) fn hear(&mut self, line: &str) {
        let line = line.trim();
        let begins = MARKS.iter().find_map(|mark| line.strip_prefix(mark));
        match begins {
            Some(rest) if self.text.is_empty() => self.text.push_str(rest),
            // Another error, or a warning, is none of this one.
            _ if self.text.is_empty() || line.is_empty() => {}
            _ if begins.is_some() || line.starts_with('[') || ENDS.iter().any(|end| line.starts_with(end)) => {
                self.has_ended = true;
            }
            _ if !self.has_ended && self.text.len() < 4 * WHY_BYTES_MAX => {
                self.text.push(' ');
                self.text.push_str(line);
            }
            _ => {}
        }
    }

    /// The error, if there was one.
    pub(super) fn told(self) -> Option<String> {
        (!self.text.is_empty()).then_some(self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows errors as Ansible 2.14 and 2.19 tell them, and that what is none gives none.
    #[test]
    fn errors() {
        let told = |text: &str| {
            let mut reason = Reason::default();
            text.lines().for_each(|line| reason.hear(line));
            reason.told()
        };
        let role = "[WARNING]: no inventory\n\nERROR! the role 'missing' was not found in /a/roles:/b\n\nThe error appears to be in '/a/play.yaml': line 4, column 7, but may\nbe elsewhere in the file depending on the exact syntax problem.\n\nThe offending line appears to be:\n\n  roles:\n    - \"missing\"\n      ^ here\n";
        assert_eq!(
            told(role).as_deref(),
            Some(
                "the role 'missing' was not found in /a/roles:/b The error appears to be in '/a/play.yaml': line 4, column 7, but may be elsewhere in the file depending on the exact syntax problem."
            )
        );
        let new = "[ERROR]: the role 'missing' was not found\nin /a/roles\nOrigin: /a/play.yaml:4:7\n\n4     - missing\n        ^ column 7\n";
        assert_eq!(told(new).as_deref(), Some("the role 'missing' was not found in /a/roles"));
        assert_eq!(told("[WARNING]: x\nTraceback\nImportError: y\n"), None);
    }
}
