//! Where `regrow template run` gets its keys.

use crate::Settings;
use crate::client::{consul, etcd2, read_key_files, redis};
use crate::decide::keys::{self, Values};
use regrow_client::credentials::Access;
use regrow_client::exit::Failure;
use regrow_client::store_target::StoreTarget;
use regrow_client::target::Target;
use regrow_http::tls::Tls;
use regrow_store::{RangeRequest, Remote, Revision, Store, WatchItem, WatchRequest};
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Stands in for a watch.
const POLL: Duration = Duration::from_secs(1);
/// Time in which the changes of a burst are collected.
const SETTLE: Duration = Duration::from_millis(200);
/// A watch is begun again after this time, in case its connection is lost without an error.
const WATCH_MAX: Duration = Duration::from_secs(60);

pub(super) enum Backend {
    Store { store: Remote, read_at: Revision },
    Etcd2 { urls: Vec<String>, ca: Option<PathBuf>, newer_api: Remote },
    Consul { urls: Vec<String>, tls: Tls, token: Option<Secret> },
    Redis { nodes: Vec<String>, password: Option<Secret>, separator: String },
    Files { paths: Vec<PathBuf>, filter: String },
    Environment,
}

impl Backend {
    pub(super) fn of(settings: &Settings, target: &Target) -> Result<Backend, Failure> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let key = settings.client_key.clone().or(variable("CONFD_CLIENT_KEY"));
        let flags = target.access.clone();
        let access = Access {
            tls_ca: flags
                .tls_ca
                .or(settings.client_cakeys.clone())
                .or(variable("CONFD_CLIENT_CAKEYS").map(PathBuf::from)),
            tls_cert: flags
                .tls_cert
                .or(settings.client_cert.clone())
                .or(variable("CONFD_CLIENT_CERT").map(PathBuf::from)),
            tls_key: flags.tls_key.or(key.clone().map(PathBuf::from)),
            ..flags
        };
        let scheme = settings.scheme.as_deref().unwrap_or(if access.tls_ca.is_some() { "https" } else { "http" });
        let nodes =
            |default: &str| if settings.nodes.is_empty() { vec![default.to_owned()] } else { settings.nodes.clone() };
        let url = |node: String| if node.contains("://") { node } else { format!("{scheme}://{node}") };
        let urls = |default| nodes(default).into_iter().map(url).collect::<Vec<_>>();
        let store = |store| Backend::Store { store, read_at: Revision(0) };
        let open = |default| access.open(&urls(default).join(",").parse().map_err(Failure::usage)?, "--node");
        Ok(match settings.backend.as_deref() {
            None if settings.nodes.is_empty() => {
                store(StoreTarget { store: None, access }.open(target.data.as_deref()).map_err(without_agent)?)
            }
            None | Some("etcd") if access.tls_cert.is_some() => {
                return Err(Failure::usage("a client certificate works only with --backend etcdv3"));
            }
            None | Some("etcd") => {
                Backend::Etcd2 { urls: urls("127.0.0.1:4001"), newer_api: open("127.0.0.1:4001")?, ca: access.tls_ca }
            }
            Some("etcdv3") => store(open("127.0.0.1:2379")?),
            Some("consul") => Backend::Consul {
                urls: urls("127.0.0.1:8500"),
                tls: Tls {
                    identity: access.tls_cert.zip(access.tls_key),
                    ..Tls::with_ca(access.tls_ca.or(variable("CONSUL_CACERT").map(PathBuf::from)))
                },
                token: variable("CONSUL_HTTP_TOKEN").map(Secret::new),
            },
            Some("redis") => {
                let separator = settings.separator.clone().filter(|it| !it.is_empty()).unwrap_or("/".to_owned());
                Backend::Redis { nodes: nodes("127.0.0.1:6379"), password: key.map(Secret::new), separator }
            }
            Some("file") if settings.file.is_empty() => return Err(Failure::usage("the backend `file` needs --file")),
            Some("file") => Backend::Files {
                paths: settings.file.clone(),
                filter: settings.filter.clone().unwrap_or("*".to_owned()),
            },
            Some("env") => Backend::Environment,
            Some(other) => {
                return Err(Failure::usage(format!(
                    "there is no backend {other:?}: use etcdv3, etcd, consul, env, file or redis"
                )));
            }
        })
    }

    /// At least the keys below these prefixes, or an error: never a part of them.
    pub(super) async fn read(
        &mut self,
        prefixes: &[String],
        environment: &BTreeMap<String, String>,
    ) -> Result<Values, String> {
        match self {
            Backend::Store { store, read_at } => {
                let (mut values, mut revision) = (Values::new(), None);
                for prefix in keys::outermost(prefixes.iter().cloned()) {
                    let request =
                        RangeRequest { revision: revision.unwrap_or(Revision(0)), ..RangeRequest::prefix(prefix) };
                    let found = store.range(request).await.map_err(|error| error.to_string())?;
                    *read_at = *revision.get_or_insert(found.revision);
                    values.extend(
                        found.kvs.iter().map(|it| (String::from_utf8_lossy(&it.key).into_owned(), it.value.to_vec())),
                    );
                }
                values.retain(|key, _| !key.starts_with(regrow_model::key::ROOT));
                Ok(values)
            }
            Backend::Etcd2 { urls, ca, newer_api } => {
                let values = first_answer(urls, async |url| etcd2::read(url, ca.as_deref(), prefixes).await).await?;
                // Builds of confd after 0.16 mean version 3 by `etcd`.
                if values.is_empty() && tokio::time::timeout(POLL, has_keys(newer_api, prefixes)).await == Ok(true) {
                    return Err("only the API of etcd 3 has them; use --backend etcdv3".to_owned());
                }
                Ok(values)
            }
            Backend::Consul { urls, tls, token } => {
                first_answer(urls, async |url| consul::read(url, tls, token.as_ref(), prefixes).await).await
            }
            Backend::Redis { nodes, password, separator } => {
                first_answer(nodes, async |node| redis::read(node, password.as_ref(), separator, prefixes).await).await
            }
            Backend::Files { paths, filter } => read_key_files(paths, filter),
            Backend::Environment => Ok(keys::of_environment(environment, prefixes)),
        }
    }

    /// Returns when keys may have changed since the last read.
    pub(super) async fn changed(&self, prefixes: &[String]) {
        let (Backend::Store { store, read_at }, [_, ..]) = (self, prefixes) else {
            return tokio::time::sleep(POLL).await;
        };
        let watch = async |prefix: String| {
            let mut watch = store.watch(WatchRequest::prefix(prefix).from(Revision(read_at.0 + 1))).await.ok()?;
            while let WatchItem::Progress { .. } = watch.next().await?.ok()? {}
            Some(SETTLE)
        };
        let watches = keys::outermost(prefixes.iter().cloned()).into_iter().map(|prefix| Box::pin(watch(prefix)));
        let first = tokio::time::timeout(WATCH_MAX, futures_util::future::select_all(watches)).await;
        tokio::time::sleep(first.ok().and_then(|(pause, ..)| pause).unwrap_or(POLL)).await;
    }
}

/// Replaces the advice of the commands that have `--store`.
fn without_agent(failure: Failure) -> Failure {
    Failure::new(failure.code, failure.summary())
        .with_hint("start an agent, or say where the keys are with --backend and --node")
}

async fn first_answer(nodes: &[String], read: impl AsyncFn(&str) -> Result<Values, String>) -> Result<Values, String> {
    let mut errors = Vec::new();
    for node in nodes {
        match read(node).await {
            Ok(values) => return Ok(values),
            Err(why) => errors.push(why),
        }
    }
    Err(errors.join("; "))
}

async fn has_keys(store: &Remote, prefixes: &[String]) -> bool {
    let folders = prefixes.iter().map(|prefix| RangeRequest::prefix(format!("{}/", prefix.trim_end_matches('/'))));
    for request in folders.chain(prefixes.iter().cloned().map(RangeRequest::key)) {
        let Ok(found) = store.range(request).await else { return false };
        if found.kvs.iter().any(|it| !it.key.starts_with(regrow_model::key::ROOT.as_bytes())) {
            return true;
        }
    }
    false
}
