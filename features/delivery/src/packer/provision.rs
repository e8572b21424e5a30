//! Runs provisioners on a machine.

use super::expand::{PATH, VARS};
use super::provisioner::{Ansible, Kind, Provisioner, Shell};
use super::ssh::Machine;
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{program, tree};
use regrow_text::shell::quoted;
use serde_json::{Map, Value, json};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Stdio;

/// The exit code of `ssh` itself.
const DISCONNECTED: i32 = 255;

impl Machine<'_> {
    pub(super) fn provision(&self, provisioner: &Provisioner) -> Result<()> {
        std::thread::sleep(provisioner.pause_before);
        let attempt = || self.wait().and_then(|()| self.step(&provisioner.kind));
        let again = |result: Result<()>, _| {
            result.inspect_err(|why| self.log.say(format!("{why}; it is tried again"))).or_else(|_| attempt())
        };
        (0..provisioner.retries).fold(attempt(), again)?;
        std::thread::sleep(provisioner.pause_after);
        Ok(())
    }

    /// EC2 writes the name of the key pair behind its key. Root's copy is removed only where `sudo` allows that.
    pub(super) fn remove_key(&self, name: &str) -> Result<()> {
        let remove = format!("[ ! -e ~/.ssh/authorized_keys ] || sed -i '/ {name}$/d' ~/.ssh/authorized_keys");
        program::output(&mut self.command(&format!("sudo -nH sh -c {}; {remove}", quoted(&remove)), false), "")
            .map(drop)
    }

    fn variables<'a>(&'a self, shell: &'a Shell) -> impl Iterator<Item = (&'a str, &'a str)> {
        let given = [("PACKER_BUILD_NAME", self.log.builder), ("PACKER_BUILDER_TYPE", "amazon-ebs")];
        given.into_iter().chain(shell.environment.iter().map(|(name, value)| (&**name, &**value)))
    }

    fn local_shell(&self, shell: &Shell, script: &str) -> Result<()> {
        tree::write(self.folder, "local", script, true)?;
        let mut command = self.scratch.command("sh");
        command.args(["-c", r#""$0""#]).arg(self.folder.join("local")).envs(self.variables(shell)).stdin(Stdio::null());
        match self.logged(&mut command)? {
            ended if ended.code().is_some_and(|code| shell.exit_codes.contains(&code.to_string())) => Ok(()),
            ended => Err(Error::Failed(format!("the script failed with {}", program::ending(ended)))),
        }
    }

    fn step(&self, kind: &Kind) -> Result<()> {
        match kind {
            Kind::Steps(steps) => steps.iter().try_for_each(|step| self.step(step)),
            Kind::LocalShell(shell) => shell.scripts.iter().try_for_each(|script| self.local_shell(shell, script)),
            Kind::Shell(shell) => shell.scripts.iter().try_for_each(|script| self.shell(shell, script)),
            Kind::File { source, is_content, destination } => self.upload(source, *is_content, destination),
            Kind::Ansible(ansible) => self.ansible(ansible),
        }
    }

    /// The command goes there as a file too, because its variables can be secrets.
    fn shell(&self, shell: &Shell, script: &str) -> Result<()> {
        let path = format!("{}/{}.sh", shell.folder, self.folder.file_name().unwrap_or_default().display());
        let variables: Vec<String> =
            self.variables(shell).map(|(name, value)| format!("{name}={}", quoted(value))).collect();
        let command = shell.command.replace(PATH, &path).replace(VARS, &variables.join(" "));
        let (script_file, command_file) = (quoted(&path), quoted(&format!("{path}.run")));
        for (text, file, mode) in [(script, &script_file, 755), (&*command, &command_file, 600)] {
            tree::write(self.folder, "upload", text, false)?;
            self.send(&self.folder.join("upload"), &format!("umask 077 && cat >{file} && chmod {mode} {file}"))?;
        }
        let line = format!("exec \"${{SHELL:-sh}}\" {command_file}");
        let ended = self.logged(&mut self.command(&line, self.settings.has_terminal))?;
        match ended.code() {
            Some(code) if shell.exit_codes.contains(&code.to_string()) => {}
            Some(DISCONNECTED) if shell.expects_disconnect => self.wait()?,
            Some(DISCONNECTED) => {
                return Err(Error::Failed("the connection was lost: for a reboot, set `expect_disconnect`".to_owned()));
            }
            _ => return Err(Error::Failed(format!("the script failed with {}", program::ending(ended)))),
        }
        // They must not get into the image. The script may have begun a reboot.
        let remove = || program::output(&mut self.command(&format!("rm -f {script_file} {command_file}"), false), "");
        remove().or_else(|_| self.wait().and_then(|()| remove())).map(drop)
    }

    fn upload(&self, source: &Path, is_content: bool, destination: &str) -> Result<()> {
        self.log.say(format!("uploading {} to {destination}", source.display()));
        let name = source.file_name().unwrap_or_default().to_string_lossy();
        // The shell finds `~` only without quotes, and begins in that folder anyway.
        let target = quoted(&destination.strip_prefix("~/").map_or(destination.to_owned(), |rest| format!("./{rest}")));
        if !source.is_dir() {
            let mode = source.metadata().cannot("read", source)?.mode() & 0o777;
            let mode = format!(r#" && {{ [ ! -O "$to" ] || chmod {mode:o} "$to"; }}"#);
            return self.send(
                source,
                &format!(r#"to={target}; [ ! -d "$to" ] || to=$to/{}; cat >"$to"{mode}"#, quoted(&name)),
            );
        }
        let archive = self.folder.join("upload");
        pack(source, &tree::list_all(source)?, &archive).cannot("pack", source)?;
        let target = if is_content { target } else { format!("{target}/{}", quoted(&name)) };
        self.send(&archive, &format!("mkdir -p {target} && tar -xmof - -C {target}"))
    }

    fn ansible(&self, ansible: &Ansible) -> Result<()> {
        // Ansible takes the quotes off a value that begins and ends with one.
        let word = |option: String| if option == "-o" { option } else { quoted(&option) };
        let options: Vec<String> = self.options().into_iter().map(word).collect();
        let host = json!({
            "ansible_host": self.address,
            "ansible_port": self.settings.port,
            "ansible_user": ansible.user.as_ref().unwrap_or(&self.settings.user),
            "ansible_ssh_private_key_file": self.key.to_string_lossy(),
            "ansible_ssh_args": options.join(" "),
            "packer_build_name": self.log.builder,
            "packer_builder_type": "amazon-ebs",
        });
        let groups = ansible.groups.iter().map(|group| (group.clone(), json!({"hosts": {&ansible.host: null}})));
        let inventory =
            json!({"all": {"hosts": {&ansible.host: host}, "children": groups.collect::<Map<String, Value>>()}});
        tree::write(self.folder, "inventory.json", &inventory.to_string(), false)?;
        let mut playbook = self.scratch.command("ansible-playbook");
        playbook
            .arg("--inventory")
            .arg(self.folder.join("inventory.json"))
            .args(&ansible.arguments)
            .arg(&ansible.playbook);
        playbook.env("ANSIBLE_LOCAL_TEMP", self.folder).envs(ansible.environment.iter().cloned()).stdin(Stdio::null());
        match self.logged(&mut playbook)? {
            ended if ended.success() => Ok(()),
            ended => Err(Error::Failed(format!("ansible-playbook failed with {}", program::ending(ended)))),
        }
    }
}

/// With the files' own modes. A relative link out of the folder would lead nowhere on the machine, so it is followed.
fn pack(folder: &Path, listing: &tree::Listing, archive: &Path) -> std::io::Result<()> {
    let (mut tar, folder) = (tar::Builder::new(std::fs::File::create(archive)?), folder.canonicalize()?);
    for (path, entry) in listing {
        let file = folder.join(path);
        let leads_out = matches!(entry, tree::Entry::Link(to) if to.is_relative())
            && file.canonicalize().is_ok_and(|it| !it.starts_with(&folder));
        tar.follow_symlinks(leads_out);
        if leads_out && file.is_dir() {
            tar.append_dir_all(path, file)?
        } else {
            tar.append_path_with_name(file, path)?
        }
    }
    tar.finish()
}
