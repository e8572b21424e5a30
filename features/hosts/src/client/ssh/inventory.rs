//! Ansible's inventories, from where they are: files, folders of files, programs, and `group_vars/` and `host_vars/`
//! beside them. What they say is read by [`crate::decide::inventory`].
//!
//! Source: ansible-core, `inventory/manager.py` and `plugins/vars/host_group_vars.py`.

use crate::decide::inventory::{Inventory, InventoryError, Owner};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_node::error::{error, io_error};
use regrow_text::{EncodingError, FileError};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Names in an inventory folder that Ansible passes over: variables, and endings of what is mostly something else.
const NO_SOURCES: [&str; 3] = ["group_vars", "host_vars", "vars_plugins"];
const ENDINGS_PASSED_OVER: [&str; 13] =
    [".pyc", ".pyo", ".swp", ".bak", "~", ".rpm", ".md", ".txt", ".rst", ".orig", ".ini", ".cfg", ".retry"];
/// Those of them that people give to inventories.
const ENDINGS_TOLD: [&str; 3] = [".ini", ".cfg", ".txt"];
/// Endings of files with variables, in the order in which they are looked for.
const VARIABLES: [&str; 4] = ["", ".yml", ".yaml", ".json"];
/// Folders in folders.
const DEPTH_MAX: usize = 16;

/// Reads inventories; later ones win.
///
/// # Errors
/// `Refused` when an inventory program fails; else when something cannot be read or makes no sense, with file and line.
pub(crate) fn read(sources: &[PathBuf]) -> Result<Inventory, WorldError> {
    let mut inventory = Inventory::default();
    for source in sources {
        read_source(&mut inventory, source, 0)?;
    }
    inventory.settle().map_err(wrong)?;
    for (number, source) in sources.iter().enumerate() {
        let beside = if source.is_dir() { Some(source.as_path()) } else { source.parent() };
        read_variables(&mut inventory, number, beside.unwrap_or(Path::new("")))?;
    }
    Ok(inventory)
}

fn wrong(source: InventoryError) -> WorldError {
    error(WorldErrorKind::Other, source.to_string())
}

fn read_source(inventory: &mut Inventory, path: &Path, depth: usize) -> Result<(), WorldError> {
    if !path.is_dir() {
        return read_file(inventory, path);
    }
    if depth > DEPTH_MAX {
        return Err(error(WorldErrorKind::Other, format!("{}: folders are nested too deep", path.display())));
    }
    for name in names(path)? {
        let ending = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
        if !name.starts_with('.') && !NO_SOURCES.contains(&name.as_str()) && !ending(&ENDINGS_PASSED_OVER) {
            read_source(inventory, &path.join(&name), depth + 1)?;
        } else if ending(&ENDINGS_TOLD) {
            let path = path.join(&name);
            inventory.note(format!(
                "{} is not read: in a folder, Ansible passes over names that end with .ini, .cfg or .txt",
                path.display()
            ));
        }
    }
    Ok(())
}

