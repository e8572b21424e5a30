//! What a node has found out about its Docker and its images, as transactions.

use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Image, ImageFailure, Images, WorldError, WorldErrorKind};
use regrow_model::{Action, CauseId, Kind, Name, Outcome, Planned, Recorded, Ref, Time, View};

/// What the outcome of a look for Docker, or of a pull, changes.
pub fn outcome(view: &View, node: &Name, planned: &Planned, outcome: &Outcome, now: Time) -> Recorded {
    let error = match outcome {
        Outcome::Ready => None,
        Outcome::Failed { error, .. } => Some(error),
        _ => return Recorded::default(),
    };
    let is_stopped = error.is_some_and(|error| error.kind == WorldErrorKind::Unavailable);
    let (Action::Pull { image, name, .. }, false) = (&planned.action, is_stopped) else {
        return docker(view, node, error, &planned.cause);
    };
    let mut next = known(view, node);
    if next.no_docker.is_some() {
        return Recorded::default();
    }
    let before = next.images.remove(image);
    let failed_before = before.as_ref().and_then(|before| before.failure.as_ref());
    let event = match error {
        Some(error) if failed_before.is_some_and(|failure| failure.error.kind == error.kind) => None,
        Some(error) => Some((EventKind::PullFailed, format!("node {node}: {error}"))),
        None if before.is_some() && failed_before.is_none() => None,
        None => Some((EventKind::Pulled, format!("{name} is on node {node}"))),
    };
    let count = failed_before.map_or(0, |failure| failure.count).saturating_add(1);
    let failure =
        error.map(|error| ImageFailure { count, at: now, error: error.clone(), cause: planned.cause.clone() });
    let since = before.filter(|before| before.failure.is_some() == error.is_some()).map_or(now, |before| before.since);
    next.images.insert(image.clone(), Image { since, checked: view.revision, failure });
    put(view, node, next, event.map(|(kind, text)| Draft::new(kind, planned.object.clone(), text, &planned.cause)))
}

/// An image was pushed to a node: it looks again at once for those that it could not get.
pub fn pushed(view: &View, node: &Name) -> Recorded {
    let mut next = known(view, node);
    next.images.retain(|_, image| image.failure.is_none());
    put(view, node, next, None)
}

/// What the failed start of a container says about its node: Docker has stopped, or the image was deleted.
pub(crate) fn start_failed(view: &View, node: &Name, image: &str, error: &WorldError, cause: &CauseId) -> Recorded {
    match error.kind {
        WorldErrorKind::Unavailable => docker(view, node, Some(error), cause),
        WorldErrorKind::NoImage => {
            let mut next = known(view, node);
            next.images.remove(image);
            put(view, node, next, None)
        }
        _ => Recorded::default(),
    }
}

/// Records whether Docker answers. Its images are looked for again afterwards: it may return without them.
fn docker(view: &View, node: &Name, error: Option<&WorldError>, cause: &CauseId) -> Recorded {
    let before = known(view, node);
    let event = match (before.no_docker.map(|before| before.kind), error) {
        (Some(_), None) => Some((EventKind::DockerReady, "Docker answers".to_owned())),
        (None, Some(error)) if error.kind != WorldErrorKind::NotFound => {
            Some((EventKind::DockerFailed, error.text.clone()))
        }
        _ => None,
    };
    let next = Images { no_docker: error.cloned(), ..Images::default() };
    put(view, node, next, event.map(|(kind, text)| Draft::new(kind, Ref::new(Kind::Node, node), text, cause)))
}

fn known(view: &View, node: &Name) -> Images {
    view.images.get(node).map(|known| Images::clone(known)).unwrap_or_default()
}

fn put(view: &View, node: &Name, next: Images, event: Option<Draft>) -> Recorded {
    if view.images.get(node).is_some_and(|known| *known.value == next) {
        return Recorded::default();
    }
    Recorded { changes: vec![Change::Put(Record::Images(node.clone(), next))], events: event.into_iter().collect() }
}
