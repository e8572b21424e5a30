//! Scales and replaces a group of instances or of machines. Users order that, and so do apps.

use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, View, desired, limits};

/// Why a group refuses an order. It is the caller's fault, and nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// There is no such group; the caller's fault.
    #[error("there is no group `{name}`{}", known(.groups))]
    NoGroup {
        /// The requested name.
        name: String,
        /// The existing groups.
        groups: Vec<String>,
    },
    /// This group runs once.
    #[error("group `{0}` runs once, and has no size; `regrow group replace {0}` runs it again")]
    Once(Name),
    /// The size follows the number of nodes.
    #[error("group `{group}` has `placement.per_node`, so its size follows the number of nodes")]
    PerNode {
        /// The group.
        group: Name,
    },
    /// Too many, or fewer than planned changes may leave.
    #[error("a group has 0 to {max} instances, not {size}", max = limits::GROUP_SIZE_MAX)]
    Size {
        /// The requested size.
        size: u32,
    },
    /// `min_healthy` is above the new size.
    #[error(
        "group `{group}` is to keep min_healthy = {floor} instances, so its size cannot be {size}: lower min_healthy in the spec first"
    )]
    Floor {
        /// The group.
        group: Name,
        /// Its `min_healthy`.
        floor: u32,
        /// The requested size.
        size: u32,
    },
    /// A fixed port serves one instance only.
    #[error(
        "group `{group}` has the fixed port {port}, so it cannot have {size} instances here: give it a range, as port: 21000-21999, \
         or one node for each, as placement: {{spread: node}}"
    )]
    FixedPort {
        /// The group.
        group: Name,
        /// Its port.
        port: u16,
        /// The requested size.
        size: u32,
    },
    /// The machines follow their load.
    #[error("the target of group `{0}` follows its `scaling`: change `scaling.min` in the spec")]
    Scaled(Name),
    /// Too many machines.
    #[error("a group has 0 to {max} machines, not {0}", max = limits::MACHINES_MAX)]
    MachineCount(u32),
}

/// Sets a group's size. It stays so until the spec is applied again.
pub fn scale(view: &View, name: &Name, size: u32, cause: &CauseId) -> Result<Recorded, GroupError> {
    if let Some(old) = view.machine_groups.get(name) {
        return scale_machines(name, old, size, cause);
    }
    let old = group(view, name)?;
    if size > limits::GROUP_SIZE_MAX {
        return Err(GroupError::Size { size });
    }
    if old.spec.once {
        return Err(GroupError::Once(name.clone()));
    }
    if old.spec.placement.per_node.is_some() {
        return Err(GroupError::PerNode { group: name.clone() });
    }
    if let Some(floor) = old.spec.min_healthy.filter(|floor| *floor > size) {
        return Err(GroupError::Floor { group: name.clone(), floor, size });
    }
    // One for each node that the group may use.
    let most = if old.spec.placement.is_default() { 1 } else { view.nodes.len().max(1) };
    if let Some(port) = old.spec.node_ports().fixed().filter(|_| size as usize > most) {
        return Err(GroupError::FixedPort { group: name.clone(), port, size });
    }
    if old.spec.size == size {
        return Ok(Recorded::default());
    }
    let message = format!("scaled from {} to {size}", old.spec.size);
    let mut new = old.clone();
    new.spec.size = size;
    new.cause = cause.clone();
    Ok(Recorded {
        changes: vec![Change::Put(Record::DesiredGroup(name.clone(), Box::new(new)))],
        events: vec![Draft::new(EventKind::Scaled, Ref::new(Kind::Group, name), message, cause)],
    })
}

/// Rolls out a new version of an unchanged group: every instance is replaced, with health gates and roll-back.
///
/// `pinned`: what the image means now, if that was looked up.
pub fn replace(view: &View, name: &Name, pinned: Option<&str>, cause: &CauseId) -> Result<Recorded, GroupError> {
    if let Some(old) = view.machine_groups.get(name) {
        return Ok(replace_machines(name, old, cause));
    }
    let mut new = group(view, name)?.clone();
    if let Some(pinned) = pinned {
        new.pinned = Some(pinned.to_owned());
    }
    new.replace += 1;
    new.cause = cause.clone();
    let message = "rolling replacement of every instance requested";
    Ok(Recorded {
        changes: vec![Change::Put(Record::DesiredGroup(name.clone(), Box::new(new)))],
        events: vec![Draft::new(EventKind::ReplaceAsked, Ref::new(Kind::Group, name), message, cause)],
    })
}

fn group<'a>(view: &'a View, name: &Name) -> Result<&'a desired::Group, GroupError> {
    view.groups.get(name).map(|entry| &**entry).ok_or_else(|| GroupError::NoGroup {
        name: name.to_string(),
        groups: view.groups.keys().chain(view.machine_groups.keys()).map(Name::to_string).collect(),
    })
}

/// Sets a group's target. It stays so until the spec is applied again.
fn scale_machines(
    name: &Name,
    old: &desired::MachineGroup,
    target: u32,
    cause: &CauseId,
) -> Result<Recorded, GroupError> {
    if old.spec.scaling.is_some() {
        return Err(GroupError::Scaled(name.clone()));
    }
    if target > limits::MACHINES_MAX {
        return Err(GroupError::MachineCount(target));
    }
    let mut new = old.clone();
    match std::mem::replace(&mut new.spec.capacity.target, target) {
        before if before == target => Ok(Recorded::default()),
        before => Ok(write_machines(name, new, EventKind::Scaled, &format!("scaled from {before} to {target}"), cause)),
    }
}

/// Rolls out a new version of an unchanged group.
fn replace_machines(name: &Name, old: &desired::MachineGroup, cause: &CauseId) -> Recorded {
    let new = desired::MachineGroup { replace: old.replace + 1, ..old.clone() };
    write_machines(name, new, EventKind::ReplaceAsked, "rolling replacement of every machine requested", cause)
}

fn write_machines(
    name: &Name,
    group: desired::MachineGroup,
    kind: EventKind,
    message: &str,
    cause: &CauseId,
) -> Recorded {
    let group = Box::new(desired::MachineGroup { cause: cause.clone(), ..group });
    Recorded {
        changes: vec![Change::Put(Record::DesiredMachines(name.clone(), group))],
        events: vec![Draft::new(kind, Ref::new(Kind::Group, name), message, cause)],
    }
}

fn known(groups: &[String]) -> String {
    if groups.is_empty() {
        ": no applied spec has a group".to_owned()
    } else {
        format!(": there are {}", groups.join(", "))
    }
}
