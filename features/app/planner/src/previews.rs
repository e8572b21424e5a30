//! Previews: a deploy for each branch that matches, which runs a copy of the app until the branch is deleted.
//!
//! A preview is a deploy like any other. It gets its parent's way to the repository, and none of its secrets.

use super::deploy::Deploy;
use super::edit::Edit;
use super::settings;
use regrow_model::app::{App, ReleaseId, WantedApp, owner};
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::spec::Previews;
use regrow_model::{Digest, Kind, Name, Ref, View, spec};
use std::collections::{BTreeMap, BTreeSet};

/// Longest name of a preview. The names of its objects follow it.
const NAME_LENGTH_MAX: usize = 24;
/// Digits that tell two branches apart whose names are cut, or differ only in punctuation.
const DIGITS: usize = 4;

/// Whether an object is a preview or belongs to one, also after a rollback has removed it.
pub fn is_of_preview(view: &View, object: &Ref) -> bool {
    let has_prefix =
        |copy: &Name| object.name.as_str().strip_prefix(copy.as_str()).is_some_and(|rest| rest.starts_with('-'));
    let mut previews = Deploy::all(view).filter(|deploy| deploy.wanted.preview_of.is_some());
    previews.any(|preview| match object.kind {
        Kind::Deploy => *preview.name == object.name,
        Kind::Group | Kind::Service | Kind::Route | Kind::Template | Kind::Job | Kind::Schedule => {
            let is_removed = || view.definition(object).is_none() && owner(view, object).is_none();
            preview.wanted.copy().is_some_and(has_prefix) && (preview.owns(object) || is_removed())
        }
        _ => false,
    })
}

/// Creates, updates and removes the previews of a deploy. `heads`: all branches that match.
pub(super) fn follow(edit: &mut Edit<'_>, heads: &BTreeMap<String, ReleaseId>) {
    let parent = edit.deploy;
    let Some(git) = parent.wanted.git() else { return };
    let Some(rules) = &git.previews else { return };
    if parent.state.paused.is_some() || parent.is_held(edit.now) {
        return;
    }
    let mut new = heads.clone();
    let mut count = 0;
    if git.tag.is_none() {
        new.remove(&git.branch);
    }
    for preview in Deploy::all(parent.view).filter(|deploy| deploy.wanted.preview_of.as_ref() == Some(parent.name)) {
        match preview.wanted.git().and_then(|own| new.remove(&own.branch)) {
            Some(head) => {
                update(edit, git, preview, &head);
                count += 1;
            }
            None => edit.add(settings::remove_with_objects(preview, &edit.cause)),
        }
    }
    let mut taken = BTreeSet::from_iter(parent.view.apps.keys().cloned());
    let mut left_out = 0;
    for branch in new.keys() {
        let free = names(branch).into_iter().find_map(|copy| {
            let name = Name::new(&format!("{copy}-{}", parent.name)).ok().filter(|name| !taken.contains(name))?;
            Some((name, Name::new(&copy).ok()?))
        });
        let Some((name, copy)) = free.filter(|_| count < rules.max) else {
            left_out += 1;
            continue;
        };
        let wanted = record(edit, settings_of(git, branch, &copy), &copy);
        edit.event(EventKind::DeployAsked, &format!("the branch {branch} gets the preview deploy/{name}"));
        edit.recorded.changes.push(Change::Put(Record::DesiredApp(name.clone(), Box::new(wanted))));
        edit.recorded.changes.push(Change::Put(Record::App(name.clone(), Box::default())));
        taken.insert(name);
        count += 1;
    }
    edit.state.without_preview = Some(left_out).filter(|count| *count > 0);
}

/// Passes on the parent's new settings, and the news of a push.
fn update(edit: &mut Edit<'_>, of_parent: &spec::GitApp, preview: Deploy<'_>, head: &ReleaseId) {
    let App { name, wanted, state, .. } = *preview;
    let Some((old, copy)) = wanted.git().zip(wanted.copy()) else { return };
    let new = settings_of(of_parent, &old.branch, copy);
    let mut own = Edit::new(preview, edit.cause.clone(), edit.now);
    if new != *old || edit.deploy.wanted.root != wanted.root {
        edit.add(settings::changed(own, &new));
        let mut record = record(edit, new, copy);
        record.folder.clone_from(&wanted.folder);
        edit.recorded.changes.push(Change::Put(Record::DesiredApp(name.clone(), Box::new(record))));
    } else if state.head.as_ref() != Some(head) && state.fetches_done >= state.fetches_asked {
        own.state.fetches_asked += 1;
        edit.add(own.finish());
    }
}

fn record(edit: &Edit<'_>, settings: spec::GitApp, copy: &Name) -> WantedApp {
    let parent = edit.deploy.wanted;
    let folder = format!("{}/{copy}", parent.previews_folder());
    let mut preview = WantedApp::of_git(settings, &parent.root, &folder, edit.cause.clone());
    preview.preview_of = Some(edit.deploy.name.clone());
    preview
}

fn settings_of(parent: &spec::GitApp, branch: &str, copy: &Name) -> spec::GitApp {
    let zone = parent.previews.as_ref().and_then(|previews| previews.domain.as_ref());
    spec::GitApp {
        branch: branch.to_owned(),
        tag: None,
        previews: None,
        copy: Some(copy.clone()),
        domain: zone.iter().filter_map(|zone| format!("{copy}.{zone}").parse().ok()).collect(),
        environment: BTreeMap::new(),
        folder: None,
        adopt: false,
        secrets: vec![Previews::secrets()],
        age_key: None,
        webhook: None,
        ..parent.clone()
    }
}

/// The names that the preview of a branch can have, the best first. Each is a label of a domain.
fn names(branch: &str) -> Vec<String> {
    let words = branch.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let whole = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    let start = whole[..whole.len().min(NAME_LENGTH_MAX - DIGITS - 1)].trim_end_matches('-');
    let marked = format!("{start}-{:.DIGITS$}", Digest::of([branch.as_bytes()]).to_string());
    let plain = (1..=NAME_LENGTH_MAX).contains(&whole.len()).then(|| whole.clone());
    plain.into_iter().chain([marked.trim_start_matches('-').to_owned()]).collect()
}
