//! Backups of the files that were there before Regrow installed its own. Kept as long as the template's folder exists.

use super::cannot;
use super::kept::{self, Member, SavedSet, Shape};
use crate::durable;
use crate::error::error;
use regrow_model::action::File;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Digest, limits};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Keeps what is at the destinations of a set that is about to come, where it is not Regrow's: `None` when there is
/// nothing, or just what is coming.
///
/// Errors: it cannot be read, or is larger than a template's file may be. Nothing has changed then.
pub(super) fn keep(template: &Path, files: &[File]) -> Result<Option<SavedSet>, WorldError> {
    let placed = kept::marks(template).placed.and_then(|digest| SavedSet::find(template, digest));
    let is_first = placed.is_none();
    let ours: BTreeSet<PathBuf> =
        placed.into_iter().flat_map(|kept| kept.members).map(|member| member.destination).collect();
    let mut found = Vec::new();
    for file in files.iter().filter(|file| !ours.contains(Path::new(&file.destination))) {
        found.push(look(Path::new(&file.destination))?);
    }
    let other = |((member, content), file): (&(Member, Vec<u8>), &File)| match member.shape {
        Shape::File => content != file.content.as_bytes(),
        Shape::Link(_) => true,
        Shape::Nothing => false,
    };
    let coming = files.iter().filter(|file| !ours.contains(Path::new(&file.destination)));
    if !found.iter().zip(coming).any(other) {
        return Ok(None);
    }
    if !is_first {
        found.retain(|(member, _)| member.shape != Shape::Nothing);
    }
    let parts = found.iter().flat_map(|(member, content)| [member.destination.as_os_str().as_bytes(), content]);
    let digest = Digest::of([b"before".as_slice()].into_iter().chain(parts));
    let kept = SavedSet::keep_other(template, digest, |folder| {
        for (number, (_, content)) in found.iter().enumerate() {
            let path = folder.join(number.to_string());
            durable::create_private(&path)
                .and_then(|mut kept| kept.write_all(content).and_then(|()| kept.sync_all()))
                .map_err(cannot("write", &path))?;
        }
        Ok(found.into_iter().map(|(member, _)| member).collect())
    })?;
    Ok(Some(kept))
}

/// Reads the current state of a path as a member of a set.
fn look(path: &Path) -> Result<(Member, Vec<u8>), WorldError> {
    let nothing = |shape| Member {
        destination: path.to_owned(),
        mode: 0,
        keeps_mode: Some(false),
        owner: None,
        content: Digest::of([b"".as_slice()]),
        shape,
        secrets: Default::default(),
    };
    let found = match fs::symlink_metadata(path) {
        Ok(found) => found,
        Err(source) if matches!(source.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok((nothing(Shape::Nothing), Vec::new()));
        }
        Err(source) => return Err(cannot("look at", path)(source)),
    };
    if found.is_symlink() {
        let to = fs::read_link(path).map_err(cannot("read", path))?;
        return Ok((nothing(Shape::Link(to)), Vec::new()));
    }
    // A folder is refused by the swap, in its own words.
    if !found.is_file() {
        return Ok((nothing(Shape::Nothing), Vec::new()));
    }
    if found.len() > limits::RENDERED_BYTES_MAX as u64 {
        let text = format!(
            "cannot replace {}: it has {} bytes, more than Regrow keeps of a file from before; move it away first",
            path.display(),
            found.len()
        );
        return Err(error(WorldErrorKind::Other, text));
    }
    let content = fs::read(path).map_err(cannot("keep a copy of", path))?;
    let member = Member {
        mode: found.permissions().mode() & 0o7777,
        owner: Some(format!("{}:{}", found.uid(), found.gid())),
        content: Digest::of([content.as_slice()]),
        ..nothing(Shape::File)
    };
    Ok((member, content))
}
