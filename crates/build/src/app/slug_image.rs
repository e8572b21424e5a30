//! The images of a slug, from the Dockerfiles of its app.

use super::{Slug, django_image};
use crate::error::{Cannot, Error, Result};
use crate::tree::{self, Entry, Listing};
use crate::{docker, program};
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use regrow_model::Name;
use regrow_model::app::{BuiltImage, join};
use regrow_model::spec::ImageSource;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};
use std::process::Command;
use std::time::Duration;

/// Images of an app that stay on the machine that builds them. The next build reuses their layers.
const IMAGES_KEPT: usize = 3;
const NPM_SETTINGS: &str = ".npmrc";
/// Variables with these beginnings would act on the program `docker` itself.
const OF_DOCKER: [&str; 6] = ["PATH", "HOME", "DOCKER_", "BUILDX_", "BUILDKIT_", "LD_"];

/// Frameworks give the variables with these beginnings to every browser.
const PUBLIC_PREFIXES: [&str; 7] =
    ["PUBLIC_", "NEXT_PUBLIC_", "NUXT_PUBLIC_", "EXPO_PUBLIC_", "VITE_", "REACT_APP_", "GATSBY_"];
/// Variables with these ends choose a mode or a tool, as `NODE_ENV` and `RUBY_VERSION` do.
const PUBLIC_SUFFIXES: [&str; 2] = ["_ENV", "_VERSION"];

/// The inputs of a build that are not in the spec. It can have secrets, so it has no `Debug`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ImageOptions {
    /// For the build's secrets, and for the `ARG` lines that may have them.
    pub variables: BTreeMap<String, String>,
    /// Takes the newest base images.
    pub pull: bool,
    /// Repeats all steps.
    pub no_cache: bool,
}

/// The settings of a built image, with those of its base.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImageFacts {
    /// The TCP ports of `EXPOSE`.
    pub exposed: Vec<u16>,
    /// The paths of `VOLUME`.
    pub volumes: Vec<String>,
    /// The `--start-period` of its `HEALTHCHECK`.
    pub start_period: Option<Duration>,
    /// Its entrypoint is that of s6-overlay, which must be the first process.
    pub has_own_init: bool,
}

impl<'a> Slug<'a> {
    /// Refuses a Dockerfile that asks for one of these variables, and may not have it. Its build would go on without the value.
    pub fn check_image_variables(&self, source: &ImageSource, variables: &BTreeSet<String>) -> Result<()> {
        let asked = open_arguments(&self.folder.join(dockerfile_of(source)?), source);
        let Some(name) = asked.iter().find(|name| variables.contains(*name) && !may_be_in_image(source, name)) else {
            return Ok(());
        };
        Err(Error::Input(format!(
            "the Dockerfile has `ARG {name}`, and anybody who has the image could read the app's value of it\n  \
             in the spec (`regrow deploy --print`), give the group `build: {{variables: [{name}]}}` to pass it, or \
             `build: {{args: {{{name}: ''}}}}` to leave it out"
        )))
    }

    /// Builds an image with this machine's Docker, and adds it.
    pub fn add_image(&mut self, app: &Name, source: &ImageSource, options: &ImageOptions) -> Result<()> {
        let copy = self.scratch.folder("context")?;
        tree::copy(self.folder, &self.context_files(source)?, &copy)?;
        self.add_image_from(&copy, app, source, options)
    }

    /// The same from a folder that has only the files of [`Slug::image_context`].
    pub fn add_image_from(
        &mut self,
        top: &Path,
        app: &Name,
        source: &ImageSource,
        options: &ImageOptions,
    ) -> Result<()> {
        let scratch = self.scratch;
        let target = BuiltImage::folder(&source.key());
        let repository = repository(app, source);
        let unpacked = scratch.folder(&target)?;
        // A tag of its own, because another deploy may be building the same app.
        let building = format!("{repository}:building-{}", scratch.id());
        let mut build = docker::build(scratch, &building);
        add_options(&mut build, &top.join(dockerfile_of(source)?), source, options)?;
        let context = top.join(&source.folder);
        program::run(build.arg("--").arg(&context))?;
        if django_image::is_django(&context) {
            django_image::hide_debug_pages(scratch, &building)?;
        }
        let id = self.stable_id(&repository, &building)?;
        let name = image_name(&repository, &id);
        let docker = |words: &[&str]| program::output(scratch.command("docker").args(words), "");
        docker(&["tag", &id, &name])?;
        docker(&["rmi", &building])?;
        let archive = scratch.root().join("image.tar");
        docker::save(scratch, &[&name], &archive)?;
        tree::unpack(&archive, &unpacked)?;
        tree::remove(&archive)?;
        self.add(&target, &unpacked, tree::list_all(&unpacked)?)?;
        // The newest come first. Docker keeps one that a container uses.
        let known = self.finished_images(&repository)?;
        let earlier = known.iter().filter(|other| **other != name);
        earlier.skip(IMAGES_KEPT - 1).for_each(|old| _ = docker(&["rmi", old]));
        let config = docker::config(scratch, &id)?;
        let ports = config["ExposedPorts"].as_object().into_iter().flatten();
        let facts = ImageFacts {
            exposed: ports.filter_map(|(port, _)| port.strip_suffix("/tcp")?.parse().ok()).collect(),
            volumes: volumes(&config),
            start_period: config["Healthcheck"]["StartPeriod"].as_u64().map(Duration::from_nanos),
            has_own_init: config["Entrypoint"][0] == "/init",
        };
        self.add_record(source, &BuiltImage { name, id }, facts)
    }

