//! Runs a build's command where it sees only what it declares.
//!
//! `/work` has the inputs, `/tools/NAME` each tool, and `/usr` this machine's libraries. The folders of programs have only the
//! declared ones and [`BASIC`].

use super::Builder;
use super::inputs::{Inputs, locate};
use crate::tool::{self, Installed, Layout, WORK};
use regrow_build::bwrap::{NETWORK_SETTINGS, SYSTEM_PATH, in_front_of_path, mount, mount_host, mount_settings};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::scratch::MARK;
use regrow_build::{program, tree};
use regrow_model::Name;
use regrow_model::spec::{Build, Sandbox};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The shell tools that every build has.
const BASIC: &str = "[ awk basename bash cat chmod cmp comm cp cut date diff dirname du echo env expr false find grep gzip \
    head id install ln ls mkdir mktemp mv od printf pwd readlink realpath rm rmdir sed seq sh sha256sum sleep sort stat tail \
    tar tee test touch tr true uname uniq wc xargs";

/// The same user on every machine.
const PASSWD: &str = "root:x:0:0::/:/bin/sh\nbuild:x:1000:1000::/tmp:/bin/sh\n";
const GROUP: &str = "root:x:0:\nbuild:x:1000:\n";

/// `folder`: the copy of the inputs; without a sandbox, the spec's folder.
pub(super) fn run(builder: &Builder<'_>, build: &Build, inputs: &Inputs<'_>, folder: &Path) -> Result<()> {
    let tools = build.tools.iter().filter_map(|name| builder.spec.tools.get_key_value(name));
    let tools = tools.map(|(name, it)| Ok((name, tool::install(builder.scratch.cache(), name, it)?)));
    let tools = tools.collect::<Result<Vec<_>>>()?;
    let directory = build.directory.as_deref().unwrap_or(".");
    if !folder.join(directory).is_dir() {
        return Err(Error::Input(format!("its directory `{directory}` is not among its inputs")));
    }
    let (mut command, help) = match build.sandbox {
        Sandbox::None => (open(builder, inputs, &tools, &folder.join(directory))?, ""),
        Sandbox::Full | Sandbox::Network => {
            let help = "; if a file or a program is missing above, declare it in `inputs` or `programs`";
            (closed(builder, build, inputs, &tools, folder)?, help)
        }
    };
    command.args(["-c", r#"umask 022 && exec "$@""#, "sh"]).args(&build.command).envs(&inputs.environment);
    command.envs(build.secrets.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    match program::status(&mut command)? {
        ended if ended.success() => Ok(()),
        ended => Err(Error::Failed(format!("`{}` failed with {}{help}", build.command[0], program::ending(ended)))),
    }
}

/// A shell with the caller's environment.
fn open(builder: &Builder<'_>, inputs: &Inputs<'_>, tools: &[(&Name, Installed)], directory: &Path) -> Result<Command> {
    let mut folders = Vec::new();
    for (_, tool) in tools {
        if let Layout::Archive(bin) = tool.layout {
            folders.push(tool.folder.join(bin));
        }
    }
    folders.push(links(builder, &inputs.programs)?);
    let folders = std::env::join_paths(folders).map_err(|error| Error::Failed(format!("cannot set PATH: {error}")))?;
    let mut shell = builder.scratch.command("/bin/sh");
    shell.current_dir(directory).env("PATH", in_front_of_path(folders.as_ref()));
    Ok(shell)
}

/// A shell in `bwrap`. Variables are passed in its environment, because other users can read its arguments.
fn closed(
    builder: &Builder<'_>,
    build: &Build,
    inputs: &Inputs<'_>,
    tools: &[(&Name, Installed)],
    folder: &Path,
) -> Result<Command> {
    let mut bwrap = Command::new(regrow_build::bwrap::locate().unwrap_or_else(|| "bwrap".into()));
    bwrap.env_clear().env(MARK, builder.scratch.root());
    bwrap.envs([("HOME", "/tmp"), ("LANG", "C.UTF-8"), ("TZ", "UTC"), ("SOURCE_DATE_EPOCH", &tree::EPOCH.to_string())]);
    bwrap.args(["--unshare-all", "--unshare-user", "--uid", "1000", "--gid", "1000", "--hostname", "build"]);
    bwrap.args(["--die-with-parent", "--new-session", "--cap-drop", "ALL", "--unsetenv", MARK]);
    let (mut path, mut system_path, mut image) = (String::new(), SYSTEM_PATH, None);
    for (name, tool) in tools {
        match &tool.layout {
            Layout::Archive(bin) => {
                mount(&mut bwrap, &tool.folder, &Path::new("/tools").join(name.as_str()));
                path += &format!("/tools/{name}/{bin}:");
            }
            Layout::Image(environment) => {
                bwrap.envs(environment.iter().cloned());
                system_path = environment.iter().find(|(name, _)| name == "PATH").map_or(SYSTEM_PATH, |(_, it)| it);
                image = Some(tool);
            }
        }
    }
    match image {
        Some(image) => image.mount_root(&mut bwrap)?,
        None => mount_system(builder, inputs, &mut bwrap)?,
    }
    if build.sandbox == Sandbox::Network {
        bwrap.arg("--share-net");
        match image {
            Some(image) => image.mount_resolver(&mut bwrap),
            None => mount_settings(&mut bwrap, &NETWORK_SETTINGS),
        }
    }
    bwrap.args(["--proc", "/proc", "--dev", "/dev", "--bind"]).arg(builder.scratch.folder("home")?).arg("/tmp");
    bwrap.arg("--bind").arg(folder).arg(WORK);
    if !inputs.environment.contains_key("PATH") {
        bwrap.args(["--setenv", "PATH", &(path + system_path)]);
    }
    bwrap
        .arg("--chdir")
        .arg(Path::new(WORK).join(build.directory.as_deref().unwrap_or(".")).components().as_path())
        .args(["--", "/bin/sh"]);
    Ok(bwrap)
}

fn mount_system(builder: &Builder<'_>, inputs: &Inputs<'_>, bwrap: &mut Command) -> Result<()> {
    mount_host(bwrap);
    let is_real = |folder: &&Path| folder.is_dir() && !folder.is_symlink();
    let hidden: Vec<&Path> =
        SYSTEM_PATH.split(':').chain(["/usr/src", "/usr/local/src"]).map(Path::new).filter(is_real).collect();
    bwrap.args(hidden.iter().flat_map(|folder| [Path::new("--tmpfs"), folder]));

    let mut programs: BTreeMap<&str, PathBuf> =
        BASIC.split_whitespace().filter_map(|name| Some((name, locate(name, SYSTEM_PATH)?))).collect();
    programs.extend(inputs.programs.clone());
    // Each stays at its real path, from which it finds its own files.
    let mut shown: BTreeMap<PathBuf, &Path> = BTreeMap::new();
    for file in programs.values().filter(|file| hidden.iter().any(|folder| file.starts_with(folder))) {
        shown.insert(file.clone(), file);
    }
    for (name, file) in &programs {
        for folder in ["/usr/bin", "/bin"].map(Path::new).into_iter().filter(is_real) {
            shown.entry(folder.join(name)).or_insert(file);
        }
    }
    for (path, file) in shown {
        let is_link = path != file && file.starts_with("/usr");
        bwrap.arg(if is_link { "--symlink" } else { "--ro-bind" }).arg(file).arg(path);
    }

    let etc = builder.scratch.folder("etc")?;
    for (name, text) in [("passwd", PASSWD), ("group", GROUP), ("hosts", "127.0.0.1 localhost build\n::1 localhost\n")]
    {
        tree::write(&etc, name, text, false)?;
        mount(bwrap, &etc.join(name), &Path::new("/etc").join(name));
    }
    Ok(())
}

/// A folder in which `regrow` is the program that runs, if the build uses it.
fn links(builder: &Builder<'_>, programs: &BTreeMap<&str, PathBuf>) -> Result<PathBuf> {
    let folder = builder.scratch.folder("bin")?;
    if let Some(own) = programs.get("regrow") {
        std::os::unix::fs::symlink(own, folder.join("regrow")).cannot("write to", &folder)?;
    }
    Ok(folder)
}
