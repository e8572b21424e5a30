//! The keys of a group that set up its containers' memory, files, rights and host names.

use super::Group;
use super::quoted::quoted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// These keys of one group; [`Group`] describes each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the fields are those of `Group`")]
pub struct ContainerSettings {
    pub shm_size: Option<ByteSize>,
    pub tmpfs: Vec<String>,
    pub read_only: bool,
    pub cap_add: Vec<String>,
    pub cap_drop: Vec<String>,
    pub devices: Vec<Device>,
    pub sysctls: BTreeMap<String, String>,
    pub extra_hosts: BTreeMap<String, String>,
}

impl ContainerSettings {
    /// Whether every key has its default.
    pub fn is_default(&self) -> bool {
        *self == ContainerSettings::default()
    }
}

impl Group {
    /// The settings of its containers.
    pub fn container_settings(&self) -> ContainerSettings {
        ContainerSettings {
            shm_size: self.shm_size,
            tmpfs: self.tmpfs.clone(),
            read_only: self.read_only,
            cap_add: self.cap_add.clone(),
            cap_drop: self.cap_drop.clone(),
            devices: self.devices.clone(),
            sysctls: self.sysctls.clone(),
            extra_hosts: self.extra_hosts.clone(),
        }
    }
}

/// Whether a text can be a name in `/etc/hosts`.
pub fn is_host_name(text: &str) -> bool {
    (1..=253).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b))
}

/// A number of bytes above zero, also as `512m` or `1.5GB`. All units are binary. Source: docker/go-units, `RAMInBytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteSize(pub i64);

const UNITS: [&str; 5] = ["", "k", "m", "g", "t"];

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<ByteSize, String> {
        let lower = text.to_ascii_lowercase();
        let (count, unit) = lower.split_at(lower.find(char::is_alphabetic).unwrap_or(lower.len()));
        let unit = unit.strip_suffix("ib").or(unit.strip_suffix('b')).unwrap_or(unit);
        let power = UNITS.into_iter().zip(0..).find(|(known, _)| *known == unit).map(|(_, power)| power);
        let bytes = count.trim().parse::<f64>().ok().zip(power).map(|(count, power)| count * 1024_f64.powi(power));
        match bytes {
            Some(bytes @ 1.0..1e18) => Ok(ByteSize(bytes as i64)),
            Some(_) | None => Err(format!("{} is not a size: write it as `256m` or `1g`", quoted(text))),
        }
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let power = (self.0.trailing_zeros() as usize / 10).min(UNITS.len() - 1);
        write!(f, "{}{}", self.0 >> (10 * power), UNITS[power])
    }
}

serde_as_text!(ByteSize);
json_schema_of!(ByteSize, {
    "description": "Bytes, or a number with k, m or g, as 256m.",
    "type": "string"
});

/// A device of the node that a container may use: `PATH[:INSIDE][:RIGHTS]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Its path on the node.
    pub path: String,
    /// Its path in the container.
    pub inside: String,
    /// Of `r` (read), `w` (write) and `m` (mknod).
    pub rights: String,
}

const ALL_RIGHTS: &str = "rwm";

impl FromStr for Device {
    type Err = String;

    fn from_str(text: &str) -> Result<Device, String> {
        let mut paths: Vec<&str> = text.split(':').collect();
        let rights = paths.pop_if(|last| !last.is_empty() && last.chars().all(|right| ALL_RIGHTS.contains(right)));
        match paths[..] {
            [path @ inside] | [path, inside] if path.starts_with('/') && inside.starts_with('/') => Ok(Device {
                path: path.to_owned(),
                inside: inside.to_owned(),
                rights: rights.unwrap_or(ALL_RIGHTS).to_owned(),
            }),
            _ => Err(format!("{} is not a device: write it as `/dev/net/tun` or `/dev/sdb:/dev/disk:r`", quoted(text))),
        }
    }
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)?;
        let others = [(&self.inside, self.path.as_str()), (&self.rights, ALL_RIGHTS)];
        others.into_iter().filter(|(part, default)| part != default).try_for_each(|(part, _)| write!(f, ":{part}"))
    }
}

serde_as_text!(Device);
json_schema_of!(Device, {"type": "string", "description": "A device of the node: PATH[:INSIDE][:RIGHTS]."});

#[cfg(test)]
mod tests {
    use super::*;

    fn written_again<T: FromStr + ToString>(text: &str) -> Option<String> {
        text.parse::<T>().ok().map(|it| it.to_string())
    }

    #[test]
    fn sizes() {
        for (text, expected) in
            [("256mb", "256m"), ("1.5G", "1536m"), ("2GiB", "2g"), ("65536", "64k"), ("1000b", "1000")]
        {
            assert_eq!(written_again::<ByteSize>(text).as_deref(), Some(expected));
        }
        for wrong in ["", "0", "-1m", "m", "1x", "1e30", "nan", "9999999t"] {
            assert_eq!(written_again::<ByteSize>(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn devices() {
        for (text, expected) in [("/dev/a:/dev/a:rwm", "/dev/a"), ("/dev/a:r", "/dev/a:r"), ("/a:/b:rw", "/a:/b:rw")] {
            assert_eq!(written_again::<Device>(text).as_deref(), Some(expected));
        }
        for wrong in ["", "rw", "dev/a", "/a:b", "/a:/b:/c", "/a:", "nvidia.com/gpu=all"] {
            assert_eq!(written_again::<Device>(wrong), None, "{wrong}");
        }
    }
}
