//! Images as files: what `docker save` writes, and OCI layouts. Source: the OCI image specification, `image-layout.md`.

use crate::cache::Sha256;
use crate::error::{Cannot, Error, Result};
use crate::{Scratch, docker, tree};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

const MEDIA: &str = "application/vnd.oci.image";

/// How deep indexes may be nested. Docker writes two.
const INDEXES_MAX: usize = 4;

/// One image.
pub struct Archive {
    pub(super) config: Value,
    /// The lowest first.
    pub(super) layers: Vec<PathBuf>,
}

impl Archive {
    /// Reads an image that Docker has.
    pub fn of_docker(scratch: &Scratch, id: &str) -> Result<Archive> {
        let file = scratch.root().join("base.tar");
        docker::save(scratch, &[id], &file)?;
        Archive::read(scratch, &file)
    }

    /// `path`: a tar archive, or the folder of one.
    pub(super) fn read(scratch: &Scratch, path: &Path) -> Result<Archive> {
        let mut folder = path.canonicalize().map_err(|error| Error::Input(format!("cannot read it: {error}")))?;
        if !folder.is_dir() {
            let archive = std::mem::replace(&mut folder, scratch.folder("base")?);
            tree::unpack(&super::flatten::decompressed(scratch, &archive)?, &folder).map_err(|_| no_image())?;
        }
        let names = |list: &Value, name: fn(&Value) -> Option<String>| list.as_array()?.iter().map(name).collect();
        let (config, layers): (Option<String>, Option<Vec<String>>) = if folder.join("manifest.json").exists() {
            let manifests = read_json(&folder, "manifest.json")?;
            if !manifests[1].is_null() {
                return Err(Error::Input("the archive has several images: save only one".to_owned()));
            }
            let text = |value: &Value| value.as_str().map(str::to_owned);
            (text(&manifests[0]["Config"]), names(&manifests[0]["Layers"], text))
        } else {
            let manifest = manifest(&folder)?;
            (blob_name(&manifest["config"]), names(&manifest["layers"], blob_name))
        };
        let config = read_json(&folder, &config.ok_or_else(no_image)?)?;
        let layers =
            layers.ok_or_else(no_image)?.iter().map(|name| member(&folder, name)).collect::<Result<Vec<_>>>()?;
        let is_whole = config["rootfs"]["diff_ids"].as_array().is_some_and(|ids| ids.len() == layers.len());
        if is_whole { Ok(Archive { config, layers }) } else { Err(no_image()) }
    }

    /// One without files.
    pub(super) fn empty() -> Archive {
        Archive { config: json!({"architecture": architecture()}), layers: Vec::new() }
    }

    pub(crate) fn is_for_this_machine(&self) -> bool {
        self.config["architecture"] == architecture()
    }

