//! What can be asked of a reconciler.

use crate::apply::{self, OrderError, Replication};
use regrow_app_planner as app;
use regrow_database_planner as database;
use regrow_ec2_planner::{machines, pool};
use regrow_model::desired::{NodeGoal, StoreMembers};
use regrow_model::{CauseId, InstanceId, Name, Recorded, Revision, Time, View};
use regrow_plan::{Difference, Resolved};
use regrow_proxy_planner as route;
use regrow_scheduler::{data, network, node_goal, registry, resize, secret};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// What a user, an API client or a script asks for.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Make the desired half say what a spec says.
    Apply(Box<Resolved>),
    /// Set a group's size.
    Scale(Name, u32),
    /// Replace all of a group, as a new version.
    Replace {
        /// The group.
        group: Name,
        /// Look up again what its image means.
        pull: bool,
        /// What it means now: whoever looks it up writes it here.
        pinned: Option<String>,
    },
    /// Replace these, or all of a group, as the same version.
    Restart(Restart),
    /// Ask something of a node; `goal` `None`: it runs instances as usual again.
    NodeGoal {
        /// The node.
        node: Name,
        /// What is asked.
        goal: Option<NodeGoal>,
        /// Why, for people.
        why: Option<String>,
    },
    /// Set tags of a worker; `None` removes one.
    Tag(Name, BTreeMap<String, Option<String>>),
    /// Run an instance with data on another node, without its data.
    Move {
        /// The instance.
        instance: InstanceId,
        /// The other node.
        node: Name,
    },
    /// Decide on the data of an instance.
    Data(InstanceId, data::Request),
    /// Change the records of backups and restores.
    Backup(Box<regrow_backup_planner::Request>),
    /// Change the record of a database.
    Database(Name, Box<database::Request>),
    /// Run members of the store on nodes; `None`: stop those that are not in use.
    Replicate(Option<Replication>),
    /// Change the record of the store's members; `None` removes it.
    StoreMembers {
        /// The new record.
        record: Option<Box<StoreMembers>>,
        /// Why, for people.
        why: String,
    },
    /// Change the service registry.
    Registry(Box<registry::Request>),
    /// Change the state of a deploy.
    Deploy(Name, Box<app::Request>),
    /// Queue a folder that was uploaded for this deploy.
    Upload(Name, Box<app::Upload>),
    /// An everyday command on this app.
    App(Name, Box<app::Operation>),
    /// Make the private network the default of a cluster. One that has a spec stays as it is.
    DefaultNetwork,
    /// Change the canary of this group.
    Canary(Name, regrow_scheduler::canary::Request),
    /// Another command, whose events name this caller.
    By(String, Box<Command>),
    /// Change the records of cloud machines.
    Machines(Box<machines::Request>),
    /// Change the claims of an address pool.
    Pool(Name, Box<pool::Request>),
    /// Change the records of proxies and certificates.
    Route(Box<route::Request>),
    /// Report on the tunnel of a node; `None`: it has none.
    Tunnel(Name, Option<regrow_model::tunnel::TunnelState>),
    /// Change secrets or their keys.
    Secret(Box<secret::Request>),
    /// Hold planned changes back.
    Pause {
        /// Why.
        why: String,
        /// For how long; `None` until resumed.
        length: Option<Duration>,
    },
    /// Let them go on.
    Resume,
    /// Stop everything, in order. The next start of an agent ends it.
    Halt,
}

/// What is to be restarted.
#[derive(Clone, Debug, PartialEq)]
pub enum Restart {
    /// One instance.
    Instance(InstanceId),
    /// Every instance of a group.
    Group(Name),
}

/// The answer to a command that went through.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Answer {
    /// What changed, for [`Command::Apply`].
    pub differences: Vec<Difference>,
    /// The revision that has it; `None` when everything was so already.
    pub revision: Option<Revision>,
    /// The chain that it began.
    pub cause: CauseId,
    /// Warnings for the caller, such as a moved image tag. The runtime adds them.
    pub warnings: Vec<String>,
}

/// Why a command did not go through. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// It cannot be done; the caller's fault.
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The store cannot take it. Retryable.
    #[error("{0}")]
    Store(String),
    /// The records changed in between too many times. Retryable.
    #[error("the cluster changed while this was worked out, {0} times in a row: try again")]
    Contention(u32),
}

