//! The settings of provisioners. As in Packer, their paths begin at the working directory.

use super::expand::{PATH, VARS};
use super::fields::Fields;
use regrow_build::error::{Error, Result};
use regrow_text::shell::quoted;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) struct Provisioner {
    pub(super) pause_before: Duration,
    pub(super) pause_after: Duration,
    pub(super) retries: u32,
    pub(super) kind: Kind,
}

pub(super) enum Kind {
    Shell(Shell),
    File {
        source: PathBuf,
        /// The source is a folder with a slash at its end: what is in it is copied.
        is_content: bool,
        destination: String,
    },
    Ansible(Ansible),
    /// On the machine that builds.
    LocalShell(Shell),
    /// The steps that `ansible-local` stands for.
    Steps(Vec<Kind>),
}

pub(super) struct Shell {
    /// Their texts.
    pub(super) scripts: Vec<String>,
    pub(super) environment: Vec<(String, String)>,
    /// With [`VARS`] and [`PATH`].
    pub(super) command: String,
    pub(super) folder: String,
    pub(super) exit_codes: Vec<String>,
    pub(super) expects_disconnect: bool,
}

pub(super) struct Ansible {
    pub(super) playbook: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) environment: Vec<(String, String)>,
    pub(super) user: Option<String>,
    pub(super) host: String,
    pub(super) groups: Vec<String>,
}

impl Provisioner {
    pub(super) fn read(mut fields: Fields) -> Result<Provisioner> {
        let kind = match fields.required("type")?.as_str() {
            "shell" => Kind::Shell(shell(&mut fields)?),
            "shell-local" => {
                fields.allow_only(&[("execute_command", "")])?;
                Kind::LocalShell(shell(&mut fields)?)
            }
            "ansible-local" => Kind::Steps(ansible_local(&mut fields)?),
            "file" => {
                fields.allow_only(&[
                    ("direction", "upload"),
                    ("generated", "false"),
                    ("sources", ""),
                    ("content", ""),
                ])?;
                let (source, destination) = (fields.required("source")?, fields.required("destination")?);
                Kind::File { source: existing(source.as_ref())?, is_content: source.ends_with('/'), destination }
            }
            "ansible" => {
                // Ansible always connects by itself.
                fields.take("use_proxy");
                Kind::Ansible(Ansible {
                    playbook: existing(fields.required("playbook_file")?.as_ref())?,
                    arguments: fields.list("extra_arguments")?,
                    environment: environment(&mut fields, "ansible_env_vars")?,
                    user: fields.text("user")?,
                    host: fields.text("host_alias")?.unwrap_or_else(|| "default".to_owned()),
                    groups: fields.list("groups")?,
                })
            }
            other => {
                return Err(Error::Unsupported(format!("the type `{other}` is not supported")));
            }
        };
        let pause_before = fields.duration("pause_before")?.unwrap_or_default();
        let pause_after = fields.duration("pause_after")?.unwrap_or_default();
        let retries = fields.parsed("max_retries", "a number", |text| text.parse().ok())?.unwrap_or(0);
        fields.end().map(|()| Provisioner { pause_before, pause_after, retries, kind })
    }
}

pub(super) fn existing(path: &Path) -> Result<PathBuf> {
    let help = "paths begin at the working directory, or at {{template_dir}}";
    let found = std::path::absolute(path).ok().filter(|path| path.exists());
    found.ok_or_else(|| Error::Input(format!("there is no file {}: {help}", path.display())))
}

