//! Orders for nodes: drain, leave, stop, ready.

use crate::{condition, proxies, store};
use regrow_model::desired::NodeGoal;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Key, Kind, Name, Recorded, Ref, Standing, Time, View, desired, observed};

/// Why a node refuses an order. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// There is no such node; the caller's fault.
    #[error("there is no node `{name}`: there are {}", .nodes.join(", "))]
    NoNode {
        /// The requested name.
        name: Name,
        /// The existing nodes.
        nodes: Vec<String>,
    },
    /// The node cannot stop: the workers need it.
    #[error("node {0} is the last control node, and the workers need one\n  add another first, or remove the workers")]
    LastControlNode(Name),
    /// The node cannot stop: the others need it.
    #[error(
        "node {node} hosts the store that {others} other node{} use{}\n  move the store first (`regrow store move --help`), \
         or stop the whole cluster: regrow down --cluster {cluster}", if *.others == 1 { "" } else { "s" }, if *.others == 1 { "s" } else { "" }
    )]
    HostsStore {
        /// The node.
        node: Name,
        /// How many others there are.
        others: usize,
        /// The cluster's name.
        cluster: String,
    },
    /// The node cannot stop: too few members of the store would be left.
    #[error(
        "node {node} has a member of the store, and without it too few are left: the store would refuse writes\n  \
         `regrow store status` shows the members; `regrow store move --to hosted` moves the store to one node"
    )]
    KeepsStore {
        /// The node.
        node: Name,
    },
}

impl NodeError {
    /// The error for a name that no node has.
    pub fn unknown(view: &View, name: &Name) -> NodeError {
        NodeError::NoNode { name: name.clone(), nodes: view.nodes.keys().map(Name::to_string).collect() }
    }
}

/// Asks something of a node; `None`: it runs instances as usual again.
pub fn node_goal(
    view: &View,
    node: &Name,
    goal: Option<NodeGoal>,
    why: Option<&str>,
    cause: &CauseId,
    now: Time,
) -> Result<Recorded, NodeError> {
    if let Some(member) = view.members.get(node).filter(|_| !view.nodes.contains_key(node))
        && goal == Some(NodeGoal::Stop)
    {
        let mut recorded = removed(node, member, cause, now);
        recorded.changes.extend(view.workers.get(node).map(|_| Change::Delete(Key::DesiredWorker(node.clone()))));
        return Ok(recorded);
    }
    // A drained node can be away, as during a reboot.
    if !view.nodes.contains_key(node) && !view.node_goals.contains_key(node) {
        return Err(NodeError::unknown(view, node));
    }
    let others = view.nodes.keys().filter(|other| *other != node).count();
    // After the store was restored on another node, the record of the node that is lost is there until its lease ends.
    let hosts = view.nodes.iter().filter(|(_, known)| known.hosts_store).max_by_key(|(_, known)| known.since);
    let hosts_store = hosts.is_some_and(|(name, _)| name == node);
    if goal == Some(NodeGoal::Stop) && hosts_store && others > 0 {
        let cluster = view.cluster.as_ref().map_or_else(|| "NAME".to_owned(), |cluster| cluster.name.to_string());
        return Err(NodeError::HostsStore { node: node.clone(), others, cluster });
    }
    if goal == Some(NodeGoal::Stop) && others > 0 && store::depends_on(view, node) {
        return Err(NodeError::KeepsStore { node: node.clone() });
    }
    if goal == Some(NodeGoal::Stop) && others > 0 && view.control_nodes().map(|(name, _)| name).eq([node]) {
        return Err(NodeError::LastControlNode(node.clone()));
    }
    let before = view.node_goals.get(node);
    let forgotten = condition::forget_failures(view, node, None).filter(|_| goal.is_none());
    if before.map(|before| before.goal) == goal {
        return Ok(Recorded { changes: forgotten.into_iter().collect(), events: Vec::new() });
    }
    let (change, kind, mut message) = match goal {
        None => {
            (Change::Delete(Key::DesiredNode(node.clone())), EventKind::NodeReady, "takes instances again".to_owned())
        }
        Some(goal) => {
            let why = why.map(str::to_owned);
            let has_visitors = before.map_or_else(|| proxies::can_steer_away(view, node), |before| before.has_visitors);
            let record = desired::Node { goal, why, cause: cause.clone(), at: now, has_visitors };
            let message = match goal {
                NodeGoal::Drain => "drained: its instances move to other nodes",
                NodeGoal::Leave => "leaves the cluster: its instances move to other nodes",
                NodeGoal::Stop => "stops: its instances move to other nodes, and its agent ends",
            };
            (Change::Put(Record::DesiredNode(node.clone(), record)), EventKind::NodeDraining, message.to_owned())
        }
    };
    if let Some(why) = why {
        message = format!("{message} ({why})");
    }
    let events = vec![Draft::new(kind, Ref::new(Kind::Node, node), message, cause)];
    Ok(Recorded { changes: [change].into_iter().chain(forgotten).collect(), events })
}

/// Records that a node which has failed does not return: it counts as one that has left.
fn removed(node: &Name, member: &observed::Member, cause: &CauseId, now: Time) -> Recorded {
    if member.standing == Standing::Left {
        return Recorded::default();
    }
    let why = "an operator has removed it".to_owned();
    let record = observed::Member {
        standing: Standing::Left,
        since: now,
        why: why.clone(),
        cause: cause.clone(),
        ..member.clone()
    };
    Recorded {
        changes: vec![Change::Put(Record::Member(node.clone(), Box::new(record)))],
        events: vec![Draft::new(EventKind::MemberLeft, Ref::new(Kind::Node, node), why, cause)],
    }
}
