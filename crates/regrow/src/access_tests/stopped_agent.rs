//! The APIs of a real agent whose loop and gossip have ended: a request that is let through changes nothing.

use clap::{Args, FromArgMatches};
use regrow_agent::ListeningAgent;
use regrow_agent::config::Flags;
use regrow_agent::gossip::GossipHandle;
use regrow_api::mount::Api;
use regrow_control::reconcile::Command;
use tempfile::TempDir;

pub(super) struct StoppedAgent {
    pub(super) apis: Vec<Api>,
    pub(super) gossip: GossipHandle,
    pub(super) folder: TempDir,
}

impl StoppedAgent {
    pub(super) async fn new() -> StoppedAgent {
        let folder = tempfile::tempdir().expect("a folder");
        let words =
            "agent --node n1 --http off --etcd off --rpc off --dns off --jobs 0 --gossip 127.0.0.1:0".split(' ');
        let flags = Flags::from_arg_matches(&Flags::augment_args(clap::Command::new("agent")).get_matches_from(words));
        let settings = flags.expect("flags").settle(folder.path().join("data")).expect("settings");
        let mut setup = ListeningAgent::new(settings).await.expect("it binds").join().await.expect("it joins");
        let mut features = crate::features::start(&mut setup).await.expect("they start");
        setup.agent.command(Command::Halt).await.expect("it halts");
        assert!(setup.agent.published.revision.clone().wait_for(|_| false).await.is_err(), "the loop ends");
        let gossip = setup.agent.gossip.clone().expect("it is on");
        gossip.stop().await;
        StoppedAgent { apis: setup.apis(&mut features), gossip, folder }
    }
}