/// Uploads the playbooks with their roles and variables, and runs the machine's own Ansible.
fn ansible_local(fields: &mut Fields) -> Result<Vec<Kind>> {
    fields.allow_only(&[("playbook_files", "")])?;
    let named = fields.text("staging_directory")?;
    let cleans = fields.flag("clean_staging_directory")?.unwrap_or(named.is_none());
    let stage = named.unwrap_or_else(|| "/tmp/packer-provisioner-ansible-local".to_owned());
    let script = |line: String| shell(&mut Fields::of(serde_json::json!({"inline": line}))?).map(Kind::Shell);
    let mut steps = vec![script(format!("mkdir -p {}", quoted(&stage)))?];
    // Each returns the names of its files.
    let mut upload = |key: &str, folder: &str, is_content: bool| {
        let add = |path: String| {
            let source = existing(path.as_ref())?;
            let name = quoted(&source.file_name().unwrap_or_default().to_string_lossy());
            steps.push(Kind::File { source, is_content, destination: format!("{stage}/{folder}") });
            Ok(name)
        };
        fields.list(key)?.into_iter().map(add).collect::<Result<Vec<_>>>()
    };
    for (key, folder, is_content) in [
        ("playbook_dir", "", true),
        ("group_vars", "group_vars", true),
        ("host_vars", "host_vars", true),
        ("role_paths", "roles", false),
        ("playbook_paths", "playbooks", false),
    ] {
        upload(key, folder, is_content)?;
    }
    let playbook = upload("playbook_file", "", false)?
        .pop()
        .ok_or_else(|| Error::Input("`playbook_file` is missing".to_owned()))?;
    let (inventory, galaxy) = (upload("inventory_file", "", false)?.pop(), upload("galaxy_file", "", false)?.pop());
    let hosts =
        String::from_iter(fields.ids("inventory_groups")?.iter().map(|group| format!("[{group}]\n127.0.0.1\n")));
    let mut lines =
        vec![format!("cd {}", quoted(&stage)), format!("printf '%s\\n' 127.0.0.1 {} >packer-hosts", quoted(&hosts))];
    lines.extend(galaxy.map(|file| format!("ANSIBLE_ROLES_PATH=roles ansible-galaxy install -r {file}")));
    // As in Packer, these two are for the shell.
    let command = fields.text("command")?.unwrap_or_else(|| "ansible-playbook".to_owned());
    let arguments = fields.list("extra_arguments")?.join(" ");
    let variables = r#"-e "packer_build_name=$PACKER_BUILD_NAME packer_builder_type=$PACKER_BUILDER_TYPE""#;
    lines.push(format!(
        "{command} {playbook} {variables} {arguments} -c local -i {}",
        inventory.as_deref().unwrap_or("packer-hosts")
    ));
    steps.push(script(lines.join("\n"))?);
    steps.extend(cleans.then(|| script(format!("rm -rf {}", quoted(&stage)))).transpose()?);
    Ok(steps)
}

fn shell(fields: &mut Fields) -> Result<Shell> {
    // `ssh_timeout` takes its place.
    fields.take("start_retry_timeout");
    let (inline, files) = (
        [fields.list("inline")?, fields.list("command")?].concat(),
        [fields.list("script")?, fields.list("scripts")?].concat(),
    );
    let shebang = fields.text("inline_shebang")?.unwrap_or_else(|| "/bin/sh -e".to_owned());
    let scripts = match (inline.is_empty(), files.is_empty()) {
        (false, true) => vec![format!("#!{shebang}\n{}\n", inline.join("\n"))],
        (true, false) => {
            files.iter().map(|it| Ok(regrow_text::read(&existing(it.as_ref())?)?)).collect::<Result<_>>()?
        }
        _ => return Err(Error::Input("it needs either `inline`, or `script` or `scripts`".to_owned())),
    };
    let exit_codes = Some(fields.list("valid_exit_codes")?).filter(|codes| !codes.is_empty());
    Ok(Shell {
        scripts,
        environment: environment(fields, "environment_vars")?,
        command: fields.text("execute_command")?.unwrap_or_else(|| format!("{VARS} {PATH}")),
        folder: fields.text("remote_folder")?.unwrap_or_else(|| "/tmp".to_owned()),
        exit_codes: exit_codes.unwrap_or_else(|| vec!["0".to_owned()]),
        expects_disconnect: fields.flag("expect_disconnect")?.unwrap_or(false),
    })
}

fn environment(fields: &mut Fields, key: &str) -> Result<Vec<(String, String)>> {
    let is_name =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let pair = |(number, entry): (u32, String)| match entry.split_once('=') {
        Some((name, value)) if is_name(name) => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Error::Input(format!("entry {number} of `{key}` is not NAME=VALUE"))),
    };
    (1..).zip(fields.list(key)?).map(pair).collect()
}
