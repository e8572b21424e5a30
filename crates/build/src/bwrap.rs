//! The parts that the sandboxes of builds, tools and trials share.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The `PATH` of a sandbox.
pub const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The entries of `/etc` that programs need to start.
const SETTINGS: [&str; 5] = ["alternatives", "ld.so.cache", "ld.so.conf", "ld.so.conf.d", "os-release"];

/// The entries of `/etc` that programs need to reach servers.
pub const NETWORK_SETTINGS: [&str; 5] =
    ["resolv.conf", "hosts", "ssl/certs", "pki/tls/certs", "pki/ca-trust/extracted"];

/// By the caller's `PATH`, not by that of the sandbox.
pub fn locate() -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join("bwrap")).find(|file| file.is_file())
}

/// Shows a file or folder read-only. A link stays a link.
pub fn mount(bwrap: &mut Command, source: &Path, target: &Path) {
    match source.read_link() {
        Ok(link) => bwrap.arg("--symlink").arg(link).arg(target),
        Err(_) => bwrap.arg("--ro-bind-try").arg(source).arg(target),
    };
}

/// Shows this machine's programs and libraries.
pub fn mount_host(bwrap: &mut Command) {
    for folder in ["/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64"].map(Path::new) {
        mount(bwrap, folder, folder);
    }
    mount_settings(bwrap, &SETTINGS);
}

/// Shows these entries of `/etc` read-only.
pub fn mount_settings(bwrap: &mut Command, names: &[&str]) {
    for path in names.iter().map(|name| Path::new("/etc").join(name)) {
        bwrap.arg("--ro-bind-try").args([&path, &path]);
    }
}

/// This process's `PATH` with one more folder.
pub fn in_front_of_path(folder: &Path) -> OsString {
    let mut path = folder.as_os_str().to_owned();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap_or_else(|| SYSTEM_PATH.into()));
    path
}