impl Command {
    /// Works it out against a view.
    pub fn work_out(&self, view: &View, cause: &CauseId, now: Time) -> Result<(Vec<Difference>, Recorded), OrderError> {
        let plain = |recorded| {
            apply::understood(view, &recorded)?;
            apply::fits_format(view, &recorded)?;
            Ok((Vec::new(), recorded))
        };
        match self {
            Command::Apply(resolved) => {
                apply::same_cluster(view, resolved)?;
                apply::check(view, resolved)?;
                let applied = apply::apply(view, resolved, cause, now);
                apply::fits_format(view, &applied.recorded)?;
                apply::keeps_data(view, resolved, &applied)?;
                if !resolved.drop_protection {
                    apply::keeps_protections(&applied.differences)?;
                }
                Ok((applied.differences, applied.recorded))
            }
            Command::Scale(group, size) => plain(app::scale_group(view, group, *size, cause, now)?),
            Command::Replace { group, pinned, .. } => plain(resize::replace(view, group, pinned.as_deref(), cause)?),
            Command::Restart(Restart::Instance(id)) => plain(apply::restart(view, std::slice::from_ref(id), cause)?),
            Command::Restart(Restart::Group(group)) if view.machine_groups.contains_key(group) => {
                Err(machines::MachineError::Restart(group.clone()).into())
            }
            Command::Restart(Restart::Group(group)) => {
                let instances: Vec<InstanceId> = view.assignments_of(group).map(|(id, _)| id.clone()).collect();
                if instances.is_empty() {
                    // Refuses a group that is not there; an empty one has nothing to restart.
                    resize::scale(view, group, view.groups.get(group).map_or(0, |group| group.spec.size), cause)?;
                }
                plain(apply::restart(view, &instances, cause)?)
            }
            Command::NodeGoal { node, goal, why } => {
                plain(node_goal::node_goal(view, node, *goal, why.as_deref(), cause, now)?)
            }
            Command::Tag(node, tags) => plain(crate::workers::set_tags(view, node, tags, cause)?),
            Command::Move { instance, node } => plain(apply::move_instance(view, instance, node, cause, now)?),
            Command::Data(instance, request) => plain(request.work_out(view, instance, cause, now)?),
            Command::Backup(request) => plain(request.work_out(view, cause, now)?),
            Command::Database(name, request) => plain(request.work_out(view, name, cause, now)?),
            Command::Replicate(Some(_)) if secret::encrypts_store(view) => Err(secret::SecretError::NotEmbedded.into()),
            Command::Replicate(Some(wanted)) => plain(apply::replicate(view, wanted, cause)?),
            Command::Replicate(None) => plain(apply::end_replication(view, cause)?),
            Command::StoreMembers { record, why } => plain(apply::change_members(view, record.as_deref(), why, cause)?),
            Command::Registry(request) => plain(request.work_out(view, cause)?),
            Command::Deploy(name, request) => plain(request.work_out(view, name, cause, now)?),
            Command::Upload(name, upload) => plain(upload.work_out(view, name, cause, now)?),
            Command::App(name, operation) => plain(operation.work_out(view, name, cause, now)?),
            Command::DefaultNetwork => plain(network::make_default(view, cause)?),
            Command::Canary(group, request) => plain(request.work_out(view, group, cause)?),
            Command::By(caller, command) => {
                let (differences, mut recorded) = command.work_out(view, cause, now)?;
                recorded.events.iter_mut().for_each(|event| event.message += &format!(" (by {caller})"));
                Ok((differences, recorded))
            }
            Command::Machines(request) => plain(request.work_out(view)?),
            Command::Pool(name, request) => plain(request.work_out(view, name, cause, now)?),
            Command::Route(request) => plain(request.work_out(view, cause)?),
            Command::Tunnel(node, state) => plain(network::report(view, node, state.as_ref(), cause)),
            Command::Secret(request) => plain(request.work_out(view, cause, now)?),
            Command::Pause { why, length } => plain(apply::pause(view, why, *length, cause, now)),
            Command::Resume => plain(apply::resume(view, cause)?),
            Command::Halt => plain(apply::halt(view, cause, now)),
        }
    }
}
