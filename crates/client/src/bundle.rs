//! Reads a spec and the template files that it refers to.

use crate::exit::{Failure, say};
use regrow_api::wire::Bundle;
use regrow_model::limits;
use regrow_model::spec::Spec;
use regrow_spec::SourceFile;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// Default file of a spec.
pub const DEFAULT: &str = "regrow.yaml";

/// Maximum number of files in a spec folder.
const FILES_MAX: usize = 1_000;

/// Reads the spec at `path`: a file, or a folder with `*.yaml`, `*.yml` and `*.json` files. Validates it here, so that
/// errors point to the user's own files.
pub fn read(path: &Path) -> Result<Bundle, Failure> {
    let root = if path.is_dir() { path } else { path.parent().unwrap_or(Path::new("")) };
    // A spec from a pipe, such as `<(…)` in a shell, has no folder.
    let root = if root.starts_with("/dev") || root.starts_with("/proc") { Path::new("") } else { root };
    let named = absolute(root).map_err(|error| missing(path, &error))?;
    let real = named.canonicalize().map_err(|error| missing(path, &error))?;
    let files = files(path)?;
    let spec = parse(path, &files, None)?;
    let sources = template_sources(&spec, &real)?;
    let text = |folder: &Path| folder.to_str().map(str::to_owned).ok_or_else(|| not_utf8(folder));
    let real_root = if real == named { None } else { Some(text(&real)?) };
    let bundle = Bundle {
        root: text(&named)?,
        real_root,
        replace_cluster: None,
        orphan_data: false,
        drop_protection: false,
        files,
        sources,
    };
    bundle.resolve().map_err(|errors| refusal(path, &errors, &bundle.files))?;
    Ok(bundle)
}

/// Reads the spec of an app, or of its copy `stage`. Returns it with its text.
pub fn read_app(file: &Path, stage: Option<&str>) -> Result<(Spec, String), Failure> {
    let text = text(file, limits::SPEC_BYTES_MAX)?;
    Ok((parse(file, &[(file.display().to_string(), text.clone())], stage)?, text))
}

/// Also prints the warnings about its text.
fn parse(path: &Path, files: &[(String, String)], stage: Option<&str>) -> Result<Spec, Failure> {
    let sources: Vec<SourceFile> =
        files.iter().map(|(name, text)| SourceFile { name: name.clone(), text: text.clone() }).collect();
    let spec = regrow_spec::load_as(&sources, stage).map_err(|errors| refusal(path, &errors.into(), files))?;
    for doubt in regrow_spec::doubts(&sources) {
        let text = sources.iter().find(|file| file.name == doubt.file).map_or("", |file| &file.text);
        say(doubt.render_warning(text, has_colours()));
    }
    Ok(spec)
}

fn refusal(path: &Path, errors: &regrow_control::apply::ResolveErrors, files: &[(String, String)]) -> Failure {
    let told = errors.render(files, has_colours());
    Failure::usage(format!("the spec has errors; nothing was changed\n\n{}{}", told.trim_end(), alone(path, files)))
}

fn has_colours() -> bool {
    rustix::termios::isatty(std::io::stderr()) && std::env::var_os("NO_COLOR").is_none()
}

/// A hint for a folder that also has files of other programs: how to read only the spec.
fn alone(path: &Path, files: &[(String, String)]) -> String {
    let one = path.join(DEFAULT);
    if files.len() < 2 || !one.is_file() {
        return String::new();
    }
    let count = files.len();
    format!(
        "\n\nAll {count} files in the folder were read as one spec. To use only one file, run `regrow apply {}`.\n",
        one.display()
    )
}

/// The absolute path of the folder, without `.` and `..`. Symbolic links stay: `current` may point to another release
/// tomorrow.
fn absolute(folder: &Path) -> io::Result<PathBuf> {
    let mut out = if folder.is_absolute() { PathBuf::new() } else { here()? };
    for part in folder.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => {
                // `..` is the parent of the link's target, as everywhere else.
                if out.is_symlink() {
                    out = out.canonicalize()?;
                }
                out.pop();
            }
            part => out.push(part),
        }
    }
    Ok(out)
}

/// The working directory as the shell names it, with symbolic links, if that is correct. Source: `pwd -L` of POSIX.
fn here() -> io::Result<PathBuf> {
    let real = std::env::current_dir()?;
    let Some(named) = std::env::var_os("PWD").map(PathBuf::from) else { return Ok(real) };
    let plain = named.components().all(|part| matches!(part, Component::RootDir | Component::Normal(_)));
    let of = |path: &Path| std::fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
    Ok(if named.is_absolute() && plain && of(&named) == of(&real) { named } else { real })
}

fn files(path: &Path) -> Result<Vec<(String, String)>, Failure> {
    if !path.is_dir() {
        return Ok(vec![(path.display().to_string(), text(path, limits::SPEC_BYTES_MAX)?)]);
    }
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(path).map_err(|error| missing(path, &error))? {
        let entry = entry.map_err(|error| missing(path, &error))?;
        if is_part(&entry.file_name().to_string_lossy()) && !entry.path().is_dir() {
            paths.push(entry.path());
        }
        if paths.len() > FILES_MAX {
            let why = format!("the folder {} has more than {FILES_MAX} spec files", path.display());
            return Err(Failure::usage(why));
        }
    }
    paths.sort();
    if paths.is_empty() {
        return Err(Failure::usage(format!(
            "there is no *.yaml, *.yml or *.json file in the folder {}",
            path.display()
        )));
    }
    paths.iter().map(|path| Ok((path.display().to_string(), text(path, limits::SPEC_BYTES_MAX)?))).collect()
}

