//! The names that an app of edition 1 has used. They were shared by the whole cluster, and stay as they are.

use super::Form;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// `${service.NAME}`, `${members.GROUP}` and `${instance.GROUP-SLOT}`.
static LINK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\{(?:(?:service|members)\.([^}]+)|instance\.([^}]+)-[0-9]+)\}").expect("it is a valid pattern")
});

/// Stored as `kept_names`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UsedNames {
    objects: BTreeSet<String>,
    in_docker: BTreeSet<String>,
    external: BTreeSet<String>,
}

impl UsedNames {
    /// Those of all releases together, so that a group which returns finds its volume.
    pub(super) fn of<'a>(releases: impl Iterator<Item = &'a Value>) -> UsedNames {
        let mut names = UsedNames::default();
        for release in releases {
            match Form::of(&release["settings"]) {
                Form::FirstEdition => names.add_release(release),
                Form::SecondEdition => {}
                Form::Migrated => names.add_kept(&release["settings"]["kept_names"]),
            }
        }
        names.external = &names.external - &names.objects;
        names
    }

    fn add_kept(&mut self, kept_names: &Value) {
        let kept = UsedNames::deserialize(kept_names).unwrap_or_default();
        self.objects.extend(kept.objects);
        self.in_docker.extend(kept.in_docker);
        self.external.extend(kept.external);
    }

    fn add_release(&mut self, release: &Value) {
        let sections = [&release["objects"], &release["commands"]];
        for (object, released) in sections.into_iter().filter_map(Value::as_object).flatten() {
            self.objects.insert(without_kind(object));
            self.add_uses("", &released["definition"]);
        }
    }

    /// `key`: that of the field which has this value, or the list of it.
    fn add_uses(&mut self, key: &str, value: &Value) {
        match value {
            Value::String(text) => self.add_text(key, text),
            Value::Array(items) => items.iter().for_each(|item| self.add_uses(key, item)),
            Value::Object(services) if key == "min" => self.external.extend(services.keys().cloned()),
            Value::Object(fields) => fields.iter().for_each(|(key, field)| self.add_uses(key, field)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn add_text(&mut self, key: &str, text: &str) {
        match key {
            "volumes" => self.in_docker.extend(volume_name(text)),
            "networks" => self.in_docker.extend([text.to_owned()]),
            "service" | "job" | "group" | "in" | "route" | "after" => self.external.extend([without_kind(text)]),
            _ => {}
        }
        let links = LINK.captures_iter(text).filter_map(|link| link.get(1).or(link.get(2)));
        self.external.extend(links.map(|name| name.as_str().to_owned()));
    }
}

/// `web` for `group/web`.
fn without_kind(object: &str) -> String {
    object.rsplit('/').next().unwrap_or(object).to_owned()
}

/// `None`: it mounts a path.
fn volume_name(mount: &str) -> Option<String> {
    let (source, _) = mount.split_once(':')?;
    let is_path = source.starts_with(['/', '.']);
    (!is_path).then(|| source.to_owned())
}