    /// Adds a name in place of an image, for a plan without a build.
    pub fn add_unbuilt_image(&mut self, app: &Name, source: &ImageSource) -> Result<()> {
        let dockerfile = regrow_text::read(&self.folder.join(dockerfile_of(source)?))?;
        let exposed = arguments_of("EXPOSE", &dockerfile).filter_map(|port| port.trim_end_matches("/tcp").parse().ok());
        let image =
            BuiltImage { name: format!("{}:not-built", repository(app, source)), id: format!("sha256:{:064}", 0) };
        self.add_record(source, &image, ImageFacts { exposed: exposed.collect(), ..ImageFacts::default() })
    }

    /// The files that a node needs to build an image. Those in `.dockerignore` stay on this machine.
    pub fn image_context(&self, source: &ImageSource) -> Result<Slug<'a>> {
        let own = docker_files(source)?;
        let ignored = self.ignored_by_docker(source)?;
        let is_ignored = |inside: &Path| ignored.matched(inside, false).is_ignore();
        let mut files = self.context_files(source)?;
        files.retain(|path, _| {
            own.iter().any(|file| path == file) || !path.strip_prefix(&source.folder).is_ok_and(is_ignored)
        });
        let mut context = Slug::new(self.scratch, self.folder);
        context.add("", self.folder, files).map(|()| context)
    }

    /// The folders of a context that have no entries. [`Slug::image_context`] has only files.
    pub fn empty_folders(&self, source: &ImageSource) -> Result<Vec<String>> {
        let files = self.context_files(source)?;
        let parents = BTreeSet::from_iter(files.keys().filter_map(|path| path.parent()));
        let empty = files.iter().filter(|(path, entry)| **entry == Entry::Folder && !parents.contains(path.as_path()));
        Ok(empty.filter_map(|(path, _)| path.to_str().map(str::to_owned)).collect())
    }

    /// Creates the result of [`Slug::empty_folders`] in this folder.
    pub fn create_empty_folders(&self, folders: &[String]) -> Result<()> {
        for folder in folders.iter().map(Path::new) {
            if !folder.components().all(|part| matches!(part, Component::Normal(_))) {
                return Err(Error::Input(format!("the folder {} is outside the context", folder.display())));
            }
            let path = tree::place(self.folder, folder)?;
            std::fs::create_dir_all(&path).cannot("create", &path)?;
        }
        Ok(())
    }

    /// The paths of `VOLUME` in any image; empty if this machine does not have it.
    pub fn volumes_of(&self, image: &str) -> Vec<String> {
        docker::config(self.scratch, image).map(|config| volumes(&config)).unwrap_or_default()
    }

    fn context_files(&self, source: &ImageSource) -> Result<Listing> {
        let dockerfile = self.folder.join(dockerfile_of(source)?);
        if !dockerfile.exists() {
            let name = dockerfile.file_name().unwrap_or_default().display();
            return Err(Error::Input(format!("there is no {name} in {}", dockerfile.with_file_name("").display())));
        }
        let mut files = self.sources(&[])?;
        files.retain(|path, _| path.starts_with(&source.folder));
        // With `COPY .`, each change of the spec would make a new image.
        files.remove(Path::new(regrow_client::bundle::DEFAULT));
        let own = docker_files(source)?.into_iter().filter(|path| self.folder.join(path).is_file());
        files.extend(own.map(|path| (path.into(), Entry::File { is_executable: false })));
        for settings in files.keys().filter(|path| path.ends_with(NPM_SETTINGS)) {
            self.check_npm_token(source, &dockerfile, settings)?;
        }
        Ok(files)
    }

    /// Refuses a Dockerfile that would copy the token of a registry into its image.
    fn check_npm_token(&self, source: &ImageSource, dockerfile: &Path, settings: &Path) -> Result<()> {
        let inside = settings.strip_prefix(&source.folder).unwrap_or(settings);
        let ignored = self.ignored_by_docker(source)?;
        let is_ignored = ignored.matched_path_or_any_parents(inside, false).is_ignore();
        let has_token = has_npm_token(&regrow_text::read(&self.folder.join(settings)).unwrap_or_default());
        if is_ignored || !has_token || !last_stage_copies(&regrow_text::read(dockerfile)?, inside) {
            return Ok(());
        }
        let name = inside.display();
        Err(Error::Input(format!(
            "the Dockerfile copies {name} into the image, and anybody who has the image could read its token\n  \
             add the line `{name}` to .dockerignore; if the build needs the token, use `build.secrets`"
        )))
    }

    fn ignored_by_docker(&self, source: &ImageSource) -> Result<Gitignore> {
        let text = docker_files(source)?[1..].iter().find_map(|file| regrow_text::read(&self.folder.join(file)).ok());
        Ok(dockerignore(&text.unwrap_or_default()))
    }

    fn add_record(&mut self, source: &ImageSource, image: &BuiltImage, facts: ImageFacts) -> Result<()> {
        self.images.insert(source.key(), facts);
        self.add_text(&BuiltImage::file(&source.key()), &serde_json::json!(image).to_string(), false)
    }

    /// The id of a new image, or that of an earlier one with the same content, whose containers can then go on running.
    fn stable_id(&self, repository: &str, new: &str) -> Result<String> {
        let id = docker::id(self.scratch, new)?;
        let mut earlier = self.finished_images(repository)?;
        if earlier.contains(&image_name(repository, &id)) {
            return Ok(id);
        }
        // Of several equal images, each deploy must choose the same.
        earlier.sort();
        let content = docker::content(self.scratch, new)?;
        let same =
            earlier.iter().find(|image| docker::content(self.scratch, image).is_ok_and(|other| other == content));
        Ok(same.and_then(|image| docker::id(self.scratch, image).ok()).unwrap_or(id))
    }

    fn finished_images(&self, repository: &str) -> Result<Vec<String>> {
        let mut list = self.scratch.command("docker");
        let names = program::output(list.args(["images", "--format", "{{.Repository}}:{{.Tag}}", repository]), "")?;
        Ok(names.lines().filter(|name| !name.contains(":building-")).map(str::to_owned).collect())
    }
}

