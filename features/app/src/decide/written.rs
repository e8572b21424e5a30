//! Which of the files that an app has written outside its `data` may be uploads or rows.
//!
//! A file counts unless its name says that it is a cache, or the app has written it before its first request. The start of the
//! next release writes that again.

use regrow_model::app::written::without_journal;
use regrow_model::data::names_file;
use regrow_model::observed::{EndpointState, Phase};
use regrow_model::{InstanceId, Time, View};

/// The path that `data` would name for a file. `is_new`: whether the app has created a folder.
pub(crate) fn path_to_keep(file: &str, is_new: impl Fn(&str) -> bool) -> &str {
    let file = without_journal(file);
    let Some((folder, _)) = file.rsplit_once('/').filter(|(folder, _)| !folder.is_empty()) else { return file };
    let created = super::files::prefixes(folder).find(|above| !above.is_empty() && is_new(above));
    created.unwrap_or(if names_file(file) { file } else { folder })
}

/// Since when a running instance may have got requests. `None`: it is still starting.
pub(crate) fn serving_since(view: &View, id: &InstanceId) -> Option<Time> {
    let instance = view.instances.get(id).filter(|instance| instance.phase == Phase::Running)?;
    let group = &view.groups.get(&id.group)?.spec;
    let Some(service) = &group.service else { return Some(instance.since) };
    let endpoint = view.endpoints.get(service)?.get(id)?;
    if endpoint.incarnation != instance.incarnation || endpoint.state == EndpointState::Starting {
        return None;
    }
    // After a failed check, the endpoint no longer has the time of its first success.
    Some(endpoint.since.min(instance.since.after(group.update.health_within.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_named_by_its_folder_unless_it_is_a_database() {
        for (file, expected) in [
            ("new/2027/a.png", "new"),
            ("public/img/a.png", "public/img"),
            ("db/app.sqlite3-wal", "db/app.sqlite3"),
            ("counter", "counter"),
            ("/app/new/a", "/app/new"),
            ("/counter", "/counter"),
        ] {
            assert_eq!(path_to_keep(file, |folder| folder.contains("new")), expected);
        }
    }
}
