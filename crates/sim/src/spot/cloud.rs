//! EC2 and the machines in it.

use crate::Rng;
use regrow_ec2_planner::machines::{
    Call, CloudError, CloudErrorKind, Instance, InstanceState, InstanceStatus, NodeFacts, NodeState, QueueMessage,
    Reply,
};
use regrow_model::machines::{Machine, MachineGroupState, Market, Notice, PoolId};
use regrow_model::{Name, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// With their prices on demand.
pub(super) const TYPES: [(&str, f64); 2] = [("a.large", 0.10), ("b.large", 0.11)];
pub(super) const SUBNETS: [&str; 3] = ["subnet-1", "subnet-2", "subnet-3"];
const WARNING: Duration = Duration::from_secs(120);
const NOTICE_LAG: Duration = Duration::from_secs(5);
const STOP_TIME: Duration = Duration::from_secs(5);
/// How long a terminated instance is still listed.
const LISTED_FOR: Duration = Duration::from_secs(120);

/// EC2.
pub struct Cloud {
    /// By client token.
    pub vms: BTreeMap<Name, Vm>,
    /// The spot price of each pool, in dollars an hour, and whether it has capacity.
    pub pools: BTreeMap<PoolId, (f64, bool)>,
    /// A subnet whose machines never reach the cluster, and one for which EC2 answers with server errors.
    pub broken_subnets: [Option<String>; 2],
    /// The messages in the group's queue, each with the time until which it is hidden.
    pub queue: Vec<(QueueMessage, Time)>,
    /// What Prometheus answers.
    pub load: Option<f64>,
    /// Calls that are throttled, and answers that are lost, of a thousand.
    pub faults_per_mille: u32,
    /// Dollars so far.
    pub bill: f64,
    /// Instances that were ever launched.
    pub launched: usize,
    rng: Rng,
}

/// An instance.
#[derive(Clone, Debug)]
pub struct Vm {
    /// Its pool.
    pub pool: PoolId,
    /// How it is paid for.
    pub market: Market,
    /// Its image. With `ami-broken` its agent never starts.
    pub image: String,
    /// Its node has an instance with data.
    pub has_data: bool,
    /// Its agent has crashed.
    pub hangs: bool,
    /// The results of EC2's checks.
    pub status: InstanceStatus,
    /// What its metadata says.
    pub notice: Notice,
    /// When EC2 takes it away.
    interrupted: Option<Time>,
    listed: Time,
    booted: Time,
    is_drained: bool,
    stopped: Option<Time>,
    terminated: Option<Time>,
}

impl Vm {
    /// Takes it away in two minutes, or without a notice at once.
    pub fn interrupt(&mut self, has_notice: bool, now: Time) {
        let end = *self.interrupted.get_or_insert(if has_notice { now.after(WARNING) } else { now });
        self.notice.interruption = has_notice.then_some(end);
    }

    pub(super) fn serves(&self, now: Time) -> bool {
        self.has_agent(now) && !self.is_drained
    }

    fn has_agent(&self, now: Time) -> bool {
        let has_ended = self.terminated.is_some() || self.stopped.is_some_and(|at| at <= now);
        now >= self.booted && self.image != "ami-broken" && !self.hangs && !has_ended
    }
}

impl Cloud {
    pub(super) fn new(mut rng: Rng) -> Cloud {
        let id = |kind: &str, subnet: &str| PoolId { instance_type: kind.to_owned(), subnet: subnet.to_owned() };
        let ids = TYPES.iter().flat_map(|(kind, _)| SUBNETS.map(|subnet| id(kind, subnet)));
        let pools = ids.map(|id| (id, (rng.between(30_000, 45_000) as f64 / 1e6, true))).collect();
        Cloud {
            vms: BTreeMap::new(),
            pools,
            broken_subnets: [None, None],
            queue: Vec::new(),
            load: None,
            faults_per_mille: 0,
            bill: 0.0,
            launched: 0,
            rng,
        }
    }

    /// The instances that are paid for.
    pub fn running(&self) -> impl Iterator<Item = &Vm> {
        self.vms.values().filter(|vm| vm.terminated.is_none())
    }

    /// The same, to change them.
    pub fn running_mut(&mut self) -> impl Iterator<Item = &mut Vm> {
        self.vms.values_mut().filter(|vm| vm.terminated.is_none())
    }

    pub(super) fn advance(&mut self, from: Time, to: Time) {
        let price = |vm: &Vm| match vm.market {
            Market::Spot => self.pools[&vm.pool].0,
            Market::OnDemand => BTreeMap::from(TYPES)[vm.pool.instance_type.as_str()],
        };
        self.bill += self.running().map(price).sum::<f64>() * to.since(from).as_secs_f64() / 3_600.0;
        self.running_mut().for_each(|vm| vm.terminated = vm.interrupted.filter(|at| *at <= to));
        self.vms.retain(|_, vm| vm.terminated.is_none_or(|at| to.since(at) < LISTED_FOR));
    }

    /// Whether some machine is on its way in or out.
    pub(super) fn is_busy(&self, now: Time) -> bool {
        self.running().any(|vm| now <= vm.booted.after(2 * NOTICE_LAG) || vm.interrupted.is_some() || vm.is_drained)
    }

    pub(super) fn drain(&mut self, name: &Name, stops: bool, now: Time) {
        let Some(vm) = self.vms.get_mut(name) else { return };
        vm.is_drained = true;
        vm.stopped = vm.stopped.or(stops.then(|| now.after(STOP_TIME)));
    }

    pub(super) fn nodes(&self, read_notices: bool, now: Time) -> BTreeMap<Name, NodeFacts> {
        let node = |vm: &Vm| {
            // An agent reads its notices a moment after it has joined, and then every five seconds.
            let has_read = read_notices && now >= vm.booted.after(NOTICE_LAG / 2);
            let interruption = vm.notice.interruption.filter(|end| now.after(WARNING) >= end.after(NOTICE_LAG));
            NodeFacts {
                state: if vm.has_agent(now) { NodeState::Ready } else { NodeState::Absent },
                holds: vm.has_data.then(|| "data".to_owned()),
                notice: if has_read { Notice { interruption, ..vm.notice } } else { Notice::default() },
                is_forgotten: vm.terminated.is_some(),
            }
        };
        self.vms.iter().map(|(name, vm)| (name.clone(), node(vm))).collect()
    }

    pub(super) fn call(&mut self, call: &Call, state: &MachineGroupState, now: Time) -> Result<Reply, CloudError> {
        if self.rng.chance(self.faults_per_mille) {
            return Err(error(CloudErrorKind::Transient, "RequestLimitExceeded"));
        }
        let reply = match call {
            Call::Launch(name) => {
                let machine = &state.machines[name];
                self.launch(name, machine, state.spec_of(machine).ec2.image.clone().unwrap_or_default(), now)?
            }
            Call::Terminate(id) => {
                let vm = Name::new(id).ok().and_then(|name| self.vms.get_mut(&name)).filter(|vm| vm.listed <= now);
                let before = vm.map(|vm| vm.terminated.replace(now));
                Reply::Terminated(
                    before.map(|at| at.map_or(InstanceState::ShuttingDown, |_| InstanceState::Terminated)),
                )
            }
            Call::List(_) => {
                let listed = self.vms.iter().filter(|(_, vm)| vm.listed <= now);
                Reply::Listed(listed.map(|(name, vm)| instance(name, vm)).collect(), None)
            }
            Call::Status(_, ids) => {
                let status = |id: &String| {
                    let vm = self.vms.get(&Name::new(id).ok()?)?;
                    Some((id.clone(), InstanceStatus { is_reachable: vm.has_agent(now), ..vm.status.clone() }))
                };
                Reply::Status(ids.iter().filter_map(status).collect())
            }
            Call::Receive => {
                let shown = self.queue.iter_mut().filter(|(_, hidden)| *hidden <= now).take(10);
                let hide = |(message, hidden): &mut (QueueMessage, Time)| {
                    *hidden = now.after(2 * NOTICE_LAG);
                    message.clone()
                };
                Reply::Received(shown.map(hide).collect())
            }
            Call::Acknowledge(receipts) => {
                self.queue.retain(|(message, _)| !receipts.contains(&message.receipt));
                Reply::Done
            }
            Call::Zones => Reply::Zones(SUBNETS.map(|subnet| (subnet.to_owned(), subnet.to_owned())).into()),
            Call::Prices => {
                let key = |id: &PoolId| (id.instance_type.clone(), id.subnet.clone());
                Reply::Prices(self.pools.iter().map(|(id, (price, _))| (key(id), (*price).into())).collect())
            }
            Call::Load => Reply::Load(self.load.ok_or_else(|| error(CloudErrorKind::Transient, "no result"))?),
            Call::Register(..) | Call::Deregister(..) | Call::Health(_) | Call::SetUp(_) => {
                unreachable!("the simulated group has no target groups and no hook")
            }
        };
        if self.rng.chance(self.faults_per_mille) {
            Err(error(CloudErrorKind::Transient, "no answer"))
        } else {
            Ok(reply)
        }
    }

    fn launch(&mut self, name: &Name, machine: &Machine, image: String, now: Time) -> Result<Reply, CloudError> {
        if self.vms.contains_key(name) {
            return Ok(Reply::Launched(name.to_string()));
        }
        if self.broken_subnets[1].as_ref() == Some(&machine.pool.subnet) {
            return Err(error(CloudErrorKind::Internal, "InternalError"));
        }
        if image == "ami-denied" {
            return Err(error(CloudErrorKind::Denied, "UnauthorizedOperation"));
        }
        if image == "ami-missing" {
            return Err(error(CloudErrorKind::Invalid, "InvalidAMIID.NotFound"));
        }
        if machine.market == Market::Spot && !self.pools[&machine.pool].1 {
            return Err(error(CloudErrorKind::NoCapacity, "InsufficientInstanceCapacity"));
        }
        let vm = Vm {
            pool: machine.pool.clone(),
            market: machine.market,
            image,
            has_data: false,
            status: InstanceStatus::default(),
            hangs: self.broken_subnets[0].as_ref() == Some(&machine.pool.subnet),
            notice: Notice::default(),
            interrupted: None,
            listed: now.after(self.rng.millis(0, 20_000)),
            booted: now.after(self.rng.millis(30_000, 60_000)),
            is_drained: false,
            stopped: None,
            terminated: None,
        };
        self.vms.insert(name.clone(), vm);
        self.launched += 1;
        Ok(Reply::Launched(name.to_string()))
    }
}

fn instance(name: &Name, vm: &Vm) -> Instance {
    let is_taken = vm.terminated.is_some() && vm.terminated == vm.interrupted;
    Instance {
        id: name.to_string(),
        machine: Some(name.clone()),
        state: vm.terminated.map_or(InstanceState::Running, |_| InstanceState::Terminated),
        address: Some("10.0.0.1".to_owned()),
        reason: is_taken.then(|| "Server.SpotInstanceTermination".to_owned()),
    }
}

fn error(kind: CloudErrorKind, why: &str) -> CloudError {
    CloudError { kind, why: why.to_owned() }
}
