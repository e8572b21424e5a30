//! What events, actions and explanations are about.

use crate::{Digest, InstanceId, Kind, Name, NameError};
use std::fmt;
use std::str::FromStr;

/// One object, written `kind/name`: `template/haproxy`, `instance/web-0`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ref {
    /// What it is.
    pub kind: Kind,
    /// Which one; an instance's id for [`Kind::Instance`].
    pub name: Name,
}

impl Ref {
    /// A reference to `name` of `kind`.
    pub fn new(kind: Kind, name: &Name) -> Ref {
        Ref { kind, name: name.clone() }
    }

    /// A reference to an instance.
    pub fn instance(id: &InstanceId) -> Ref {
        let name = Name::new(&id.to_string()).expect("GROUP_NAME_LENGTH_MAX leaves room for the slot");
        Ref { kind: Kind::Instance, name }
    }

    /// A reference to an image by its pinned name, which ends in a digest. One without a digest is told apart by a digest of
    /// its name.
    pub fn image(pinned: &str) -> Ref {
        let digits = pinned.rsplit_once("sha256:").map(|(_, digits)| digits).and_then(|digits| digits.get(..12));
        let digits = digits.map_or_else(|| Digest::of([pinned.as_bytes()]).short(), str::to_owned);
        Ref { kind: Kind::Image, name: Name::new(&digits).expect("hex digits are a name") }
    }

    /// A reference to all images of a node.
    pub fn images() -> Ref {
        Ref { kind: Kind::Image, name: Name::new("all").expect("a name") }
    }

    /// The id, when this is an instance.
    pub fn instance_id(&self) -> Option<InstanceId> {
        (self.kind == Kind::Instance).then(|| self.name.as_str().parse().ok()).flatten()
    }
}

impl fmt::Display for Ref {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}/{}", self.kind.as_str(), self.name))
    }
}

/// Why a text is no [`Ref`]. The caller's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefError {
    /// No slash in it.
    #[error("`{0}` is not an object: write it as kind/name, for example group/web or template/haproxy")]
    Shape(String),
    /// Not one of [`Kind::ALL`].
    #[error("`{word}` is not a kind of object: use {}", Kind::ALL.map(Kind::as_str).join(", "))]
    Kind {
        /// What was given.
        word: String,
    },
    /// The part behind the slash.
    #[error(transparent)]
    Name(#[from] NameError),
}

impl FromStr for Ref {
    type Err = RefError;
    fn from_str(text: &str) -> Result<Ref, RefError> {
        let (kind, name) = text.split_once('/').ok_or_else(|| RefError::Shape(text.to_owned()))?;
        let kind = Kind::ALL
            .into_iter()
            .find(|known| known.as_str() == kind)
            .ok_or_else(|| RefError::Kind { word: kind.to_owned() })?;
        Ok(Ref { kind, name: Name::new(name)? })
    }
}

serde_as_text!(Ref);
json_schema_of!(Ref, {"type": "string", "description": "An object, as kind/name: template/haproxy, group/web."});
