//! The archive of an image in a release. All apps of a node share Docker's names, so the archive must not choose them:
//! it could otherwise replace `postgres:17` for the others.
//!
//! Source: Docker Image Specification 1.3, and the OCI Image Layout.

use regrow_model::app::BuiltImage;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

const MANIFEST: &str = "manifest.json";
/// Docker reads names from these files.
const NAMING_FILES: [&str; 4] = [MANIFEST, "index.json", "oci-layout", "repositories"];
const JSON_BYTES_MAX: u64 = 4 << 20;
/// An index has a manifest and an attestation for each platform.
const DESCRIPTORS_MAX: usize = 64;

pub(crate) struct ImageArchive {
    folder: PathBuf,
    manifest: Manifest,
    /// The image's id, if the archive proves it. Docker may give the image another id, and groups then find it by this one.
    pub(crate) proven_id: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Manifest {
    config: String,
    layers: Vec<String>,
    #[serde(skip_deserializing)]
    repo_tags: Vec<String>,
}

impl ImageArchive {
    pub(crate) fn open(image: &BuiltImage, folder: &Path) -> io::Result<ImageArchive> {
        let tag = format!(":{:.12}", image.id.trim_start_matches("sha256:"));
        if !image.name.starts_with(BuiltImage::REPOSITORY_PREFIX) || !image.name.ends_with(&tag) {
            return Err(io::Error::other(format!("{:?} is not the name of an app's image", image.name)));
        }
        let folder = folder.canonicalize()?;
        let [mut manifest]: [Manifest; 1] = serde_json::from_slice(&read_inside(&folder, MANIFEST)?)?;
        manifest.repo_tags = vec![image.name.clone()];
        let config = sha256(&read_inside(&folder, &manifest.config)?);
        let proven_id = refers_to(&folder, &image.id, &config).then(|| image.id.clone());
        Ok(ImageArchive { folder, manifest, proven_id })
    }

    /// Writes the input of `docker load`, with the image's own name and no other.
    pub(crate) fn write(&self, to: impl Write) -> io::Result<()> {
        let mut archive = tar::Builder::new(to);
        archive.follow_symlinks(false);
        archive.sparse(false);
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            if NAMING_FILES.iter().any(|name| entry.file_name() == *name) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                archive.append_dir_all(entry.file_name(), entry.path())?;
            } else {
                archive.append_path_with_name(entry.path(), entry.file_name())?;
            }
        }
        let manifest = serde_json::to_vec(&[&self.manifest])?;
        let mut header = tar::Header::new_gnu();
        header.set_size(manifest.len() as u64);
        header.set_mode(0o600);
        archive.append_data(&mut header, MANIFEST, manifest.as_slice())?;
        archive.finish()
    }
}

/// An id is the digest of the configuration. With containerd's image store, it is that of a manifest or an index above it.
fn refers_to(folder: &Path, id: &str, config: &str) -> bool {
    let mut unread = vec![id.to_owned()];
    for _ in 0..DESCRIPTORS_MAX {
        let Some(digest) = unread.pop() else { break };
        let digits = digest.trim_start_matches("sha256:");
        if digits == config {
            return true;
        }
        let blob = read_inside(folder, &format!("blobs/sha256/{digits}")).ok().filter(|blob| sha256(blob) == digits);
        let json: Value = blob.and_then(|blob| serde_json::from_slice(&blob).ok()).unwrap_or_default();
        let descriptors = json["manifests"].as_array().into_iter().flatten().chain([&json["config"]]);
        unread.extend(descriptors.filter_map(|descriptor| descriptor["digest"].as_str()).map(str::to_owned));
    }
    false
}

/// A link or `..` could mean one file here and another to Docker.
fn read_inside(folder: &Path, name: &str) -> io::Result<Vec<u8>> {
    let path = folder.join(name);
    if name.starts_with('/') || path.canonicalize()? != path {
        return Err(io::Error::other(format!("{name:?} is not a plain file of the image")));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(JSON_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_archive_gets_neither_the_name_nor_the_id_of_another_image() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let folder = folder.path();
        fs::create_dir_all(folder.join("blobs/sha256"))?;
        let blob = |json: Value| {
            let digits = sha256(json.to_string().as_bytes());
            fs::write(folder.join("blobs/sha256").join(&digits), json.to_string()).map(|()| format!("sha256:{digits}"))
        };
        let config = blob(json!({"os": "linux"}))?;
        let manifest = blob(json!({"config": {"digest": config}}))?;
        let index = blob(json!({"manifests": [{"digest": manifest}]}))?;
        let other = blob(json!({"os": "other"}))?;
        let path = config.replace("sha256:", "blobs/sha256/");
        for name in NAMING_FILES {
            fs::write(
                folder.join(name),
                json!([{"Config": path, "Layers": [], "RepoTags": ["postgres:17"]}]).to_string(),
            )?;
        }
        let open = |name: &str, id: &str| {
            ImageArchive::open(&BuiltImage { name: format!("{name}:{}", &id[7..19]), id: id.into() }, folder)
        };

        assert!(open("postgres", &config).is_err());
        for (id, is_proven) in [(&config, true), (&manifest, true), (&index, true), (&other, false)] {
            assert_eq!(open("regrow-app/shop", id)?.proven_id.is_some(), is_proven, "{id}");
        }
        let mut written = Vec::new();
        open("regrow-app/shop", &config)?.write(&mut written)?;
        let written = String::from_utf8_lossy(&written);
        assert!(written.contains("regrow-app/shop") && !written.contains("postgres"));
        Ok(())
    }
}
