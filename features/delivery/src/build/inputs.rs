//! All that a build's result depends on, and its key.

use super::Builder;
use crate::tool::pin;
use regrow_build::bwrap::SYSTEM_PATH;
use regrow_build::cache::{ActionResult, Cache, Hasher, Sha256};
use regrow_build::docker;
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::tree::{self, Entry, Listing};
use regrow_model::spec::{Build, Sandbox, ToolSource, inner_path};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Changes when the same declarations may give another result.
const KEY_FORMAT: &str = "regrow build 1";

pub(super) struct Inputs<'a> {
    pub(super) files: Listing,
    /// The archives of the builds that it needs.
    pub(super) needed: Vec<Sha256>,
    /// The real files of this machine's programs, by name.
    pub(super) programs: BTreeMap<&'a str, PathBuf>,
    /// Ids by path.
    pub(super) images: BTreeMap<&'a str, String>,
    pub(super) environment: BTreeMap<&'a str, OsString>,
    /// The hash of all but `files`.
    settings: Sha256,
}

/// Hashes fields with their lengths, so that no two lists give the same bytes.
#[derive(Default)]
struct Fields(Hasher);

impl<'a> Inputs<'a> {
    pub(super) fn find(builder: &Builder<'_>, build: &'a Build, needed: Vec<Sha256>) -> Result<Inputs<'a>> {
        let mut fields = Fields::default();
        // The other keys count by what they lead to.
        let Build { command, directory, outputs, sandbox, downloads, secrets, .. } = build;
        let pins: BTreeMap<_, _> = downloads.iter().map(|(path, it)| (path, it.sha256.to_lowercase())).collect();
        let declared = serde_json::json!([command, directory, outputs, sandbox, pins, secrets]);
        fields.add(KEY_FORMAT, std::env::consts::ARCH, declared.to_string());
        needed.iter().for_each(|archive| fields.add("needs", "", archive.as_str()));

        let (mut has_image, mut of_tools) = (false, Vec::new());
        for (name, tool) in build.tools.iter().filter_map(|name| builder.spec.tools.get_key_value(name)) {
            let (Some(source), program) = (tool.source(), tool.program.as_deref().unwrap_or(name.as_str())) else {
                continue;
            };
            fields.add("tool", name.as_str(), pin(source, program).as_str());
            has_image |= matches!(source, ToolSource::Image(_));
            of_tools.push(program);
        }
        let programs = if has_image { BTreeMap::new() } else { programs(build, &of_tools)? };
        for (name, file) in &programs {
            fields.add("program", name, program_hash(builder.scratch.cache(), file)?.as_str());
        }
        if !has_image {
            // It stands for the libraries and the shell tools.
            fields.add("system", "", std::fs::read("/etc/os-release").unwrap_or_default());
        }

        let mut images = BTreeMap::new();
        for (path, image) in &build.images {
            let id = docker::pulled(builder.scratch, image)?;
            fields.add("image", path, &id);
            images.insert(path.as_str(), id);
        }
        let mut environment: BTreeMap<&str, OsString> =
            build.environment.iter().map(|(name, value)| (name.as_str(), value.into())).collect();
        environment.extend(build.variables.iter().filter_map(|name| Some((name.as_str(), std::env::var_os(name)?))));
        environment.iter().for_each(|(name, value)| fields.add("variable", name, value.as_bytes()));
        Ok(Inputs { files: files(builder, build)?, needed, programs, images, environment, settings: fields.0.finish() })
    }

    /// The key with the files as they are in `folder`.
    pub(super) fn key(&self, folder: &Path) -> Result<Sha256> {
        content_hash("settings", self.settings.as_str(), folder, &self.files)
    }
}

/// The hash of a field and of files as they are in `folder`.
pub(super) fn content_hash(kind: &str, value: &str, folder: &Path, files: &Listing) -> Result<Sha256> {
    let mut fields = Fields::default();
    fields.add(kind, "", value);
    for (path, entry) in files {
        let (name, file) = (path.as_os_str().as_bytes(), folder.join(path));
        match entry {
            Entry::Folder => fields.add("folder", name, ""),
            Entry::Link(target) => fields.add("link", name, target.as_os_str().as_bytes()),
            Entry::File { is_executable } => {
                let kind = if *is_executable { "executable" } else { "file" };
                fields.add(kind, name, Sha256::of_file(&file).cannot("read", &file)?.as_str());
            }
        }
    }
    Ok(fields.0.finish())
}

