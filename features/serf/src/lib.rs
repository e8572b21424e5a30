//! Serf's RPC.

pub mod api;
pub mod cli;

use api::{RpcApi, serve};
use futures_util::FutureExt;
use regrow_agent::{Feature, Setup};
use std::sync::Arc;

/// Serves Serf's RPC, unless it or gossip is off.
pub fn start(setup: &mut Setup) -> Feature {
    let Some((listener, gossip)) = setup.listeners.rpc.take().zip(setup.agent.gossip.clone()) else {
        return Feature::default();
    };
    let auth = setup.settings.rpc_auth.as_ref().map(|key| Arc::from(key.expose()));
    let api = RpcApi { membership: gossip, auth, guard: setup.guard.clone() };
    Feature { servers: vec![serve(listener, api).boxed()], ..Feature::default() }
}
