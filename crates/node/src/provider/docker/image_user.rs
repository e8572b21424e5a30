//! Gives the new folders of an app to the user that its container runs as, when only the image knows that user's id.

use crate::sandbox::LinkPolicy;
use bollard::Docker;
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures_util::StreamExt;
use regrow_model::container::{Container, Mount};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

const PASSWD_BYTES_MAX: usize = 1 << 20;

/// `id`: of the container, which is created and not yet started. `user`: as `NAME`, `ID` or `ID:GROUP`.
pub(super) async fn give_new_folders(client: &Docker, id: &str, container: &Container, user: &str) {
    let user = user.split(':').next().unwrap_or_default();
    let folders = Vec::from_iter(container.mounts.iter().filter(|mount| is_new_folder_of_app(mount)));
    if folders.is_empty() || ["", "root", "0"].contains(&user) {
        return;
    }
    let user_id = match user.parse() {
        Ok(number) => Some(number),
        Err(_) => read_passwd(client, id).await.and_then(|passwd| id_in(&passwd, user)),
    };
    for Mount { source, .. } in folders {
        let changed =
            LinkPolicy::RootOwned.pin(Path::new(source)).and_then(|folder| chown(folder.path(), user_id, None));
        if let Err(error) = changed {
            tracing::warn!("cannot give {source} to the user of its container: {error}");
        }
    }
}

/// Whether it is empty, belongs to root, and lies in the folder `shared` of an app.
fn is_new_folder_of_app(mount: &Mount) -> bool {
    let path = Path::new(&mount.source);
    let is_shared = |folder: &Path| {
        let is_in_apps = folder.ancestors().nth(2).is_some_and(|apps| apps.to_string_lossy().ends_with("-apps"));
        folder.ends_with("shared") && (is_in_apps || folder.with_file_name("releases").exists())
    };
    mount.is_data
        && !mount.is_volume()
        && path.ancestors().skip(1).any(is_shared)
        && path.symlink_metadata().is_ok_and(|folder| folder.is_dir() && folder.uid() == 0)
        && path.read_dir().is_ok_and(|mut entries| entries.next().is_none())
}

async fn read_passwd(client: &Docker, id: &str) -> Option<String> {
    let options = DownloadFromContainerOptionsBuilder::default().path("/etc/passwd").build();
    let mut chunks = client.download_from_container(id, Some(options)).boxed();
    let mut archive = Vec::new();
    while archive.len() < PASSWD_BYTES_MAX
        && let Some(chunk) = chunks.next().await
    {
        archive.extend(chunk.ok()?);
    }
    let mut passwd = Vec::new();
    tar::Archive::new(io::Cursor::new(archive)).entries().ok()?.next()?.ok()?.read_to_end(&mut passwd).ok()?;
    Some(String::from_utf8_lossy(&passwd).into_owned())
}

fn id_in(passwd: &str, user: &str) -> Option<u32> {
    let line = passwd.lines().find(|line| line.split(':').next() == Some(user))?;
    line.split(':').nth(2)?.parse().ok()
}
