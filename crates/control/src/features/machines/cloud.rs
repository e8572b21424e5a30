//! What a controller asks of the world, and what it is answered.

use regrow_model::Name;
use regrow_model::machines::{HOOK_VARIABLES, Machine};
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
    /// Instances were added to a target group, or removed from it.
    Done,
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
    /// How the job has ended; `None`: not yet.
    SetUp(Option<Result<(), String>>),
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
            Call::Zones => "look up the subnets",
            Call::Prices => "read spot prices",
            Call::Load => "query the load",
            Call::SetUp(_) => "run the on_boot job",
        }
    }

    /// Whether it counts for `calls_per_minute`.
    pub fn is_to_aws(&self) -> bool {
        !matches!(self, Call::Load | Call::SetUp(_))
    }
}

/// The parameters of a machine's hook, with its variables filled in.
pub fn hook_parameters(hook: &Hook, group: &Name, name: &Name, machine: &Machine) -> BTreeMap<String, Value> {
    let values = [machine.id.as_deref(), machine.address.as_deref(), Some(name.as_str()), Some(group.as_str())];
    let lookup = |variable: &str| values[HOOK_VARIABLES.iter().position(|known| *known == variable)?];
    let expand = |value: &Value| Some(command::expand(value.as_str()?, lookup).ok()?.into());
    hook.parameters.iter().map(|(key, value)| (key.clone(), expand(value).unwrap_or_else(|| value.clone()))).collect()
}
