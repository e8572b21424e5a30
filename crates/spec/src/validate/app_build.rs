//! Rules of an app's build, and of the cluster's sources of runtimes and images.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::Written;
use regrow_model::image::ImageName;
use regrow_model::spec::{Group, PackageSpec, Spec};

pub(super) fn check(spec: &Spec, root: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    for (index, package) in spec.packages.iter().enumerate() {
        if let Err(help) = package.parse::<PackageSpec>() {
            wrong.value(&root.get("packages").index(index), "this is not a package of conda-forge", help);
        }
    }
    let is_plain_url = |url: &str| {
        let has_scheme = url.starts_with("https://") || url.starts_with("http://");
        has_scheme && !url.contains(|c: char| c.is_whitespace() || "@?#,".contains(c))
    };
    if !spec.runtimes.mirror.as_deref().is_none_or(is_plain_url) {
        let help = "for example `https://mirror.example.com/conda-forge`";
        wrong.value(&root.get("runtimes").get("mirror"), "`mirror` is a URL without credentials", help);
    }
    for (host, registry) in &spec.registries {
        let at = root.get("registries").get(host);
        if ImageName::of(&format!("{host}/image")).host() != host {
            wrong.key(&at, "this is not the host of a registry", "for example `registry.example:5000`, or `docker.io`");
        }
        super::job::secret(&registry.password, &at.get("password"), wrong);
    }
    for (name, group) in &spec.groups {
        let Some(at) = written.groups.get(name.as_str()) else { continue };
        if group.pull && spec.app.is_none() {
            wrong.key(&at.get("pull"), "`pull` is for the spec of an app", "run `regrow group replace --pull` instead");
        }
        if group.build.is_some() {
            check_image(group, &at.get("build"), wrong);
        }
    }
}

fn check_image(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    let Some(source) = group.image_source() else {
        return wrong.key(at, "`build` is for an image that is built from a folder", "write `image: .`");
    };
    if source.dockerfile().is_none() {
        wrong.value(&at.get("dockerfile"), "the Dockerfile is outside the app's folder", "move it into the app");
    }
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    for (key, entries) in [("args", &source.build.args), ("secrets", &source.build.secrets)] {
        for name in entries.keys().filter(|name| !is_name(name)) {
            wrong.key(&at.get(key).get(name), "this is not a name", "use letters, digits, `_`, `-` and `.`");
        }
    }
}
