//! `volumes:` of a group of containers.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A volume or folder of the node that a container sees: `SOURCE:TARGET`, or `SOURCE:TARGET:OPTION,…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Volume {
    /// The name of a Docker volume, or a path, which begins with `/` or `.`. It may have `${SLOT}` and the like in it.
    pub source: String,
    /// The absolute path inside.
    pub target: String,
    /// `ro`: the container cannot write there.
    pub read_only: bool,
    /// `everywhere`: each node has the same content there, as with NFS.
    pub everywhere: bool,
}

impl Volume {
    /// Whether the source is a path, not the name of a Docker volume.
    pub fn is_path(&self) -> bool {
        self.source.starts_with(['/', '.'])
    }

    /// Whether it may have data that is on one node only.
    pub fn is_data(&self) -> bool {
        !self.read_only && !self.everywhere
    }
}

/// Why a text is no volume; for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VolumeError {
    /// It has no source and target.
    #[error(
        "`{0}` is not a volume: write `NAME:/path/inside` or `./folder:/path/inside`, with `:ro` if it is read only"
    )]
    Form(String),
    /// The target is no absolute path.
    #[error("`{0}` is not a path inside the container: it must begin with `/`")]
    Target(String),
    /// The source is neither a path nor a name.
    #[error("`{0}` is neither a path nor the name of a volume: a path begins with `/` or `./`")]
    Source(String),
    /// An option that is not known.
    #[error("a volume has no option `{0}`: there are `ro`, `rw` and `everywhere`")]
    Option(String),
}

impl FromStr for Volume {
    type Err = VolumeError;
    fn from_str(text: &str) -> Result<Volume, VolumeError> {
        let mut parts = text.split(':');
        let (Some(source), Some(target), options, None) = (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(VolumeError::Form(text.to_owned()));
        };
        let mut volume = Volume {
            source: source.trim().to_owned(),
            target: target.trim().to_owned(),
            read_only: false,
            everywhere: false,
        };
        if volume.source.is_empty() || volume.target.is_empty() {
            return Err(VolumeError::Form(text.to_owned()));
        }
        if !volume.target.starts_with('/') || volume.target == "/" || volume.target.contains(char::is_control) {
            return Err(VolumeError::Target(volume.target));
        }
        // Source: moby `volume/names`, without a length of one, and with what `${SLOT}` needs.
        let is_name = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '$')
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.-${}".contains(&b))
        };
        if volume.source.contains(char::is_control) || !volume.is_path() && !is_name(&volume.source) {
            return Err(VolumeError::Source(volume.source));
        }
        for option in options.into_iter().flat_map(|options| options.split(',')) {
            match option.trim() {
                "ro" => volume.read_only = true,
                "rw" => {}
                "everywhere" => volume.everywhere = true,
                other => return Err(VolumeError::Option(other.to_owned())),
            }
        }
        Ok(volume)
    }
}

impl TryFrom<String> for Volume {
    type Error = VolumeError;
    fn try_from(text: String) -> Result<Volume, VolumeError> {
        text.parse()
    }
}

impl From<Volume> for String {
    fn from(volume: Volume) -> String {
        volume.to_string()
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.source, self.target)?;
        match (self.read_only, self.everywhere) {
            (false, false) => Ok(()),
            (true, false) => f.write_str(":ro"),
            (false, true) => f.write_str(":everywhere"),
            (true, true) => f.write_str(":ro,everywhere"),
        }
    }
}

json_schema_of!(Volume, {
    "type": "string",
    "description": "A Docker volume or a folder of the node, and where the container sees it: \
                    SOURCE:TARGET, or SOURCE:TARGET:ro."
});

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows which texts are volumes, which of them keep data on their node, and what is said of others.
    #[test]
    fn volumes() {
        for (text, is_path, is_data) in [
            ("data:/var/lib/data", false, true),
            ("data-${SLOT}:/var/lib/data:rw", false, true),
            ("./site:/usr/share/nginx/html:ro", true, false),
            ("/mnt/photos:/photos:everywhere", true, false),
            (". : /here", true, true),
        ] {
            let volume: Volume = text.parse().expect(text);
            assert_eq!((volume.is_path(), volume.is_data()), (is_path, is_data), "{text}");
            assert_eq!(volume.to_string().parse(), Ok(volume), "{text}");
        }
        for (text, expected) in [
            ("/only", "is not a volume"),
            ("a:/b:ro:rw", "is not a volume"),
            (":/b", "is not a volume"),
            ("data:var", "must begin with `/`"),
            ("data:/", "must begin with `/`"),
            ("~/data:/b", "neither a path nor the name"),
            ("my data:/b", "neither a path nor the name"),
            ("data:/b:z", "no option `z`"),
        ] {
            let error = text.parse::<Volume>().expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
