//! Rules of folders of scripts.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use super::group::{VARIABLES, is_variable};
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{SCRIPTS_PATH, ScriptAssets, Spec};
use std::collections::BTreeMap;

pub(super) fn check(spec: &Spec, at: &At<'_>, wrong: &mut Wrongs) {
    let (written, mut paths) = (at.entries(), BTreeMap::new());
    for (name, scripts) in &spec.scripts {
        let Some(at) = written.get(name.as_str()) else { continue };
        field::path(&at.get("folder"), &scripts.folder, wrong);
        field::positive(&at.get("timeout"), scripts.timeout, wrong);
        if let Some(user) = &scripts.user {
            field::user(&at.get("user"), user, wrong);
        }
        if scripts.public && at.get("role").is_written() {
            wrong.key(&at.get("role"), "`role` and `public` exclude each other", "leave out one of them");
        }
        for (name, at) in at.get("environment").entries().into_iter().filter(|(name, _)| !is_variable(name)) {
            wrong.key(&at, format!("{} is not the name of an environment variable", quoted(name)), VARIABLES);
        }
        for (index, site) in scripts.assets.sites.iter().enumerate().filter(|(_, site)| !is_site(site)) {
            let at = at.get("assets").get("sites").index(index);
            wrong.value(&at, format!("{} is not the URL of a site", quoted(site)), "for example `https://cdn.example`");
        }
        let path = scripts.url_path(name);
        if !path.strip_prefix(SCRIPTS_PATH).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
            wrong.value(
                &at.get("path"),
                format!("`path` must be {SCRIPTS_PATH} or below it"),
                "for example `/cgi-bin/tools`",
            );
        } else if let Some(first) = paths.insert(path, name) {
            wrong.key(at, format!("`{first}` has the same path"), "give one of them another `path`");
        }
    }
}

fn is_site(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    ScriptAssets::is_plain(url) && rest.is_some_and(|rest| rest.starts_with(char::is_alphanumeric))
}
