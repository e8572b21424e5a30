//! What a controller asks of the world, and what it is answered.

use regrow_model::Name;
use regrow_model::machines::{HOOK_VARIABLES, Machine, MachineGroupState, Notice};
use regrow_model::price::Price;
use regrow_model::spec::{Hook, command};
use serde_json::Value;
use std::collections::BTreeMap;

/// One request. Its details are in the group's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Launch this machine.
    Launch(Name),
    /// Terminate the instance with this id.
    Terminate(String),
    /// Add instances to a target group.
    Register(String, Vec<String>),
    /// Remove instances from a target group.
    Deregister(String, Vec<String>),
    /// List the instances with the group's tags, from a page on.
    List(Option<String>),
    /// Ask for the health of a target group's instances.
    Health(String),
    /// Ask for the status checks and scheduled events of a batch of instances, which has this number.
    Status(usize, Vec<String>),
    /// Wait for messages in the group's queue.
    Receive,
    /// Delete the messages with these receipts.
    Acknowledge(Vec<String>),
    /// Ask for the zones of the subnets.
    Zones,
    /// Ask for the spot prices of the types.
    Prices,
    /// Ask Prometheus for the load.
    Load,
    /// Start this machine's `on_boot` job, or look how far it is.
    SetUp(Name),
}

/// The answer to a [`Call`].
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The id of the instance.
    Launched(String),
    /// The state of the instance after the call; `None`: EC2 does not know it.
    Terminated(Option<InstanceState>),
    /// The change is made.
    Done,
    /// By the id of the instance.
    Status(BTreeMap<String, InstanceStatus>),
    /// They come again until they are acknowledged.
    Received(Vec<QueueMessage>),
    /// Instances, and the token of the next page.
    Listed(Vec<Instance>, Option<String>),
    /// By the id of the instance.
    Health(BTreeMap<String, TargetHealth>),
    /// By the id of the subnet.
    Zones(BTreeMap<String, String>),
    /// By type and zone.
    Prices(BTreeMap<(String, String), Price>),
    /// The result of the query.
    Load(f64),
    /// The state of the job.
    SetUp(BootJob),
}

/// The state of a machine's `on_boot` job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootJob {
    /// It has not ended yet.
    Running,
    /// It has succeeded, or there is none.
    Succeeded,
    /// With the reason.
    Failed(String),
}

/// An instance as EC2 lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Its id.
    pub id: String,
    /// The machine that its tag names.
    pub machine: Option<Name>,
    /// Its state.
    pub state: InstanceState,
    /// Its private address. It may be missing at first.
    pub address: Option<String>,
    /// The code of the reason for its state, such as `Server.SpotInstanceTermination`.
    pub reason: Option<String>,
}

/// The results of EC2's own checks of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceStatus {
    /// Its system answers on the network. That takes some minutes after a launch.
    pub is_reachable: bool,
    /// The check that fails.
    pub impairment: Option<&'static str>,
    /// The next event that will stop, reboot or retire it.
    pub maintenance: Option<String>,
}

/// A message in a group's queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueMessage {
    /// For its deletion.
    pub receipt: String,
    /// With the id of the instance. `None`: it is about something else.
    pub notice: Option<(String, Notice)>,
}

/// The state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstanceState {
    /// It is starting.
    Pending,
    /// It runs.
    Running,
    /// It is stopping or stopped, and can be started again.
    Stopped,
    /// It is being terminated.
    ShuttingDown,
    /// It is gone for good.
    Terminated,
}

/// What a load balancer thinks of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetHealth {
    /// It passes the checks, or there are none.
    Healthy,
    /// It does not, and why.
    Unhealthy(String),
    /// It was removed, and may still have open requests.
    Draining,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloudError {
    /// What follows from it.
    pub kind: CloudErrorKind,
    /// For people.
    pub why: String,
}

/// Sorts of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloudErrorKind {
    /// No answer, or throttling. The call may have been carried out, and is repeated as it is.
    Transient,
    /// EC2 has failed, perhaps in one zone only. The call is repeated; a launch only a few times.
    Internal,
    /// It names something that is wrong, or too new to be known everywhere. It is repeated for a while, and then invalid.
    Lagging,
    /// The credentials are missing or wrong. The call is repeated as it is.
    Credentials,
    /// The pool has no machine now, or a quota is used up.
    NoCapacity,
    /// A permission is missing.
    Denied,
    /// The request is wrong: an image that does not exist, for example.
    Invalid,
}

impl Call {
    /// What it does, after "cannot".
    pub fn purpose(&self) -> &'static str {
        match self {
            Call::Launch(_) => "launch a machine",
            Call::Terminate(_) => "terminate a machine",
            Call::Register(..) => "add machines to a target group",
            Call::Deregister(..) => "remove machines from a target group",
            Call::List(_) => "list the machines",
            Call::Health(_) => "read the health of a target group",
            Call::Status(..) => "read the status checks",
            Call::Receive => "read the queue of notices",
            Call::Acknowledge(_) => "delete notices from their queue",
            Call::Zones => "look up the subnets",
            Call::Prices => "read spot prices",
            Call::Load => "query the load",
            Call::SetUp(_) => "run the on_boot job",
        }
    }

    /// How much of `calls_per_minute` it takes. A queue has no part in the account's limits.
    pub fn weight(&self, state: &MachineGroupState) -> usize {
        match self {
            Call::Load | Call::SetUp(_) | Call::Receive | Call::Acknowledge(_) => 0,
            // A template is read first.
            Call::Launch(name) => 1 + usize::from(state.spec_of(&state.machines[name]).ec2.launch_template.is_some()),
            Call::Terminate(_) | Call::Register(..) | Call::Deregister(..) => 1,
            Call::List(_) | Call::Health(_) | Call::Status(..) | Call::Zones | Call::Prices => 1,
        }
    }
}

/// The parameters of a machine's hook, with its variables filled in.
pub fn hook_parameters(hook: &Hook, group: &Name, name: &Name, machine: &Machine) -> BTreeMap<String, Value> {
    let values = [machine.id.as_deref(), machine.address.as_deref(), Some(name.as_str()), Some(group.as_str())];
    let lookup = |variable: &str| values[HOOK_VARIABLES.iter().position(|known| *known == variable)?];
    let expand = |value: &Value| Some(command::expand(value.as_str()?, lookup).ok()?.into());
    hook.parameters.iter().map(|(key, value)| (key.clone(), expand(value).unwrap_or_else(|| value.clone()))).collect()
}
