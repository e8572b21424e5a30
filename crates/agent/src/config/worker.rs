//! The settings of a worker node.

use super::{Flags, ListenAddress};
use regrow_client::credentials::Endpoints;
use regrow_client::exit::Failure;
use regrow_client::keys::{Folder, NODE};
use regrow_client::node::parse_tags;
use std::collections::BTreeMap;

/// The settings that only a worker has.
#[derive(Clone, Debug)]
pub struct WorkerSettings {
    /// The control nodes that it tries first.
    pub control: Endpoints,
    /// They count only when it connects for the first time.
    pub tags: BTreeMap<String, String>,
}

impl WorkerSettings {
    /// `None`: it is a control node. For a worker, this turns off in `flags` what only control nodes have.
    pub(super) fn take(
        flags: &mut Flags,
        file: &Flags,
        keys: Option<&Folder>,
    ) -> Result<Option<WorkerSettings>, Failure> {
        let has_worker_keys = keys.and_then(|keys| keys.certificate(NODE).ok()).map(|(_, info)| info.is_of_worker());
        let control = match (flags.control.take().or_else(|| file.control.clone()), has_worker_keys) {
            (None, Some(true)) => {
                return Err(Failure::usage("this node has the certificate of a worker: add --control https://IP:8500"));
            }
            (Some(_), Some(false)) => {
                let hint = "to make it a worker, run `regrow node remove`, and add it again";
                return Err(
                    Failure::usage("--control: this node has the certificate of a control node").with_hint(hint)
                );
            }
            (None, _) => return Ok(None),
            (Some(control), _) => control,
        };
        let (scheme, keyed) = if keys.is_some() { ("https://", "with") } else { ("http://", "without") };
        let port = |url: &str| url.strip_prefix(scheme)?.trim_end_matches('/').rsplit_once(':')?.1.parse::<u16>().ok();
        if let Some(url) = control.0.iter().find(|url| port(url).is_none()) {
            return Err(Failure::usage(format!("--control: a worker {keyed} keys needs {scheme}IP:PORT, not `{url}`")));
        }
        let is_on = |address: Option<ListenAddress>| matches!(address, Some(ListenAddress::At(_)));
        let either = |is_set: fn(&Flags) -> bool| is_set(flags) || is_set(file);
        let of_control_nodes = [
            ("store", either(|it| it.store.is_some())),
            ("server", either(|it| it.server)),
            ("share-keys", either(|it| it.share_keys)),
            ("join", either(|it| !it.join.is_empty())),
            ("event-handler", either(|it| !it.event_handler.is_empty())),
            ("gossip", is_on(flags.gossip.or(file.gossip))),
            ("rpc", is_on(flags.rpc.or(file.rpc))),
            ("jobs", flags.jobs.or(file.jobs).is_some_and(|runs| runs > 0)),
        ];
        if let Some((name, _)) = of_control_nodes.iter().find(|(_, is_set)| *is_set) {
            return Err(Failure::usage(format!(
                "`{name}` is only for control nodes, and `control` makes this a worker: remove one"
            )));
        }
        (flags.gossip, flags.rpc, flags.jobs) = (Some(ListenAddress::Off), Some(ListenAddress::Off), Some(0));
        let tags = parse_tags(if flags.tag.is_empty() { &file.tag } else { &flags.tag })?;
        Ok(Some(WorkerSettings { control, tags: tags.into_iter().collect() }))
    }
}
