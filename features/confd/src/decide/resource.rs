//! A file of `conf.d`.

use super::keys::{Values, join};
use regrow_control::template::{self, RenderedSet};
use regrow_model::lookup::Lookup;
use regrow_model::view::{Local, UserKey};
use regrow_model::{CauseId, Entry, Name, Revision, Time, View, desired, spec};
use regrow_render::RenderError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A template resource: one source, and the file that it becomes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Resource {
    /// The source, in the folder `templates`.
    pub src: String,
    /// The destination.
    pub dest: String,
    /// A shell command; empty for none.
    pub reload_cmd: String,
    check_cmd: String,
    pub(crate) keys: Vec<String>,
    pub(crate) prefix: String,
    /// After [`Resource::parse`], four octal digits.
    pub mode: Option<String>,
    uid: Option<u32>,
    gid: Option<u32>,
    owner: Option<String>,
    group: Option<String>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
struct ResourceFile {
    template: Resource,
}

impl Resource {
    /// `prefix` takes the place of the resource's own, as in confd.
    pub fn parse(text: &str, prefix: Option<&str>) -> Result<Resource, String> {
        let ResourceFile { template: mut resource } = super::toml_file::from_toml(text)?;
        if resource.src.is_empty() || resource.dest.is_empty() {
            return Err("[template] needs `src` and `dest`".to_owned());
        }
        resource.src = resource.src.trim_start_matches('/').to_owned();
        resource.prefix = join(prefix.filter(|prefix| !prefix.is_empty()).unwrap_or(&resource.prefix), "");
        resource.mode = resource.mode.as_deref().filter(|mode| !mode.is_empty()).map(octal).transpose()?;
        Ok(resource)
    }

    /// The keys of the file that have no effect.
    pub fn ignored(&self) -> impl Iterator<Item = &String> {
        self.others.keys()
    }

    /// The same with its keys as the backend `env` names them: `DB_HOST` stands for `/db/host`.
    pub fn for_environment(self) -> Resource {
        Resource { keys: self.keys.iter().map(|key| key.to_lowercase().replace('_', "/")).collect(), ..self }
    }

    /// The backend prefixes of the keys that the resource reads.
    pub fn prefixes(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| join(&self.prefix, key.trim_end_matches("/*")))
    }

    /// The shell command that checks the file at `staged`.
    pub fn check_command(&self, staged: &str) -> Option<String> {
        let mut parts = self.check_cmd.split("{{");
        let first = parts.next().unwrap_or_default().to_owned();
        let command = parts.fold(first, |command, part| match part.split_once("}}") {
            Some((inside, rest)) if inside.trim_matches([' ', '-']) == ".src" => format!("{command}{staged}{rest}"),
            _ => format!("{command}{{{{{part}"),
        });
        Some(command).filter(|command| !command.trim().is_empty())
    }

    /// As `user:group`, with `own` ids for the half that it does not name.
    pub fn owner(&self, (own_user, own_group): (u32, u32)) -> Option<String> {
        let user = self.uid.map(|id| id.to_string()).or(self.owner.clone());
        let group = self.gid.map(|id| id.to_string()).or(self.group.clone());
        (user.is_some() || group.is_some())
            .then(|| format!("{}:{}", user.unwrap_or(own_user.to_string()), group.unwrap_or(own_group.to_string())))
    }

    /// Renders `source` as [`template::render_with_lookups`] does, without an owner. `directory`: where relative paths start.
    pub fn render(
        &self,
        source: &str,
        values: &Values,
        local: Local,
        directory: &str,
        time: Time,
    ) -> (Result<RenderedSet, RenderError>, BTreeSet<Lookup>) {
        // The source may ask for any key, and finds only its own.
        let spec = spec::Template {
            destination: Some(self.dest.clone()),
            mode: self.mode.clone(),
            keys: vec!["/".to_owned()],
            language: Some(spec::Language::Go),
            ..Default::default()
        };
        let sources = vec![desired::Source { name: self.src.clone(), text: source.to_owned() }];
        let (root, cause) = (directory.to_owned(), CauseId::new(time, 0));
        let value =
            Arc::new(desired::Template { spec, root, real_root: None, sources, secrets: BTreeMap::new(), cause });
        let view = View { keys: Arc::new(self.own_keys(values)), local, ..View::default() };
        let node = Name::new("local").expect("it is a name");
        template::render_with_lookups(&view, &node, &Entry { revision: Revision::ZERO, value }, time)
    }

    fn own_keys(&self, values: &Values) -> BTreeMap<String, UserKey> {
        let below = |start: String| values.range(start.clone()..).take_while(move |(key, _)| key.starts_with(&start));
        let named = self.prefixes().flat_map(below).filter_map(|(key, value)| {
            let name = key
                .strip_prefix(self.prefix.trim_end_matches('/'))
                .filter(|it| it.is_empty() || it.starts_with('/'))?;
            Some((join(name, ""), UserKey { revision: Revision::ZERO, value: value.as_slice().into() }))
        });
        named.collect()
    }
}

/// confd reads `644` as a decimal number, which nobody means.
fn octal(mode: &str) -> Result<String, String> {
    let bits = u32::from_str_radix(mode.trim_start_matches("0o"), 8).ok().filter(|bits| *bits <= 0o7777);
    bits.map(|bits| format!("{bits:04o}")).ok_or_else(|| format!("the mode {mode:?} is not octal, as \"0644\" is"))
}