/// Whether a file belongs to the spec. Warns of one that may be meant to.
fn is_part(name: &str) -> bool {
    // Notepad adds .txt, and Explorer hides it.
    if name.to_ascii_lowercase().strip_suffix(".txt").is_some_and(regrow_model::spec::is_spec_file) {
        say(format!("warning: {name} is ignored because of its extension .txt; if it belongs to the spec, rename it"));
    }
    regrow_model::spec::is_spec_file(name)
}

/// The texts of a spec's templates, by their names in it.
pub fn template_sources(spec: &Spec, root: &Path) -> Result<BTreeMap<String, String>, Failure> {
    let mut sources = BTreeMap::new();
    for (name, template) in &spec.templates {
        let one = template.source.iter();
        for source in one.chain(template.files.iter().map(|file| &file.source)) {
            let path = root.join(source);
            // With its line ends unchanged, because they are part of the output.
            let text = sized(&path, limits::TEMPLATE_SOURCE_BYTES_MAX)
                .and_then(|()| regrow_text::read_exact(&path).map_err(Failure::usage))
                .map_err(|failure| Failure::usage(format!("templates.{name}: source: {failure}")))?;
            sources.insert(source.clone(), text);
        }
    }
    Ok(sources)
}

fn text(path: &Path, most: usize) -> Result<String, Failure> {
    sized(path, most)?;
    regrow_text::read(path).map_err(Failure::usage)
}

fn sized(path: &Path, most: usize) -> Result<(), Failure> {
    let size = std::fs::metadata(path).map_err(|error| missing(path, &error))?.len();
    if size <= most as u64 {
        return Ok(());
    }
    Err(Failure::usage(format!("{} is too large: it has {size} bytes, and the limit is {most}", path.display())))
}

fn missing(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
}

fn not_utf8(path: &Path) -> Failure {
    Failure::usage(format!("the path of the folder {} is not valid UTF-8", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{create_dir_all, write};
    use std::os::unix::fs::symlink;

    const SPEC: &str = "cluster: shop\n";

    /// A symbolic link in the path of the spec is kept, together with its target.
    #[test]
    fn links_stay() {
        let folder = tempfile::tempdir().expect("a folder");
        let at = folder.path().canonicalize().expect("it is there");
        create_dir_all(at.join("releases/1/spec")).expect("made");
        write(at.join("releases/1/spec/regrow.yaml"), SPEC).expect("written");
        symlink("releases/1", at.join("current")).expect("linked");
        let real = at.join("releases/1/spec");
        for named in ["current/spec/regrow.yaml", "current/spec", "releases/../current/./spec/"] {
            let bundle = read(&at.join(named)).expect("read");
            assert_eq!(Path::new(&bundle.root), at.join("current/spec"), "{named}");
            assert_eq!(bundle.real_root.as_deref(), real.to_str(), "{named}");
        }
        let bundle = read(&at.join("current/../1/spec")).expect("the parent of where the link leads");
        assert_eq!((Path::new(&bundle.root), bundle.real_root), (&*real, None));
    }

    /// Which files of a folder are read: all with a known extension, and none that other programs left there.
    #[test]
    fn files_of_a_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        let at = folder.path();
        for name in ["a.yaml", "b.YAML", "c.Yml", "d.json"] {
            write(at.join(name), if name == "a.yaml" { SPEC } else { "{}" }).expect("written");
        }
        for name in ["._a.yaml", ".gitlab-ci.yml", "a.yaml~", "a.yaml.bak", "README.md", "e.yaml.txt"] {
            write(at.join(name), b"\0\x05 no spec").expect("written");
        }
        symlink("ada@host.4711:1", at.join(".#a.yaml")).expect("linked");
        create_dir_all(at.join("old.yaml")).expect("made");
        let read = read(at).expect("read").files;
        let names: Vec<&str> = read.iter().filter_map(|(name, _)| name.rsplit('/').next()).collect();
        assert_eq!(names, ["a.yaml", "b.YAML", "c.Yml", "d.json"]);
        symlink("gone", at.join("web.yaml")).expect("linked");
        let refused = super::read(at).expect_err("a file that is named and not there is no file less");
        assert!(refused.to_string().contains("web.yaml"), "{refused}");
    }

    /// If a folder has files of other programs, the error says how to read only the spec.
    #[test]
    fn files_of_other_programs() {
        let folder = tempfile::tempdir().expect("a folder");
        let one = folder.path().join(DEFAULT);
        write(&one, SPEC).expect("written");
        write(folder.path().join("docker-compose.yml"), "services: {web: {image: nginx}}\n").expect("written");
        let refused = read(folder.path()).expect_err("it is no spec");
        assert!(refused.to_string().contains(&format!("`regrow apply {}`", one.display())), "{refused}");
        read(&one).expect("alone it is good");
        write(&one, "cluster: [").expect("written");
        assert!(!read(&one).expect_err("it is broken").message.contains("regrow apply"));
    }
}