impl Fields {
    fn add(&mut self, kind: &str, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        for field in [kind.as_bytes(), name.as_ref(), value.as_ref()] {
            let _ = self.0.write_all(&[&(field.len() as u64).to_be_bytes(), field].concat());
        }
    }
}

/// The source files. Outputs are none, even if they lie among them: those of needed builds come from the cache.
fn files(builder: &Builder<'_>, build: &Build) -> Result<Listing> {
    let outputs = builder.spec.builds.values().flat_map(|build| &build.outputs);
    let outputs: Vec<PathBuf> = outputs.filter_map(|output| inner_path(output)).collect();
    let cache = builder.scratch.cache().root().canonicalize().unwrap_or_default();
    let is_output = |path: &Path| outputs.iter().any(|output| path.starts_with(output));
    let skip = |path: &Path| {
        let mut patterns = [".git", ".regrow", ".regrow-*"].into_iter().chain(build.exclude.iter().map(String::as_str));
        patterns.any(|pattern| tree::matches(pattern, path)) || is_output(path) || builder.root.join(path) == cache
    };
    let mut listing = Listing::new();
    for input in build.inputs.iter().filter_map(|input| inner_path(input)).filter(|input| !is_output(input)) {
        if builder.root.join(&input).symlink_metadata().is_err() {
            let (input, root) = (input.display().to_string(), builder.root.display());
            let help = if input.contains('*') {
                "name its folder, and narrow that with `exclude`"
            } else {
                "correct `inputs`"
            };
            return Err(Error::Input(format!("there is no input `{input}` in {root}: {help}")));
        }
        listing.append(&mut tree::list(builder.root, &input, &skip)?);
    }
    if let Some(script) = own_script(build).filter(|it| !is_output(it) && builder.root.join(it).is_file()) {
        listing.append(&mut tree::list(builder.root, &script, &skip)?);
    }
    // A fresh checkout does not have the folders that exist only for outputs.
    let holds_output = |folder: &Path| outputs.iter().any(|output| output.starts_with(folder));
    listing.retain(|path, entry| *entry != Entry::Folder || !holds_output(path));
    Ok(listing)
}

/// The command, if it is a file of the project. Without a sandbox nothing shows that it is missing among the inputs.
fn own_script(build: &Build) -> Option<PathBuf> {
    let program = build.command.first().filter(|word| word.contains('/') && build.sandbox == Sandbox::None)?;
    inner_path(Path::new(build.directory.as_deref().unwrap_or_default()).join(program).to_str()?)
}

/// `of_tools`: the programs that tools bring.
fn programs<'a>(build: &'a Build, of_tools: &[&str]) -> Result<BTreeMap<&'a str, PathBuf>> {
    let own_path = std::env::var("PATH").ok().filter(|_| build.sandbox == Sandbox::None);
    let path = own_path.as_deref().unwrap_or(SYSTEM_PATH);
    let first = build.command.first().filter(|word| !word.contains('/') && !of_tools.contains(&word.as_str()));
    let mut found = BTreeMap::new();
    for name in first.into_iter().chain(&build.programs) {
        match locate(name, path) {
            Some(file) => drop(found.insert(name.as_str(), file)),
            // A tool may have more programs than its own.
            None if !build.tools.is_empty() && !build.programs.contains(name) => {}
            None => {
                return Err(Error::Failed(format!(
                    "there is no program `{name}` in {path}: install it, or use a tool"
                )));
            }
        }
    }
    Ok(found)
}

/// Compilers are large, so the cache remembers their hashes. Any change of a file changes its `ctime`.
fn program_hash(cache: &Cache, file: &Path) -> Result<Sha256> {
    let found = file.metadata().cannot("read", file)?;
    let identity = (KEY_FORMAT, file, found.dev(), found.ino(), found.size(), found.ctime(), found.ctime_nsec());
    let key = Sha256::of(format!("{identity:?}").as_bytes());
    if let Some(hash) = cache.result(&key).and_then(|known| ActionResult::read(&known)?.file("program")) {
        return Ok(hash);
    }
    let hash = Sha256::of_file(file).cannot("read", file)?;
    // With a size of 0 it needs no blob.
    cache.set_result(&key, &ActionResult::with_file("program", &hash, 0).to_bytes())?;
    Ok(hash)
}

/// The real file of a program. `regrow` is always the one that runs.
pub(super) fn locate(name: &str, path: &str) -> Option<PathBuf> {
    if name == "regrow" {
        return std::env::current_exe().ok();
    }
    path.split(':').filter_map(|folder| Path::new(folder).join(name).canonicalize().ok()).find(|file| file.is_file())
}
