//! Reads `conf.d`, `templates`, and the files of the backend `file`.

use crate::Resource;
use crate::decide::keys::{self, Values};
use regrow_render::matches_pattern;
use std::path::{Path, PathBuf};

/// Ends a loop of symbolic links.
const DEPTH_MAX: usize = 8;

/// All `*.toml` below `conf.d`, in the order of their paths.
pub(crate) fn resource_files(confdir: &Path) -> Result<Vec<PathBuf>, String> {
    files(&confdir.join("conf.d"), "*.toml", 0)
}

/// A resource and the text of its source.
pub(crate) fn read_resource(confdir: &Path, file: &Path, prefix: Option<&str>) -> Result<(Resource, String), String> {
    let resource = Resource::parse(&regrow_text::read(file).map_err(|error| error.to_string())?, prefix)?;
    let source = regrow_text::read_exact(&confdir.join("templates").join(&resource.src));
    Ok((resource, source.map_err(|error| error.to_string())?))
}

/// The keys of YAML files, and of the files in folders whose names match `filter`. Later ones win.
pub(crate) fn read_key_files(paths: &[PathBuf], filter: &str) -> Result<Values, String> {
    let mut values = Values::new();
    for path in paths {
        for file in if path.is_dir() { files(path, filter, 0)? } else { vec![path.clone()] } {
            let text = regrow_text::read(&file).map_err(|error| error.to_string())?;
            keys::add_file(&mut values, &text).map_err(|why| format!("{}: {why}", file.display()))?;
        }
    }
    Ok(values)
}

/// Hidden files are left out: those of editors, and the second copy that Kubernetes mounts.
fn files(folder: &Path, pattern: &str, depth: usize) -> Result<Vec<PathBuf>, String> {
    let entries = std::fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut all = Vec::new();
    for entry in
        entries.map_err(|error| format!("cannot read {}: {}", folder.display(), regrow_sys::error::reason(&error)))?
    {
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        match path.is_dir() {
            _ if name.starts_with('.') || name.ends_with('~') => {}
            true if depth == DEPTH_MAX => {
                return Err(format!("{} is more than {DEPTH_MAX} folders deep", path.display()));
            }
            true => all.extend(files(&path, pattern, depth + 1)?),
            false => all.extend(matches_pattern(pattern, &name).then_some(path)),
        }
    }
    all.sort();
    Ok(all)
}
