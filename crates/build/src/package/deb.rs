//! The `.deb`. Source: deb-control(5), and chapter 6 of Debian's policy for the scripts.

use super::{Format, Package, service};
use crate::app::Staged;
use crate::error::Result;
use crate::tree::{self, Entry};
use crate::{Scratch, program};
use std::path::PathBuf;

/// The errors that lintian finds in wheels, modules, run-times, and pages that load a script from elsewhere.
const OF_DEPENDENCIES: &str = "custom-library-search-path embedded-library lengthy-symlink library-not-linked-against-libc \
    missing-dep-for-interpreter package-contains-eslint-config-file package-contains-npm-ignore-file \
    privacy-breach-uses-embedded-file python3-script-but-no-python3-dep shared-library-is-executable statically-linked-binary \
    symlink-contains-spurious-segments unstripped-binary-or-object wrong-path-for-interpreter";

pub(super) fn build(scratch: &Scratch, package: &Package, staged: &Staged, time: u64) -> Result<PathBuf> {
    let (Package { version, maintainer, .. }, name) = (package, &package.app.name);
    let architecture = match std::env::consts::ARCH {
        _ if !staged.is_native => "all",
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "arm" => "armhf",
        "x86" => "i386",
        "powerpc64" => "ppc64el",
        other => other,
    };
    add_documents(scratch, package, staged, time)?;
    // Not the blocks on this disk, which depend on its file system.
    let kib = |(path, entry): (PathBuf, Entry)| match entry {
        Entry::File { .. } => staged.root.join(path).metadata().map_or(0, |file| file.len().div_ceil(1024)),
        Entry::Folder | Entry::Link(_) => 1,
    };
    let size: u64 = tree::list_all(&staged.root)?.into_iter().map(kib).sum();
    let control = format!(
        "Package: {name}\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: {maintainer}\n\
         Installed-Size: {size}\nDepends: {}\nSection: misc\nPriority: optional\nDescription: The app {name}\n \
         Its files are in /opt/{name}. The command of the same name runs it.\n",
        package.dependencies(Format::Deb, staged)
    );
    let folder = staged.root.join("DEBIAN");
    tree::write(&folder, "control", &control, false)?;
    tree::set_mode(&folder, &Entry::Folder)?;
    tree::write(&folder, "conffiles", &format!("/etc/default/{name}\n"), false)?;
    for (script, line) in [
        ("preinst", r#"if [ "$1" = install ] && [ -z "${2-}" ]; then prepare; fi"#),
        ("postinst", r#"if [ "$1" = configure ]; then set_up; restart; fi"#),
        ("prerm", r#"if [ "$1" = remove ]; then stop; fi"#),
        ("postrm", r#"if [ "$1" = purge ]; then rm -rf "/etc/$app/conf.d"; rmdir "/etc/$app" 2>/dev/null || true; fi"#),
    ] {
        tree::write(
            &folder,
            script,
            &format!(
                "#!/bin/sh\nset -e\n{}{line}\n",
                service::functions(&package.app, staged, !package.has_chosen_user)
            ),
            true,
        )?;
    }
    let file = scratch.root().join(format!("{name}_{version}_{architecture}.deb"));
    let mut dpkg = scratch.command("dpkg-deb");
    // Every version of dpkg reads gzip, and its bytes do not depend on the number of cores.
    dpkg.args(["--root-owner-group", "-Zgzip", "-z6", "--build"]).args([&staged.root, &file]);
    program::output(dpkg.env("SOURCE_DATE_EPOCH", time.to_string()), "")?;
    tree::remove(&folder)?;
    tree::remove(&staged.root.join("usr/share"))?;
    Ok(file)
}

/// The files that Debian's policy asks of every package.
fn add_documents(scratch: &Scratch, package: &Package, staged: &Staged, time: u64) -> Result<()> {
    let (Package { version, maintainer, .. }, name, root) = (package, &package.app.name, &staged.root);
    let date = super::repository::date(time).replace("UTC", "+0000");
    let folder = format!("usr/share/doc/{name}");
    let changes =
        format!("{name} ({version}) stable; urgency=medium\n\n  * Version {version}.\n\n -- {maintainer}  {date}\n");
    tree::write(root, &format!("{folder}/changelog"), &changes, false)?;
    program::output(scratch.command("gzip").arg("-9n").arg(root.join(&folder).join("changelog")), "")?;
    let terms = format!(
        "Copyright: the authors of {name} and of its dependencies.\nTheir licences are among their files in /opt/{name}.\n"
    );
    tree::write(root, &format!("{folder}/copyright"), &terms, false)?;
    let overrides = String::from_iter(OF_DEPENDENCIES.split(' ').map(|tag| format!("{tag} *opt/{name}/*\n")));
    tree::write(
        root,
        &format!("usr/share/lintian/overrides/{name}"),
        &format!("# Dependencies are packed as their makers publish them.\n{overrides}"),
        false,
    )?;
    tree::list(root, "usr/share".as_ref(), &|_| false)?
        .iter()
        .try_for_each(|(path, entry)| tree::set_mode(&root.join(path), entry))
}