/// The values of variables and secrets are in the environment, which other users cannot read.
fn add_options(build: &mut Command, dockerfile: &Path, source: &ImageSource, options: &ImageOptions) -> Result<()> {
    build.arg("--file").arg(dockerfile);
    build.args(source.build.target.iter().map(|target| format!("--target={target}")));
    build.args(options.pull.then_some("--pull"));
    build.args(options.no_cache.then_some("--no-cache"));
    build.args(source.build.args.iter().map(|(name, value)| format!("--build-arg={name}={value}")));
    let passed = open_arguments(dockerfile, source).into_iter().filter(|name| may_be_in_image(source, name));
    for (name, value) in passed.filter_map(|name| options.variables.get_key_value(&name)) {
        build.arg(format!("--build-arg={name}")).env(name, value);
    }
    for (number, (id, variable)) in source.build.secrets.iter().enumerate() {
        let missing =
            || Error::Input(format!("the build's secret `{id}` needs the variable {variable}, which is not set"));
        let passed = format!("REGROW_BUILD_SECRET_{number}");
        build.env(&passed, options.variables.get(variable).ok_or_else(missing)?);
        build.arg(format!("--secret=id={id},env={passed}")).env("DOCKER_BUILDKIT", "1");
    }
    Ok(())
}

/// The names of the `ARG` lines that the spec gives no value.
fn open_arguments(dockerfile: &Path, source: &ImageSource) -> Vec<String> {
    let text = regrow_text::read(dockerfile).unwrap_or_default();
    let is_open = |name: &&str| {
        !source.build.args.contains_key(*name) && !OF_DOCKER.iter().any(|prefix| name.starts_with(prefix))
    };
    arguments_of("ARG", &text).filter_map(|word| word.split('=').next()).filter(is_open).map(str::to_owned).collect()
}

fn may_be_in_image(source: &ImageSource, variable: &str) -> bool {
    source.build.variables.contains(variable)
        || PUBLIC_PREFIXES.iter().any(|prefix| variable.starts_with(prefix))
        || PUBLIC_SUFFIXES.iter().any(|suffix| variable.ends_with(suffix))
}

