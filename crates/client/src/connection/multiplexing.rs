//! Lets the commands of one context share an ssh connection to each node.
//!
//! A login takes several round trips, and `ufw limit` refuses the sixth in 30 s. Source: `ControlMaster` in ssh_config(5).

use crate::ssh::Ssh;
use regrow_model::Digest;
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// How long a connection stays open after its last use. It is longer than the period in which ufw counts logins.
const IDLE_SECONDS_MAX: u32 = 60;
/// The permissions of the folder with the sockets. Each socket is a login.
const OWNER_ONLY: u32 = 0o700;

/// The login with a shared connection. It stays as it is if the user's configuration shares connections, or if no socket can be kept private.
///
/// `context`: the context's folder. Two clusters can have the same private addresses.
pub(super) async fn multiplexed(ssh: Ssh, context: &Path) -> Ssh {
    // Not `TMPDIR`: the path of a socket must be short, and ssh expands some characters in it.
    let folder = PathBuf::from(format!("/tmp/regrow-ssh-{}", rustix::process::geteuid().as_raw()));
    let Some(settings) = settings_of(&ssh).await else { return ssh };
    let has_own_socket = settings.lines().any(|line| line.starts_with("controlpath "));
    if has_own_socket || !create_private(&folder) {
        return ssh;
    }
    let name = Digest::of([context.as_os_str().as_encoded_bytes(), settings.as_bytes()]).number();
    ssh.with_option(&format!("ControlPath={}/{name:016x}", folder.display()))
        .with_option("ControlMaster=auto")
        .with_option(&format!("ControlPersist={IDLE_SECONDS_MAX}"))
}

/// All settings that `ssh` would use for this login, one on each line.
async fn settings_of(ssh: &Ssh) -> Option<String> {
    let mut printing = ssh.clone();
    printing.arguments.push("-G".to_owned());
    let output = printing.command().stdin(Stdio::null()).output().await.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Creates the folder if it is missing. `false`: it is a link, or another user has access to it.
fn create_private(folder: &Path) -> bool {
    // If that fails, the folder exists already or the check below fails too.
    let _ = DirBuilder::new().mode(OWNER_ONLY).create(folder);
    folder.symlink_metadata().is_ok_and(|found| {
        found.is_dir() && found.uid() == rustix::process::geteuid().as_raw() && found.mode() & 0o777 == OWNER_ONLY
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn login(host: &str) -> Ssh {
        Ssh { arguments: vec!["-Fnone".to_owned()], ..Ssh::new(host.parse().expect("a host")) }
    }

    #[tokio::test]
    async fn only_the_same_login_of_the_same_context_shares_a_connection() {
        let options = async |host: &str, context: &str| multiplexed(login(host), Path::new(context)).await.arguments;
        let first = options("root@10.0.0.1", "prod").await;
        assert!(first.contains(&"ControlMaster=auto".to_owned()), "{first:?}");
        assert_eq!(first, options("root@10.0.0.1", "prod").await);
        assert_ne!(first, options("root@10.0.0.1", "staging").await);
        assert_ne!(first, options("admin@10.0.0.1", "prod").await);
    }

    #[tokio::test]
    async fn a_socket_of_the_user_is_kept() {
        let own = login("db1").with_option("ControlPath=/run/own");
        assert_eq!(multiplexed(own.clone(), Path::new("prod")).await, own);
    }

    #[test]
    fn a_folder_that_others_can_use_is_refused() {
        let top = tempfile::tempdir().expect("a folder");
        let folder = top.path().join("sockets");
        assert!(create_private(&folder));
        let link = top.path().join("link");
        std::os::unix::fs::symlink(&folder, &link).expect("a link");
        assert!(!create_private(&link));
        std::fs::set_permissions(&folder, PermissionsExt::from_mode(0o755)).expect("permissions");
        assert!(!create_private(&folder));
    }
}
