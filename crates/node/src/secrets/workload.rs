//! The secrets of an instance: in its variables, or in files `INSTANCE.INCARNATION/VARIABLE` of the folder in memory.

use super::{MemoryFolder, SecretReader};
use crate::error::io_error;
use crate::release::Release;
use regrow_model::container::Mount;
use regrow_model::observed::WorldError;
use regrow_model::{InstanceId, Workload};
use regrow_text::Secret;
use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::Path;

/// Where a container has the files, as with Docker's own secrets.
const INSIDE: &str = "/run/secrets";

/// Puts the secrets into a workload that is about to start, and returns the values to mask in its output. Its files go
/// into `folder`. Blocks.
pub(crate) fn fill_workload(
    workload: &mut Workload,
    folder: &str,
    reader: &SecretReader,
    memory: &MemoryFolder,
) -> Result<Vec<Secret>, WorldError> {
    let mut values = Vec::new();
    for (name, variable) in workload.secrets().clone() {
        let value = reader.read(&variable.secret)?;
        let text =
            if variable.file { add_file(workload, memory, folder, &name, &value)? } else { value.expose().to_owned() };
        let environment = match workload {
            Workload::Process(process) => &mut process.environment,
            Workload::Docker(container) => &mut container.environment,
        };
        match variable.inline.map(|encoding| super::encoded(&text, encoding)) {
            Some(text) => environment.values_mut().for_each(|other| *other = other.replace(&name, &text)),
            None => drop(environment.insert(name, text)),
        }
        values.push(value);
    }
    if let Workload::Process(process) = workload {
        values.extend(Release::around(&process.directory).iter().flat_map(Release::decrypted));
    }
    Ok(values)
}

/// The folder of an incarnation's files.
pub(crate) fn folder_of(instance: &InstanceId, incarnation: u64) -> String {
    format!("{instance}.{incarnation}")
}

/// Removes the files of the instances and incarnations that `which` chooses.
pub(crate) fn remove_files(memory: &MemoryFolder, which: impl Fn(&InstanceId, u64) -> bool) {
    let parse = |name: &str| name.split_once('.').and_then(|(id, number)| id.parse().ok().zip(number.parse().ok()));
    memory.remove(|name| parse(name).is_some_and(|(instance, incarnation)| which(&instance, incarnation)));
}

/// Returns the path at which the program finds the file. `${NAME}` in its command becomes that path.
fn add_file(
    workload: &mut Workload,
    memory: &MemoryFolder,
    folder: &str,
    name: &str,
    value: &Secret,
) -> Result<String, WorldError> {
    let (path, words): (_, Vec<&mut String>) = match workload {
        Workload::Process(process) => {
            let user = crate::owner::of_process(process)?;
            let folder = memory.create(folder, 0o711)?;
            if let Some(sandbox) = &mut process.sandbox {
                sandbox.paths.push(folder.display().to_string());
            }
            (write(&folder, name, value, 0o400, user)?, process.command.iter_mut().collect())
        }
        Workload::Docker(container) => {
            // Any user inside may read it. On the node, its folder keeps others out.
            let (source, target) =
                (write(&memory.create(folder, 0o700)?, name, value, 0o444, None)?, format!("{INSIDE}/{name}"));
            container.mounts.push(Mount { source, target: target.clone(), read_only: true, is_data: false });
            (target, container.entrypoint.iter_mut().chain(&mut container.command).collect())
        }
    };
    words.into_iter().for_each(|word| *word = word.replace(&format!("${{{name}}}"), &path));
    Ok(path)
}

fn write(folder: &Path, name: &str, value: &Secret, mode: u32, owner: Option<u32>) -> Result<String, WorldError> {
    if name.contains('/') {
        return Err(io_error(
            format!("cannot write the variable {name:?}"),
            &std::io::ErrorKind::InvalidFilename.into(),
        ));
    }
    let path = folder.join(name);
    regrow_sys::file::replace_with(&path, |file| {
        file.write_all(value.expose().as_bytes())?;
        file.set_permissions(Permissions::from_mode(mode))?;
        fchown(file, owner, None)
    })
    .map(|()| path.display().to_string())
    .map_err(|source| io_error(format!("cannot write {}", path.display()), &source))
}
