//! Writes the spec that an import has made.

use crate::exit::{Code, Failure};
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf};

/// Symbolic links stay, also those in `PWD`: Compose names the project and its volumes after the link.
pub fn absolute(path: &Path) -> Result<String, Failure> {
    let cannot = |error| Failure::usage(format!("cannot find {}: {error}", Path::new(".").join(path).display()));
    let real = std::env::current_dir().map_err(cannot)?;
    let named = std::env::var_os("PWD").map(PathBuf::from);
    let named = named.filter(|named| named.is_absolute() && named.canonicalize().is_ok_and(|found| found == real));
    let mut whole: PathBuf = named.unwrap_or(real).join(path).components().collect();
    if whole.components().any(|part| part == Component::ParentDir) {
        whole = whole.canonicalize().map_err(cannot)?;
    }
    whole.to_str().map(str::to_owned).ok_or_else(|| Failure::usage(format!("{} is not UTF-8", whole.display())))
}

/// Writes a file that must not exist yet.
pub fn write_new(path: &Path, text: &str) -> Result<(), Failure> {
    let failure = |error: std::io::Error| match error.kind() {
        ErrorKind::AlreadyExists => {
            Failure::new(Code::Refused, format!("{} exists; nothing was written", path.display()))
                .with_hint("remove it, or name another file with --output")
        }
        _ => Failure::failed(format!("cannot write {}: {error}", path.display())),
    };
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path).map_err(failure)?;
    // Half a spec may still be valid, so it must not stay.
    file.write_all(text.as_bytes()).inspect_err(|_| drop(std::fs::remove_file(path))).map_err(failure)
}

/// The text of a file that may be missing.
pub fn read_if_present(path: &Path) -> Result<Option<String>, String> {
    match regrow_text::read(path) {
        Ok(text) => Ok(Some(text)),
        // Python projects often have a folder named `.env`.
        Err(error) if error.is_missing() || path.is_dir() => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

/// The variables of this process that are text.
pub fn environment() -> std::collections::BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}
