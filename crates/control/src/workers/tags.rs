//! The tags of a worker. It brings its first ones, and from then on only an operator changes them.

use super::writes::put_alive;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Member;
use regrow_model::worker::WorkerSettings;
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, View};
use regrow_scheduler::node_goal::NodeError;
use std::collections::BTreeMap;

/// All names and values together.
const BYTES_MAX: usize = 4_096;

/// Why the tags of a node were not changed. It is the caller's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum TagsError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("the tags of node {0} were not changed: {1}")]
    Refused(Name, TagRefusal),
}

/// Why a node cannot have these tags.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum TagRefusal {
    #[error("it is a control node; change `tag` in its settings, or run `regrow serf tags` there")]
    ControlNode,
    #[error("the tags of a worker have at most {BYTES_MAX} bytes together")]
    TooLarge,
    #[error("the value of the tag {0:?} looks like several tags: give each by itself")]
    Several(String),
    #[error("a tag is NAME=VALUE, without control characters")]
    Malformed,
}

/// Sets tags of a worker; `None` removes one.
pub(crate) fn set_tags(
    view: &View,
    worker: &Name,
    changed: &BTreeMap<String, Option<String>>,
    cause: &CauseId,
) -> Result<Recorded, TagsError> {
    let refuse = |why| TagsError::Refused(worker.clone(), why);
    if view.control_nodes().any(|(name, _)| name == worker) {
        return Err(refuse(TagRefusal::ControlNode));
    }
    let before = view.workers.get(worker).ok_or_else(|| NodeError::unknown(view, worker))?;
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

pub(super) fn check(tags: &BTreeMap<String, String>) -> Result<(), TagRefusal> {
    if tags.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > BYTES_MAX {
        return Err(TagRefusal::TooLarge);
    }
    let is_several = |value: &str| value.split_once(',').is_some_and(|(_, rest)| rest.contains('='));
    if let Some((name, _)) = tags.iter().find(|(_, value)| is_several(value)) {
        return Err(TagRefusal::Several(name.clone()));
    }
    let is_wrong = |(name, value): (&String, &String)| {
        name.is_empty() || name.contains('=') || name.chars().chain(value.chars()).any(char::is_control)
    };
    if tags.iter().any(is_wrong) { Err(TagRefusal::Malformed) } else { Ok(()) }
}