    /// The variables that it sets.
    pub fn environment(&self) -> Vec<(String, String)> {
        let all = self.config["config"]["Env"].as_array().into_iter().flatten();
        all.filter_map(|it| it.as_str()?.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect()
    }

    /// Writes an OCI layout that also has the `manifest.json` of older Dockers, and returns the image's id.
    pub(super) fn write(&self, scratch: &Scratch, tag: &str, target: &Path) -> Result<String> {
        let folder = scratch.folder("layout")?;
        let add = |file: &Path, media: String| {
            let hash = Sha256::of_file(file).cannot("read", file)?;
            let blob = tree::place(&folder, &Path::new("blobs/sha256").join(hash.as_str()))?;
            let size = fs::copy(file, &blob).cannot("copy", file)?;
            tree::set_mode(&blob, &tree::Entry::File { is_executable: false })?;
            Ok::<_, Error>(json!({"mediaType": media, "digest": format!("sha256:{hash}"), "size": size}))
        };
        let add_json = |value: &Value, kind: &str| {
            tree::write(scratch.root(), "blob", &value.to_string(), false)?;
            add(&scratch.root().join("blob"), format!("{MEDIA}.{kind}.v1+json"))
        };
        let layer = |file: &PathBuf| {
            let suffix = compression(file)?.map(|name| format!("+{name}")).unwrap_or_default();
            add(file, format!("{MEDIA}.layer.v1.tar{suffix}"))
        };
        let layers = self.layers.iter().map(layer).collect::<Result<Vec<_>>>()?;
        let config = add_json(&self.config, "config")?;
        let media = format!("{MEDIA}.manifest.v1+json");
        let manifest = json!({"schemaVersion": 2, "mediaType": media, "config": config, "layers": layers});
        let mut entry = add_json(&manifest, "manifest")?;
        entry["annotations"] = json!({"io.containerd.image.name": full_name(tag), "org.opencontainers.image.ref.name": tag.rsplit(':').next()});
        let names: Vec<_> = layers.iter().map(blob_name).collect();
        for (name, value) in [
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            (
                "index.json",
                json!({"schemaVersion": 2, "mediaType": format!("{MEDIA}.index.v1+json"), "manifests": [entry]}),
            ),
            ("manifest.json", json!([{"Config": blob_name(&config), "RepoTags": [tag], "Layers": names}])),
        ] {
            tree::write(&folder, name, &value.to_string(), false)?;
        }
        tree::pack(&folder, &tree::list_all(&folder)?, tree::EPOCH, target)?;
        Ok(config["digest"].as_str().unwrap_or_default().to_owned())
    }
}

/// This machine's architecture, as images name it.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

/// `gzip` or `zstd`, if a file is compressed.
pub(super) fn compression(file: &Path) -> Result<Option<&'static str>> {
    let mut magic = Vec::new();
    File::open(file).and_then(|file| file.take(4).read_to_end(&mut magic)).cannot("read", file)?;
    Ok(match magic[..] {
        [0x1f, 0x8b, ..] => Some("gzip"),
        [0x28, 0xb5, 0x2f, 0xfd] => Some("zstd"),
        _ => None,
    })
}

/// The name with its registry, which containerd needs.
fn full_name(tag: &str) -> String {
    match regrow_model::image::ImageName::of(tag) {
        name if name.registry.is_some() => tag.to_owned(),
        name if name.path.contains('/') => format!("docker.io/{tag}"),
        _ => format!("docker.io/library/{tag}"),
    }
}

/// The manifest for this machine in an OCI layout.
fn manifest(folder: &Path) -> Result<Value> {
    let mut found = read_json(folder, "index.json")?;
    for _ in 0..INDEXES_MAX {
        let Some(entries) = found["manifests"].as_array() else { return Ok(found) };
        let fits = |it: &&Value| it["platform"].is_null() || it["platform"]["architecture"] == architecture();
        found = match entries.iter().filter(fits).collect::<Vec<_>>()[..] {
            [entry] => read_json(folder, &blob_name(entry).ok_or_else(no_image)?)?,
            ref all => {
                return Err(Error::Input(format!("it has {} images for {}, not one", all.len(), architecture())));
            }
        };
    }
    Err(no_image())
}

fn blob_name(descriptor: &Value) -> Option<String> {
    Some(format!("blobs/sha256/{}", Sha256::parse(descriptor["digest"].as_str()?.strip_prefix("sha256:")?)?))
}

/// A file of the archive. Its names and links must not lead to files of this machine, and a blob must have its hash.
fn member(folder: &Path, name: &str) -> Result<PathBuf> {
    let file = folder.join(name).canonicalize().ok().filter(|file| file.starts_with(folder)).ok_or_else(no_image)?;
    match name.strip_prefix("blobs/sha256/") {
        Some(hash) if Sha256::of_file(&file).cannot("read", &file)?.as_str() != hash => {
            Err(Error::Input(format!("its blob {hash} is damaged: fetch the image again")))
        }
        _ => Ok(file),
    }
}

fn read_json(folder: &Path, name: &str) -> Result<Value> {
    let file = member(folder, name)?;
    serde_json::from_slice(&fs::read(&file).cannot("read", &file)?).map_err(|_| no_image())
}

fn no_image() -> Error {
    Error::Input("it is not a whole image: use what `docker save` writes, or an OCI layout".to_owned())
}
