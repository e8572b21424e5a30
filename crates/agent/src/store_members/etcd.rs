//! The command line of etcd, and the files that it needs.

use crate::quota::Quota;
use regrow_client::exit::Failure;
use regrow_client::keys::{CA, CRL, Folder, NODE, NODE_KEY};
use regrow_model::desired::StoreMember;
use regrow_model::process::{LogKeep, Process};
use regrow_sys::file::if_exists;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// In the data folder: what the process needs, and its data.
pub(super) const FOLDER: &str = "etcd";
/// In [`FOLDER`]: the member of this node, so that it starts without the store.
const MEMBER: &str = "member.json";
/// In [`FOLDER`]: the data of the member before.
const BEFORE: &str = "before";
/// In [`FOLDER`]: the certificates of the authorities that the process has read.
const AUTHORITIES: &str = "ca.pem";
/// In [`FOLDER`]: the number of revoked certificates when the process started.
const REVOKED: &str = "revoked";
/// The program; its folder is found through `PATH`.
pub(super) const PROGRAM: &str = "etcd";
/// Every node's certificate has this name, and no client's: etcd itself has no roles.
const NAME_OF_NODES: &str = "localhost";
/// Revisions that etcd keeps. Fewer than in the embedded store, which also looks at their size: etcd refuses writes when
/// history has filled its quota.
pub(super) const HISTORY: u32 = 10_000;

/// The member's settings, which are known without the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct MemberOrder {
    pub(super) member: StoreMember,
    /// etcd's `--initial-cluster-token`.
    pub(super) token: String,
}

/// The addresses at which the member listens.
#[derive(Clone, Copy)]
pub(super) enum BindScope {
    NodeAddress,
    /// Behind NAT, packets for the node's address arrive with another one.
    AllAddresses,
}

impl BindScope {
    fn url(self, advertised: &str) -> String {
        match (self, advertised.rsplit_once(':')) {
            (BindScope::AllAddresses, Some((_, port))) => format!("https://0.0.0.0:{port}"),
            (BindScope::AllAddresses, None) | (BindScope::NodeAddress, _) => advertised.to_owned(),
        }
    }
}

/// The member that was noted in a data folder.
pub(super) fn noted(data: &Path) -> Result<Option<MemberOrder>, Failure> {
    let path = data.join(FOLDER).join(MEMBER);
    let refuse = |why: String| Failure::failed(format!("cannot read {}: {why}", path.display()));
    let text = if_exists(std::fs::read(&path)).map_err(|error| refuse(error.to_string()))?;
    text.map(|text| serde_json::from_slice(&text)).transpose().map_err(|error| refuse(error.to_string()))
}

/// Whether etcd must restart: it reads `keys/ca.pem` only at its start, and keeps the connections of revoked nodes open.
pub(super) fn has_old_authorities(data: &Path) -> bool {
    let read = |path: PathBuf| std::fs::read(path).ok();
    let Some(keys) = Folder::found(data) else { return false };
    let (now, folder) = (read(keys.path(CA)), data.join(FOLDER));
    // A member that an earlier release started has no note.
    let revoked_before = read(folder.join(REVOKED)).unwrap_or_else(|| b"0".to_vec());
    now.is_some() && read(folder.join(AUTHORITIES)) != now || revoked(&keys).is_some_and(|now| now != revoked_before)
}

fn revoked(keys: &Folder) -> Option<Vec<u8>> {
    Some(regrow_client::keys::revoked_serials(&keys.path(CRL)).ok()?.0.len().to_string().into_bytes())
}

pub(super) const ENVIRONMENT: [(&str, &str); 2] = [
    // etcd 3.4 refuses to run on other processors without it.
    ("ETCD_UNSUPPORTED_ARCH", "arm64"),
    // By default its heap grows to twice what it uses.
    ("GOGC", "50"),
];

/// Why the member's process cannot be prepared.
#[derive(Debug, thiserror::Error)]
pub(super) enum MemberSetupError {
    #[error("this node has no keys, and the members of a store need them: `regrow init --help`")]
    NoKeys,
    #[error("cannot write {}: {error}", path.display())]
    Write { path: PathBuf, error: std::io::Error },
}

