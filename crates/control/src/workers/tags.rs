//! The tags of a worker. It brings its first ones, and from then on only an operator changes them.

use super::writes::put_alive;
use crate::apply::OrderError;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Member;
use regrow_model::worker::WorkerSettings;
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, View};
use std::collections::BTreeMap;

/// All names and values together.
const BYTES_MAX: usize = 4_096;

/// Sets tags of a worker; `None` removes one.
pub(crate) fn set_tags(
    view: &View,
    worker: &Name,
    changed: &BTreeMap<String, Option<String>>,
    cause: &CauseId,
) -> Result<Recorded, OrderError> {
    let refuse = |why| OrderError::Tags(worker.clone(), why);
    if view.control_nodes().any(|(name, _)| name == worker) {
        return Err(refuse(
            "it is a control node; change `tag` in its settings, or run `regrow serf tags` there".to_owned(),
        ));
    }
    let unknown =
        || OrderError::NoNode { name: worker.clone(), nodes: view.nodes.keys().map(Name::to_string).collect() };
    let before = view.workers.get(worker).ok_or_else(unknown)?;
    let mut tags = before.tags.clone();
    tags.retain(|name, _| !changed.contains_key(name));
    tags.extend(changed.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
    check(&tags).map_err(refuse)?;
    if tags == before.tags {
        return Ok(Recorded::default());
    }
    let shown: Vec<String> = tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let message = if shown.is_empty() { "has no tags".to_owned() } else { format!("has the tags {}", shown.join(" ")) };
    let member = view.members.get(worker).map(|it| Member { tags: tags.clone(), ..Member::clone(it) });
    let settings = Change::Put(Record::DesiredWorker(worker.clone(), WorkerSettings { tags, ..**before }));
    Ok(Recorded {
        changes: member.into_iter().flat_map(|member| put_alive(worker, member)).chain([settings]).collect(),
        events: vec![Draft::new(EventKind::Applied, Ref::new(Kind::Node, worker), message, cause)],
    })
}

pub(super) fn check(tags: &BTreeMap<String, String>) -> Result<(), String> {
    if tags.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > BYTES_MAX {
        return Err(format!("the tags of a worker have at most {BYTES_MAX} bytes together"));
    }
    let is_several = |value: &str| value.split_once(',').is_some_and(|(_, rest)| rest.contains('='));
    if let Some((name, _)) = tags.iter().find(|(_, value)| is_several(value)) {
        return Err(format!("the value of the tag {name:?} looks like several tags: give each by itself"));
    }
    let is_wrong = |(name, value): (&String, &String)| {
        name.is_empty() || name.contains('=') || name.chars().chain(value.chars()).any(char::is_control)
    };
    match tags.iter().any(is_wrong) {
        true => Err("a tag is NAME=VALUE, without control characters".to_owned()),
        false => Ok(()),
    }
}
