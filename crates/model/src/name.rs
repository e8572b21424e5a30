//! Names of things.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Longest [`Name`]: a DNS label (RFC 1035 §2.3.4), because services become DNS names.
pub const NAME_LENGTH_MAX: usize = 63;

const HEAD_BYTES: usize = size_of::<u128>();

/// The name of a service, group, template, node …: 1 to 63 characters of `a-z 0-9 - _`, the first a letter or digit.
///
/// Names are the keys of the view's tables, and are ordered as their texts. Most are compared as one number.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Name {
    /// The first characters, padded with zeros.
    head: [u8; HEAD_BYTES],
    /// The whole text, if it is longer.
    long: Option<Arc<String>>,
}

/// Why a text is no [`Name`]. The caller's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a name: use 1 to 63 of a-z, 0-9, - and _, beginning with a letter or digit")]
pub struct NameError {
    /// What was given.
    pub text: String,
}

impl Name {
    /// Checks and takes a name.
    pub fn new(text: &str) -> Result<Name, NameError> {
        let fits = (1..=NAME_LENGTH_MAX).contains(&text.len())
            && text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
            && !text.starts_with(['-', '_']);
        if !fits {
            return Err(NameError { text: text.to_owned() });
        }
        let (mut head, length) = ([0; HEAD_BYTES], text.len().min(HEAD_BYTES));
        head[..length].copy_from_slice(&text.as_bytes()[..length]);
        Ok(Name { head, long: (text.len() > HEAD_BYTES).then(|| Arc::new(text.to_owned())) })
    }

    /// The same for a name that is put together from others. If it is too long, a digest replaces its end.
    pub fn shortened(text: &str) -> Result<Name, NameError> {
        if text.len() <= NAME_LENGTH_MAX {
            return Name::new(text);
        }
        let digits = crate::Digest::of([text.as_bytes()]).short();
        let kept = NAME_LENGTH_MAX - digits.len() - 1;
        Name::new(&format!("{text:.kept$}-{digits}"))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        if let Some(text) = &self.long {
            return text;
        }
        let padding = u128::from_be_bytes(self.head).trailing_zeros() as usize / 8;
        str::from_utf8(&self.head[..HEAD_BYTES - padding]).expect("names are ASCII")
    }
}

impl Ord for Name {
    #[inline]
    fn cmp(&self, other: &Name) -> Ordering {
        match u128::from_be_bytes(self.head).cmp(&u128::from_be_bytes(other.head)) {
            Ordering::Equal => self.long.cmp(&other.long),
            order => order,
        }
    }
}

impl PartialOrd for Name {
    #[inline]
    fn partial_cmp(&self, other: &Name) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Name").field(&self.as_str()).finish()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for Name {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Name, NameError> {
        Name::new(text)
    }
}

serde_as_text!(Name);

json_schema_of!(Name, {
    "type": "string",
    "description": "A name: 1 to 63 of a-z, 0-9, - and _, beginning with a letter or digit.",
    "pattern": "^[a-z0-9][a-z0-9_-]{0,62}$"
});

/// One place in a group: the group's name and a slot, written `web-0`.
///
/// The id stays when what runs in the slot is replaced; the incarnation counts the replacements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId {
    /// The group.
    pub group: Name,
    /// The slot: the lowest free number from 0 when the instance was first made.
    pub slot: u32,
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match f.width().or(f.precision()) {
            Some(_) => f.pad(&format!("{}-{}", self.group, self.slot)),
            None => write!(f, "{}-{}", self.group, self.slot),
        }
    }
}

impl FromStr for InstanceId {
    type Err = NameError;
    fn from_str(text: &str) -> Result<InstanceId, NameError> {
        let wrong = || NameError { text: text.to_owned() };
        let (group, slot) = text.rsplit_once('-').ok_or_else(wrong)?;
        if slot.len() > 1 && slot.starts_with('0') || slot.starts_with('+') {
            return Err(wrong());
        }
        Ok(InstanceId { group: Name::new(group)?, slot: slot.parse().map_err(|_| wrong())? })
    }
}

serde_as_text!(InstanceId);
json_schema_of!(InstanceId, {"type": "string", "description": "An instance, as GROUP-SLOT: web-0."});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_any_length_keep_their_text_and_its_order() {
        let texts = (1..NAME_LENGTH_MAX).flat_map(|length| ["", "-", "0", "p"].map(|end| "a".repeat(length) + end));
        let names: Vec<_> = texts.map(|text| (Name::new(&text).unwrap(), text)).collect();
        for (name, text) in &names {
            assert_eq!(name.as_str(), text);
            assert!(
                names
                    .iter()
                    .all(|other| (name.cmp(&other.0), *name == other.0) == (text.cmp(&other.1), *text == other.1))
            );
        }
    }
}
