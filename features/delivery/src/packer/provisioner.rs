//! The settings of provisioners. As in Packer, their paths begin at the working directory.

use super::expand::{PATH, VARS};
use super::fields::Fields;
use crate::error::{Error, Result};
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) struct Provisioner {
    pub(super) pause_before: Duration,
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
            "file" => {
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
                return Err(Error::Input(format!("the type `{other}` is not supported: use shell, file or ansible")));
            }
        };
        let pause_before = fields.duration("pause_before")?.unwrap_or_default();
        fields.end().map(|()| Provisioner { pause_before, kind })
    }
}

pub(super) fn existing(path: &Path) -> Result<PathBuf> {
    let help = "paths begin at the working directory, or at {{template_dir}}";
    let found = std::path::absolute(path).ok().filter(|path| path.exists());
    found.ok_or_else(|| Error::Input(format!("there is no file {}: {help}", path.display())))
}

fn shell(fields: &mut Fields) -> Result<Shell> {
    let (inline, files) = (fields.list("inline")?, [fields.list("script")?, fields.list("scripts")?].concat());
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
