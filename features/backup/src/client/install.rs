//! Finds restic on a node, or installs it from conda-forge.

use super::folder::{BackupFolder, create_private};
use crate::error::{OrderError, cannot};
use regrow_build::conda::Channel;
use regrow_node::{blocking, program};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::Mutex;

/// Earlier ones cannot leave out an extended attribute in a restore.
const VERSION_MIN: [u32; 2] = [0, 18];
const PACKAGE: &str = "restic >=0.18,<0.19";
const INSTALLED_NAME: &str = "restic-0.18";
const INSTALL_TIME_MAX: Duration = Duration::from_secs(600);
/// The variables of the agent that the installer and restic get.
pub(crate) const PROXY_VARIABLES: [&str; 5] = ["https_proxy", "HTTPS_PROXY", "http_proxy", "no_proxy", "NO_PROXY"];

static INSTALLING: Mutex<()> = Mutex::const_new(());

/// The program to run. `mirror`: see `runtimes.mirror`.
pub(crate) async fn restic(folder: &BackupFolder, mirror: Option<&str>) -> Result<PathBuf, OrderError> {
    let _turn = INSTALLING.lock().await;
    let installed = folder.programs().join(INSTALLED_NAME);
    if installed.exists() {
        return Ok(installed);
    }
    if has_recent_restic().await {
        return Ok("restic".into());
    }
    install(folder, &Channel::new(mirror), &installed).await?;
    Ok(installed)
}

async fn has_recent_restic() -> bool {
    let output = program::output(program::command("restic").arg("version"), &[], program::LOCAL_TIMEOUT).await;
    output.is_ok_and(|output| is_recent(&String::from_utf8_lossy(&output)))
}

/// `output`: as `restic 0.18.1 compiled with go1.25.1 on linux/amd64`.
fn is_recent(output: &str) -> bool {
    let version = output.split_whitespace().nth(1).unwrap_or_default();
    let numbers = Vec::from_iter(version.split('.').map_while(|number| number.parse::<u32>().ok()));
    numbers.as_slice() >= VERSION_MIN.as_slice()
}

async fn install(folder: &BackupFolder, channel: &Channel, destination: &Path) -> Result<(), OrderError> {
    fn missing(why: impl Display) -> OrderError {
        OrderError::NoRestic(why.to_string().replace("\n  ", "; "))
    }
    tracing::info!("installing {PACKAGE} for backups");
    channel.check_reachable().await.map_err(missing)?;
    let scratch = folder.scratch()?;
    let downloads = scratch.path().to_owned();
    let source = channel.clone();
    let installer = blocking(move || source.fetch_installer(&downloads)).await.map_err(missing)?.map_err(missing)?;
    let prefix = scratch.path().join("prefix");
    let words = channel.install_command(&installer.to_string_lossy(), &prefix.to_string_lossy(), &[PACKAGE.to_owned()]);
    let words = words.expect("the package is a name with versions");
    let mut command = program::command(&words[0]);
    command.args(&words[1..]).envs(std::env::vars().filter(|(name, _)| PROXY_VARIABLES.contains(&name.as_str())));
    program::output(&mut command, &[], INSTALL_TIME_MAX).await.map_err(missing)?;

    // The program is linked statically, and needs nothing else of its package.
    let programs = folder.programs();
    let target = destination.to_owned();
    let kept = blocking(move || {
        create_private(&programs)?;
        regrow_sys::file::replace_with(&target, |file| {
            let mut program = std::fs::File::open(prefix.join("bin/restic"))?;
            file.set_permissions(program.metadata()?.permissions())?;
            std::io::copy(&mut program, file).map(drop)
        })
    });
    kept.await.map_err(missing)?.map_err(cannot("write", destination))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_recent_restic_of_the_node_is_used() {
        for (output, expected) in [
            ("restic 0.18.1 (2c4a49a-dirty) compiled with go1.25.1", true),
            ("restic 1.0.0 compiled", true),
            ("restic 0.14.0 compiled with go1.19.8", false),
            ("restic 0.9.6", false),
            ("", false),
        ] {
            assert_eq!(super::is_recent(output), expected, "{output}");
        }
    }
}