fn arguments_of<'a>(instruction: &'a str, dockerfile: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = dockerfile.lines().filter_map(|line| line.trim_start().split_once(char::is_whitespace));
    lines.filter(|(first, _)| first.eq_ignore_ascii_case(instruction)).flat_map(|(_, rest)| rest.split_whitespace())
}

/// A value such as `${NPM_TOKEN}` is none. A line that is commented out counts, because its token may still be valid.
fn has_npm_token(settings: &str) -> bool {
    let entries = settings.lines().filter_map(|line| line.split_once('='));
    let is_login = |key: &str| ["_auth", "_authToken", "_password"].iter().any(|ending| key.trim().ends_with(ending));
    let has_password = |url: &str| {
        url.split_once("://").is_some_and(|(_, rest)| rest.split('/').next().is_some_and(|host| host.contains('@')))
    };
    let mut logins = entries.filter(|(key, value)| is_login(key) || has_password(value));
    logins.any(|(_, value)| !value.trim().is_empty() && !value.contains("${"))
}

/// Whether a file of the context is copied into the image itself, and not only into a stage before it.
fn last_stage_copies(dockerfile: &str, file: &Path) -> bool {
    let is_stage = |line: &&str| arguments_of("FROM", line).next().is_some();
    dockerfile.lines().rev().take_while(|line| !is_stage(line)).any(|line| {
        let mut words = Vec::from_iter(arguments_of("COPY", line).chain(arguments_of("ADD", line)));
        // The last one is the destination.
        words.pop();
        let is_source = |word: &&str| {
            let source = word.trim_matches(['[', '"', ',']).trim_start_matches("./");
            source == "." || file.starts_with(source)
        };
        !words.iter().any(|word| word.starts_with("--from")) && words.iter().any(is_source)
    })
}

fn dockerfile_of(source: &ImageSource) -> Result<String> {
    source.dockerfile().ok_or_else(|| Error::Input("the Dockerfile is outside the app's folder".to_owned()))
}

/// `docker build` gets these even if they are ignored: the Dockerfile, and its ignore files in the order of preference.
fn docker_files(source: &ImageSource) -> Result<[String; 3]> {
    let dockerfile = dockerfile_of(source)?;
    Ok([dockerfile.clone(), dockerfile + ".dockerignore", join(&source.folder, ".dockerignore").unwrap_or_default()])
}

/// Unlike git's, all of Docker's patterns begin at the top. One that cannot be read here is left to Docker.
fn dockerignore(text: &str) -> Gitignore {
    let mut builder = GitignoreBuilder::new("");
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (sign, pattern) = line.split_at(usize::from(line.starts_with('!')));
        let pattern = pattern.trim().trim_start_matches("./").trim_matches('/');
        // The last pattern that matches a file or one of its folders decides.
        for inside in ["", "/**"] {
            let _ = builder.add_line(None, &format!("{sign}/{pattern}{inside}"));
        }
    }
    builder.build().unwrap_or_else(|_| Gitignore::empty())
}

fn repository(app: &Name, source: &ImageSource) -> String {
    let folder = BuiltImage::folder(&source.key());
    format!("{}{app}{}", BuiltImage::REPOSITORY_PREFIX, folder.trim_start_matches(BuiltImage::PREFIX))
}

fn image_name(repository: &str, id: &str) -> String {
    format!("{repository}:{:.12}", id.trim_start_matches("sha256:"))
}

fn volumes(config: &serde_json::Value) -> Vec<String> {
    config["Volumes"].as_object().into_iter().flatten().map(|(path, _)| path.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_token_in_the_last_stage_is_in_the_image() {
        assert!(has_npm_token("//registry.test/:_authToken=abc") && !has_npm_token("//registry.test/:_authToken=${T}"));
        assert!(
            has_npm_token("registry=https://me:abc@registry.test/") && !has_npm_token("registry=https://a.test/@b")
        );
        assert!(has_npm_token("# //registry.test/:_authToken=abc") && !has_npm_token("; _authToken="));
        for (dockerfile, is_copied) in [
            ("FROM a\nCOPY . .", true),
            ("FROM a\ncopy --chown=node [\"package.json\", \".npmrc\", \"./\"]", true),
            ("FROM a\nCOPY package.json .", false),
            ("FROM a AS build\nCOPY . .\nFROM b\nCOPY --from=build . .", false),
        ] {
            assert_eq!(last_stage_copies(dockerfile, Path::new(NPM_SETTINGS)), is_copied, "{dockerfile}");
        }
    }
}
