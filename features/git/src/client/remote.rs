//! How git reaches a repository. Credentials are in its environment or in private files, never in its arguments.

use super::GitError;
use regrow_app::client::cannot;
use regrow_model::app::GitUrl;
use regrow_model::spec;
use regrow_text::Secret;
use std::io::Write;
use std::path::Path;
use std::process::Command;

/// The variables of the agent's environment that are passed to git for HTTP.
const PROXY_VARIABLES: [&str; 5] = ["http_proxy", "https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"];

/// Git runs this with a shell, in which `printf` is built in.
const CREDENTIAL_HELPER: &str = r#"!f() { printf 'username=%s\npassword=%s\n' "$REGROW_USER" "$REGROW_TOKEN"; }; f"#;

const SSH: &str = "ssh -F /dev/null -o BatchMode=yes -o StrictHostKeyChecking=yes -o UpdateHostKeys=no \
                   -o ConnectTimeout=15 -o ServerAliveInterval=10";

/// A repository with its credentials.
pub(crate) struct Remote<'a> {
    /// The settings.
    pub(crate) spec: &'a spec::GitApp,
    /// The folder that their relative paths start from.
    pub(crate) root: &'a str,
    /// The value of `token`.
    pub(crate) token: Option<Secret>,
    /// The value of `ssh_key`.
    pub(crate) ssh_key: Option<Secret>,
}

impl Remote<'_> {
    /// Sets up `git`, before its subcommand, and returns the address to fetch from. `private`: an empty folder that only
    /// this user can read.
    pub(crate) fn prepare(&self, git: &mut Command, private: &Path) -> Result<String, GitError> {
        let Remote { spec, root, .. } = self;
        git.env("GIT_ALLOW_PROTOCOL", "file:http:https:ssh").current_dir(private);
        match GitUrl::parse(&spec.git).map_err(|why| GitError::Url(why.to_string()))? {
            GitUrl::Http { origin, user, .. } => self.http(git, &origin, user),
            GitUrl::Ssh { .. } => self.ssh(git, private)?,
            GitUrl::Local(path) => return local(git, &Path::new(root).join(path), private),
        }
        Ok(spec.git.clone())
    }

    /// An error of git, with what to do about it.
    pub(super) fn explained(&self, error: GitError) -> String {
        let mut error = error.to_string();
        if let Some(token) = self.token.as_ref().map(|token| token.expose().trim()).filter(|token| !token.is_empty()) {
            error = error.replace(token, "***");
        }
        let hints = [
            ("Host key verification failed", "put the server's key in the file that `known_hosts` names"),
            ("Permission denied (", "check `ssh_key`: the server must know it, and it must have no passphrase"),
            ("terminal prompts disabled", "the repository is private or missing: set `token`"),
            ("Authentication failed", "check `token`"),
            ("couldn't find remote ref", "push it, or check its name"),
            ("has not ended within", "the server does not answer"),
            ("certificate", "name a private authority in `ca`"),
        ];
        match hints.iter().find(|(symptom, _)| error.contains(symptom)) {
            Some((_, hint)) => format!("{error}; {hint}"),
            None => error,
        }
    }

    fn http(&self, git: &mut Command, origin: &str, user: Option<&str>) {
        git.envs(PROXY_VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        git.args(["-c", "http.lowSpeedLimit=1", "-c", "http.lowSpeedTime=30"]);
        if origin.starts_with("https:") {
            git.env("GIT_ALLOW_PROTOCOL", "https");
        }
        if let Some(ca) = &self.spec.ca {
            git.env("GIT_SSL_CAINFO", Path::new(&self.root).join(ca));
        }
        if let Some(token) = &self.token {
            // Only for this origin: a redirect to another host does not get the token.
            git.arg("-c").arg(format!("credential.{origin}.helper={CREDENTIAL_HELPER}"));
            let user = percent_encoding::percent_decode_str(user.unwrap_or("oauth2")).decode_utf8_lossy();
            git.env("REGROW_USER", &*user).env("REGROW_TOKEN", token.expose().trim());
        }
    }

    fn ssh(&self, git: &mut Command, private: &Path) -> Result<(), GitError> {
        let mut ssh = SSH.to_owned();
        if let Some(key) = &self.ssh_key {
            write_lines(&private.join("ssh_key"), key.expose())?;
            ssh.push_str(" -o IdentitiesOnly=yes -i ssh_key");
        }
        if let Some(file) = &self.spec.known_hosts {
            let hosts = regrow_text::read(&Path::new(&self.root).join(file))?;
            write_lines(&private.join("known_hosts"), &hosts)?;
            ssh.push_str(" -o UserKnownHostsFile=known_hosts");
        }
        git.env("GIT_SSH_COMMAND", ssh);
        Ok(())
    }
}

/// Git reads a repository of another user only if a configuration file names it.
fn local(git: &mut Command, path: &Path, private: &Path) -> Result<String, GitError> {
    let path = path.canonicalize().map_err(cannot("read", path))?.display().to_string();
    let config = private.join("config");
    let quoted = path.replace('\\', r"\\").replace('"', "\\\"");
    write_lines(&config, &format!("[safe]\ndirectory = \"{quoted}\"\ndirectory = \"{quoted}/.git\""))?;
    git.env("GIT_CONFIG_GLOBAL", config);
    Ok(path)
}

/// Writes a private file as OpenSSH needs it: a line feed after each line, and no carriage returns.
pub(super) fn write_lines(path: &Path, text: &str) -> Result<(), GitError> {
    let lines: String = text.trim().lines().flat_map(|line| [line.trim(), "\n"]).collect();
    regrow_node::durable::create_private(path)
        .and_then(|mut file| file.write_all(lines.as_bytes()))
        .map_err(cannot("write", path))?;
    Ok(())
}