/// The etcd process. Only nodes of the cluster can connect: both ports require their certificates.
pub(super) fn process(
    data: &Path,
    quota: Quota,
    bind_scope: BindScope,
    ordered: &MemberOrder,
) -> Result<Process, MemberSetupError> {
    let keys = Folder::found(data).ok_or(MemberSetupError::NoKeys)?;
    let MemberOrder { member, token } = ordered;
    let folder = data.join(FOLDER);
    let mut command = vec![PROGRAM.to_owned()];
    let mut add = |name: &str, value: &str| command.push(format!("--{name}={value}"));
    add("name", &member.name);
    add("data-dir", &data_folder(&folder, ordered).to_string_lossy());
    add("listen-client-urls", &bind_scope.url(&member.client));
    add("advertise-client-urls", &member.client);
    add("listen-peer-urls", &bind_scope.url(&member.peer));
    add("initial-advertise-peer-urls", &member.peer);
    add("initial-cluster", &member.initial);
    add("initial-cluster-state", if member.joins { "existing" } else { "new" });
    add("initial-cluster-token", token);
    // etcd reads its authorities when it starts. The copy tells which ones it has read.
    let authorities = folder.join(AUTHORITIES);
    std::fs::copy(keys.path(CA), &authorities)
        .map_err(|error| MemberSetupError::Write { path: authorities.clone(), error })?;
    std::fs::write(folder.join(REVOKED), revoked(&keys).unwrap_or_default())
        .map_err(|error| MemberSetupError::Write { path: folder.join(REVOKED), error })?;
    for prefix in ["", "peer-"] {
        for (name, path) in [
            ("cert-file", keys.path(NODE)),
            ("key-file", keys.path(NODE_KEY)),
            ("trusted-ca-file", authorities.clone()),
        ] {
            add(&format!("{prefix}{name}"), &path.to_string_lossy());
        }
        add(&format!("{prefix}client-cert-auth"), "true");
    }
    add("client-cert-allowed-hostname", NAME_OF_NODES);
    add("peer-cert-allowed-hostname", NAME_OF_NODES);
    if keys.path(CRL).exists() {
        add("client-crl-file", &keys.path(CRL).to_string_lossy());
        add("peer-crl-file", &keys.path(CRL).to_string_lossy());
    }
    // Otherwise a member of etcd 3.4 that was away deposes the leader when it returns.
    add("pre-vote", "true");
    // Heartbeats are most of what an idle member does. Elections begin after 0.8 to 1.8 s, and with etcd's defaults after 0.9 to 1.9.
    add("heartbeat-interval", "200");
    add("election-timeout", "1000");
    // etcd 3.4 copies its read buffer for each read and each renewal, and that never shrinks. Its first size is 512 writes,
    // which this limit and one more transaction stay below.
    add("backend-batch-limit", "380");
    // etcd keeps its log in memory: 5,000 entries for slow members, and all since its last snapshot, by default 100,000.
    add("snapshot-count", "1000");
    // Each file of the log has 64 MB. etcd still keeps all that it needs to start from its last snapshot.
    add("max-wals", "1");
    add("auto-compaction-mode", "revision");
    add("auto-compaction-retention", &HISTORY.to_string());
    add("quota-backend-bytes", &quota.0.to_string());
    add("logger", "zap");
    add("log-outputs", "stderr");
    Ok(Process {
        command,
        directory: folder.to_string_lossy().into_owned(),
        environment: BTreeMap::from(ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned()))),
        user: None,
        limits: Default::default(),
        logs: LogKeep { bytes: 10 << 20, files: 3 },
        data: Vec::new(),
        connectivity: Default::default(),
        sandbox: None,
        binds_low_ports: false,
        secrets: Default::default(),
    })
}

/// Where a member's data is. Its name has the cluster's token: a later cluster may have a member of the same name.
pub(super) fn data_folder(folder: &Path, ordered: &MemberOrder) -> PathBuf {
    folder.join(format!("data-{}-{}", ordered.member.name, ordered.token))
}

/// Whether etcd has written a snapshot of its log.
pub(super) fn has_snapshot(data: &Path, ordered: &MemberOrder) -> bool {
    let files = data_folder(&data.join(FOLDER), ordered).join("member/snap").read_dir();
    files.into_iter().flatten().flatten().any(|file| file.path().extension().is_some_and(|end| end == "snap"))
}

/// The last error that etcd has logged.
pub(super) fn last_error(tail: &str) -> Option<String> {
    let lines = tail.lines().rev().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let mut errors = lines.filter(|line| matches!(line["level"].as_str(), Some("error" | "fatal" | "panic")));
    let last = errors.next()?;
    let text = |name: &str| last[name].as_str().map(str::to_owned);
    Some([text("msg"), text("error")].into_iter().flatten().collect::<Vec<_>>().join(": "))
}

/// Notes the member of this node. Of the members before, the data of the last one is kept.
pub(super) fn begin(folder: &Path, wanted: &MemberOrder) -> std::io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let own = data_folder(folder, wanted);
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let is_data = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("data-"));
        if is_data && path != own {
            let kept = folder.join(BEFORE);
            if kept.exists() {
                std::fs::remove_dir_all(&kept)?;
            }
            std::fs::rename(&path, kept)?;
        }
    }
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(own)?;
    note(folder, wanted)
}

/// Writes the member of this node to its file.
pub(super) fn note(folder: &Path, wanted: &MemberOrder) -> std::io::Result<()> {
    let part = folder.join("member.json.part");
    std::fs::write(&part, serde_json::to_vec(wanted)?)?;
    std::fs::File::open(&part)?.sync_all()?;
    std::fs::rename(part, folder.join(MEMBER))?;
    std::fs::File::open(folder)?.sync_all()
}

/// Forgets the member of this node. Its data stays.
pub(super) fn forget(folder: &Path) -> std::io::Result<()> {
    std::fs::remove_file(folder.join(MEMBER))
}

/// Whether the program can be found.
pub(super) fn is_installed() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(PROGRAM).is_file())
}
