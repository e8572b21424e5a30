//! Names as Consul's clients choose them.

use crate::Name;
use crate::key::KeyPart;
use crate::name::NAME_LENGTH_MAX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smol_str::{SmolStr, ToSmolStr};
use std::borrow::Borrow;
use std::fmt;

const BYTES_MAX: usize = 512;

/// The name of a registered service, endpoint, check or node: 1 to 512 bytes without control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Id(#[schemars(with = "String")] SmolStr);

impl Id {
    /// Checks and takes a text. The error says what is wrong with it.
    pub fn new(text: &str) -> Result<Id, String> {
        match (1..=BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control) {
            true => Ok(Id(text.into())),
            false => Err(format!("a name or id must have 1 to {BYTES_MAX} bytes and no control characters")),
        }
    }

    /// One that Regrow builds from fixed words and other ids.
    pub fn derived(text: impl fmt::Display) -> Id {
        Id(text.to_smolstr())
    }

    /// The id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The nearest [`Name`], for events and the status: in lower case, with `-` for what a name cannot have.
    pub fn to_name(&self) -> Name {
        let allowed = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c.to_ascii_lowercase() } else { '-' };
        let letters = self.0.chars().skip_while(|c| !c.is_ascii_alphanumeric()).map(allowed);
        let text: String = letters.take(NAME_LENGTH_MAX).collect();
        Name::new(&text).or_else(|_| Name::new("unnamed")).expect("a name")
    }
}

impl From<&Name> for Id {
    fn from(name: &Name) -> Id {
        Id(name.as_str().into())
    }
}

impl Borrow<str> for Id {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// In a key, `/` and `%` are percent-encoded.
impl KeyPart for Id {
    fn read(text: &str) -> Option<Id> {
        Id::new(&text.replace("%2F", "/").replace("%25", "%")).ok()
    }

    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}", self.0.replace('%', "%25").replace('/', "%2F"))
    }

    #[cfg(test)]
    fn example() -> Id {
        Id::derived("App/1%2F")
    }
}