/// The names in a folder, in their order.
fn names(folder: &Path) -> Result<Vec<String>, WorldError> {
    let cannot = |source| io_error(format!("cannot read {}", folder.display()), &source);
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(cannot)? {
        names.push(entry.map_err(cannot)?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

fn read_file(inventory: &mut Inventory, path: &Path) -> Result<(), WorldError> {
    let shown = path.display().to_string();
    let mut start = [0; 4];
    let cannot = |source| io_error(format!("cannot read {shown}"), &source);
    let count = std::fs::File::open(path).and_then(|mut file| file.read(&mut start)).map_err(cannot)?;
    let is_script = start[..count].starts_with(b"#!");
    let is_executable = rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok();
    // On file systems of Windows every file is executable; only a program begins like one.
    if is_executable && (is_script || start == *b"\x7FELF") {
        return read_program(inventory, path);
    }
    inventory.read(&shown, &read_text(path)?).map_err(|source| {
        let hint = if is_script { "; it begins as a program: make it executable, and it is run" } else { "" };
        error(WorldErrorKind::Other, format!("{source}{hint}"))
    })
}

/// Text as `regrow-text` reads it. Comments may be in another encoding, as Ansible lets them.
fn read_text(path: &Path) -> Result<String, WorldError> {
    let refused = |source: FileError| error(WorldErrorKind::Other, source.to_string());
    match regrow_text::read(path) {
        Err(FileError::Encoding { why: EncodingError::NotUtf8 { .. }, .. }) => {}
        read => return read.map_err(refused),
    }
    let bytes = std::fs::read(path).map_err(|source| io_error(format!("cannot read {}", path.display()), &source))?;
    let is_comment =
        |line: &[u8]| line.trim_ascii_start().starts_with(b"#") || line.trim_ascii_start().starts_with(b";");
    let kept = |line: &[u8]| if is_comment(line) && str::from_utf8(line).is_err() { Vec::new() } else { line.to_vec() };
    let lines: Vec<Vec<u8>> = bytes.split(|byte| *byte == b'\n').map(kept).collect();
    regrow_text::decode(lines.join(&b'\n')).map_err(|why| refused(FileError::Encoding { path: path.to_owned(), why }))
}

/// Asks an inventory program for all groups, and for each host whose variables it has not told with them.
fn read_program(inventory: &mut Inventory, path: &Path) -> Result<(), WorldError> {
    let shown = path.display().to_string();
    let hosts = inventory.read_list(&shown, &ask(path, &["--list"])?).map_err(wrong)?;
    for host in hosts {
        inventory.read_host(&shown, &host, &ask(path, &["--host", &host])?).map_err(wrong)?;
    }
    Ok(())
}

fn ask(path: &Path, words: &[&str]) -> Result<String, WorldError> {
    let shown = path.display();
    let refused = |what: String| error(WorldErrorKind::Refused, what);
    let program = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let output = Command::new(program).args(words).output().map_err(|source| {
        let start = std::fs::read(path).unwrap_or_default();
        let first = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let hint = if first.ends_with(b"\r") { "; its lines end as on Windows (CRLF): save it with LF" } else { "" };
        refused(format!("cannot run the inventory {shown}: {}{hint}", regrow_sys::error::reason(&source)))
    })?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(refused(format!("the inventory {shown} {} ended with {}: {said}", words.join(" "), output.status)));
    }
    regrow_text::decode(output.stdout).map_err(|why| refused(format!("what the inventory {shown} printed: {why}")))
}

/// Reads what `group_vars/` and `host_vars/` say of the groups and hosts that there are.
fn read_variables(inventory: &mut Inventory, source: usize, beside: &Path) -> Result<(), WorldError> {
    let (groups, hosts) = (beside.join("group_vars"), beside.join("host_vars"));
    let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect::<Vec<_>>();
    if groups.is_dir() {
        for name in owned(inventory.groups().collect()) {
            read_owned(inventory, source, &groups, Owner::Group(&name), &name)?;
        }
    }
    if hosts.is_dir() {
        for name in owned(inventory.hosts().collect()) {
            read_owned(inventory, source, &hosts, Owner::Host(&name), &name)?;
        }
    }
    Ok(())
}

/// `NAME/` with all its files, or the first of `NAME`, `NAME.yml`, `NAME.yaml` and `NAME.json`.
fn read_owned(
    inventory: &mut Inventory,
    source: usize,
    folder: &Path,
    owner: Owner<'_>,
    name: &str,
) -> Result<(), WorldError> {
    if name.starts_with('/') {
        return Ok(());
    }
    let mut found = VARIABLES.iter().map(|ending| folder.join(format!("{name}{ending}"))).filter(|path| path.exists());
    let Some(first) = found.next() else { return Ok(()) };
    for other in found {
        let (other, first) = (other.display(), first.display());
        inventory.note(format!("{other} is not read: Ansible passes over it, since there is {first}"));
    }
    let mut files = Vec::new();
    if first.is_dir() {
        files_below(&first, 0, &mut files)?
    } else {
        files.push(first)
    }
    files.iter().try_for_each(|file| {
        inventory.read_vars(source, owner, &file.display().to_string(), &read_text(file)?).map_err(wrong)
    })
}

fn files_below(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), WorldError> {
    for name in names(folder)? {
        let path = folder.join(&name);
        let ending = path.extension().map(|ending| format!(".{}", ending.to_string_lossy())).unwrap_or_default();
        if name.starts_with('.') || name.ends_with('~') {
            continue;
        }
        if path.is_dir() {
            if ending.is_empty() && depth < DEPTH_MAX {
                files_below(&path, depth + 1, files)?;
            }
        } else if VARIABLES.contains(&ending.as_str()) {
            files.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Inventories of every form, and what Ansible makes of them.
    const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/inventory/recorded");

    fn recorded() -> Value {
        let text = std::fs::read_to_string(format!("{FOLDER}/expected.json")).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    fn select(source: &str, pattern: &str) -> Result<Vec<crate::decide::Target>, String> {
        let inventory = read(&[Path::new(FOLDER).join(source)]).map_err(|error| error.text)?;
        inventory.select(&[pattern.to_owned()]).map_err(|error| error.to_string())
    }

    /// Shows that hosts, addresses, ports, users and key files are those of Ansible, in every form of inventory.
    #[test]
    fn inventories_mean_what_they_mean_to_ansible() {
        let recorded = recorded();
        let inventories = recorded["inventories"].as_object().unwrap();
        assert!(inventories.len() >= 40);
        for (source, expected) in inventories {
            let hosts = select(source, "all").unwrap_or_else(|error| panic!("{source}: {error}"));
            let reached = |host: &crate::decide::Target| {
                let address = host.address.as_ref().unwrap_or(&host.name);
                json!({"address": address, "port": host.port, "user": host.user, "identity": host.identity})
            };
            let mut hosts: Value = hosts.iter().map(|host| (host.name.clone(), reached(host))).collect();
            // `me@d` is an address with a user to `ssh`.
            if let Some(host) = hosts.get_mut("me@d") {
                assert_eq!(host.take(), json!({"address": "d", "port": null, "user": "me", "identity": null}));
                *host = expected["me@d"].clone();
            }
            assert_eq!(&hosts, expected, "{source}");
        }
    }

    /// Shows that patterns mean the same hosts as with Ansible.
    #[test]
    fn patterns_mean_what_they_mean_to_ansible() {
        for (pattern, expected) in recorded()["patterns"].as_object().unwrap() {
            let hosts = select("patterns/hosts", pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            let names: Vec<String> = hosts.into_iter().map(|host| host.name).collect();
            assert_eq!(&json!(names), expected, "{pattern}");
        }
    }

    /// Shows that the record is what the Ansible that is installed here says.
    #[test]
    fn the_record_is_true() {
        regrow_testing::needs!(Package("ansible-core"));
        let program = std::fs::read_to_string("/usr/bin/ansible-inventory").unwrap();
        let python = program.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or("/usr/bin/python3");
        let mut words = python.split_whitespace();
        let output = Command::new(words.next().unwrap())
            .args(words.chain(["-B", "record.py"]))
            .current_dir(FOLDER)
            .output()
            .unwrap();
        let said: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)));
        assert_eq!(said, recorded());
    }

    /// Shows that what is passed over, as Ansible does, is said, and that a program's failure is told in its own words.
    #[test]
    fn nothing_is_passed_over_in_silence() {
        let folder = read(&[Path::new(FOLDER).join("folders/several")]).unwrap();
        assert!(folder.notes()[0].contains("several/old.ini is not read: in a folder"), "{:?}", folder.notes());
        let first = read(&[Path::new(FOLDER).join("beside/first-found/hosts")]).unwrap();
        assert!(first.notes()[0].contains("web.yaml is not read"), "{:?}", first.notes());
        let refused = |name: &str| read(&[Path::new(FOLDER).join("refused").join(name)]).unwrap_err().text;
        assert!(refused("fails").ends_with("ended with exit status: 3: no cloud today\n"), "{}", refused("fails"));
        assert!(refused("says-hello").contains("says-hello: line 1: it printed no JSON"));
        assert!(refused("windows-lines").contains("its lines end as on Windows"));
    }
}
