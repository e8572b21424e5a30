//! Compiles the dependencies of a Python app once, and keeps them for its next local build.

use super::installer::Installer;
use super::python::VENDOR;
use crate::cache::Sha256;
use crate::error::Result;
use crate::{program, say, tree};

/// The folder in the cache that has the hash of an archive for each key.
const KEYS: &str = "python-dependencies";

/// `None`: the result can depend on more than these `requirements`, the interpreter and pip's variables.
pub(super) fn key(installer: &Installer<'_>, requirements: &str) -> Option<Sha256> {
    let is_pinned =
        |line: &str| line.starts_with(char::is_alphanumeric) && line.contains("==") && !line.contains(['/', '*']);
    let is_fixed =
        |line: &str| line.is_empty() || line.starts_with('#') || line.starts_with("--hash") || is_pinned(line);
    if !installer.options.compiles_byte_code || !requirements.lines().map(str::trim).all(is_fixed) {
        return None;
    }
    const DESCRIBE: &str =
        "import os, sys; print(sys.version, sorted(v for v in os.environ.items() if v[0].startswith('PIP_')))";
    let interpreter = program::output(&mut installer.command("python3", &["-c", DESCRIBE]), "").ok()?;
    Some(Sha256::of(format!("{interpreter}\n{requirements}").as_bytes()))
}

/// Returns whether the cache had them.
pub(super) fn restore(installer: &Installer<'_>, key: &Sha256) -> bool {
    let cache = installer.scratch.cache();
    let hash = regrow_text::read(&cache.root().join(KEYS).join(key.as_str()))
        .ok()
        .filter(|_| installer.options.reuses_dependencies);
    let Some(archive) = hash.and_then(|hash| cache.verified_blob(&Sha256::parse(&hash)?)) else { return false };
    let vendor = installer.home.join(VENDOR);
    let is_restored = std::fs::create_dir_all(&vendor).is_ok() && tree::unpack(&archive, &vendor).is_ok();
    if is_restored {
        say("The dependencies are unchanged.");
    }
    is_restored
}

/// The nodes give the files other times, so the byte code names none. Some packages have files that do not compile.
pub(super) fn compile(installer: &Installer<'_>) {
    if installer.options.compiles_byte_code {
        let arguments = ["-m", "compileall", "-qq", "-j0", "--invalidation-mode=checked-hash", VENDOR];
        let _ = program::status(&mut installer.command("python3", &arguments));
    }
}

pub(super) fn save(installer: &Installer<'_>, key: &Sha256) -> Result<()> {
    let cache = installer.scratch.cache();
    let vendor = installer.home.join(VENDOR);
    let archive = installer.scratch.root().join("dependencies.tar");
    tree::pack(&vendor, &tree::list_all(&vendor)?, tree::EPOCH, &archive)?;
    let (hash, _) = cache.insert(&archive, None)?;
    cache.write(&cache.folder(KEYS)?.join(key.as_str()), hash.as_str().as_bytes())?;
    cache.trim(cache.limit());
    Ok(())
}
