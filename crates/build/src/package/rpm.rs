//! The `.rpm`.
//!
//! In an upgrade rpm runs the old version's `%preun` after the new one's `%post`, with 1 as its argument. So services stop
//! only if that is 0, and restart in `%posttrans`, which comes last.

use super::{Format, Package, service};
use crate::app::Staged;
use crate::error::{Cannot, Result};
use crate::{Scratch, program, tree};
use std::os::fd::AsRawFd;
use std::path::PathBuf;

/// The files are packed as they are, and nothing of this machine gets into the package.
const MACROS: [&str; 11] = [
    "__os_install_post %{nil}",
    "__spec_install_post %{nil}",
    "__check_files %{nil}",
    "debug_package %{nil}",
    "_build_id_links none",
    "_binary_payload w6.gzdio",
    "_buildhost localhost",
    "source_date_epoch_from_changelog 0",
    "use_source_date_epoch_as_buildtime 1",
    "clamp_mtime_to_source_date_epoch 1",
    "_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm",
];

pub(super) fn build(scratch: &Scratch, package: &Package, staged: &Staged, time: u64) -> Result<PathBuf> {
    let (Package { version, maintainer, .. }, name) = (package, &package.app.name);
    let architecture = match std::env::consts::ARCH {
        _ if !staged.is_native => "noarch",
        "arm" => "armv7hl",
        "x86" => "i686",
        "powerpc64" => "ppc64le",
        other => other,
    };
    let functions = service::functions(&package.app, staged, !package.has_chosen_user);
    let [maintainer, functions] = [maintainer, &functions].map(|text| text.replace('%', "%%"));
    let requires = package.dependencies(Format::Rpm, staged);
    let units = service::UNITS;
    let spec = format!(
        "Name: {name}\nVersion: {version}\nRelease: 1\nSummary: The app {name}\nLicense: Unspecified\n\
         Packager: {maintainer}\nBuildArch: {architecture}\nAutoReqProv: no\nRequires: {requires}\n\n\
         %description\nThe app {name}\n\n\
         %install\nmkdir -p \"$RPM_BUILD_ROOT\"\ncp -a \"$STAGED/.\" \"$RPM_BUILD_ROOT\"\n\n\
         %pre\n{functions}if [ \"$1\" = 1 ]; then prepare; fi\n\n\
         %post\n{functions}set_up\n\n\
         %preun\n{functions}if [ \"$1\" = 0 ]; then stop; fi\n\n\
         %posttrans\n{functions}restart\n\n\
         %files\n%defattr(-,root,root,-)\n/opt/{name}\n/usr/bin/{name}\n/{units}/*.service\n\
         %config(noreplace) %verify(not group) %attr(640,root,root) /etc/default/{name}\n"
    );
    let top = scratch.folder("rpm")?;
    tree::write(&top, "app.spec", &spec, false)?;
    let mut rpmbuild = scratch.command("rpmbuild");
    // Without the user's ~/.rpmmacros.
    rpmbuild.env("HOME", &top).env("STAGED", &staged.root).env("SOURCE_DATE_EPOCH", time.to_string());
    // rpmbuild does not quote its folders for the shell, and the cache's path may have spaces.
    let handle = std::fs::File::open(&top).cannot("open", &top)?;
    let short = format!("/proc/{}/fd/{}", std::process::id(), handle.as_raw_fd());
    let folders = ["_topdir", "_tmppath", "_rpmdir", "_dbpath"].map(|name| format!("{name} {short}"));
    rpmbuild.args(MACROS.into_iter().chain(folders.iter().map(String::as_str)).flat_map(|it| ["--define", it]));
    program::output(rpmbuild.args(["--quiet", "--nodeps", "-bb"]).arg(top.join("app.spec")), "")?;
    Ok(top.join(format!("{name}-{version}-1.{architecture}.rpm")))
}
