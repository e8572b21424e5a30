//! Resources as the `templates` of a spec.

use super::keys::join;
use super::resource::Resource;
use regrow_control::template;
use regrow_model::Name;
use regrow_model::spec::Language;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Write;

/// Leaves room in a name for a number.
const NAME_BYTES_MAX: usize = 56;

/// A spec, and what its reader must know.
pub struct Translation {
    /// YAML.
    pub spec: String,
    /// One line each.
    pub notes: Vec<String>,
}

/// `resources`: each with the name of its file and the text of its source. `sources`: their folder, as the spec names it.
///
/// Errors: a source that a spec cannot have.
pub fn translate(
    cluster: &Name,
    sources: &str,
    resources: &[(String, Resource, String)],
) -> Result<Translation, String> {
    let (mut spec, mut notes) = (format!("cluster: {cluster}\n\ntemplates:\n"), Vec::new());
    let mut names = BTreeSet::new();
    for (file, resource, source) in resources {
        template::validate(&resource.src, source, Some(Language::Go)).map_err(|error| error.to_string())?;
        let name = unique_name(file, &mut names);
        let _ = writeln!(spec, "  {name}:");
        for (key, value) in settings(resource, sources).into_iter().filter(|(_, value)| !value.is_null()) {
            let _ = writeln!(spec, "    {key}: {value}");
        }
        notes.extend(differences(resource, source).map(|note| format!("template/{name}: {note}")));
    }
    Ok(Translation { spec, notes })
}

fn settings(resource: &Resource, sources: &str) -> [(&'static str, Value); 9] {
    let keys: BTreeSet<String> = resource.keys.iter().map(|key| join(key.trim_end_matches("/*"), "")).collect();
    let shell = |command: &str| json!(["sh", "-c", command]);
    let reload = Some(&resource.reload_cmd).filter(|command| !command.trim().is_empty());
    [
        ("source", json!(format!("{sources}/{}", resource.src))),
        ("language", json!((Language::of(&resource.src) != Language::Go).then_some(Language::Go))),
        ("destination", json!(resource.dest)),
        ("mode", json!(resource.mode)),
        ("owner", json!(resource.owner((0, 0)))),
        ("prefix", json!(Some(&resource.prefix).filter(|prefix| *prefix != "/"))),
        ("keys", json!(keys)),
        ("check", json!(resource.check_command("{staged}").as_deref().map(shell))),
        ("reload", json!(reload.map(|command| json!({"command": shell(command)})))),
    ]
}

fn differences(resource: &Resource, source: &str) -> impl Iterator<Item = &'static str> {
    let check = resource.check_command("").unwrap_or_default();
    let has_relative_include = source.lines().any(|line| {
        line.trim().strip_prefix("include ").is_some_and(|path| !path.trim_start_matches([' ', '"']).starts_with('/'))
    });
    let all = [
        (source.contains("getenv"), "`getenv` reads the environment of each node's agent"),
        (
            check.contains('$') || resource.reload_cmd.contains('$'),
            "its commands get only the variables PATH, HOME and LANG",
        ),
        (
            has_relative_include && !check.is_empty() || check.contains("dirname"),
            "the check sees the new file in another folder, so give `include` and the like absolute paths",
        ),
        (!resource.dest.starts_with('/'), "its destination is relative to the spec's folder"),
    ];
    all.into_iter().filter_map(|(applies, note)| applies.then_some(note))
}

fn unique_name(file: &str, taken: &mut BTreeSet<Name>) -> Name {
    let mut stem =
        file.trim_end_matches(".toml").to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    stem.truncate(NAME_BYTES_MAX);
    let stem = Name::new(stem.trim_matches('-')).map_or("template".to_owned(), |name| name.to_string());
    let candidates = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}-{number}")));
    candidates
        .filter_map(|name| Name::new(&name).ok())
        .find(|name| taken.insert(name.clone()))
        .expect("numbers do not end")
}
