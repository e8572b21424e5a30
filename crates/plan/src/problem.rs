//! Something that is wrong now, and that a person may have to fix.

use regrow_model::Ref;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A problem of one object. It follows from the view, and lasts as long as its cause.
///
/// `status`, `explain`, `doctor`, incidents and the web page all show the same list of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ObjectProblem")]
pub struct Problem {
    /// The affected object.
    pub object: Ref,
    /// The part that has it.
    pub kind: ProblemKind,
    /// How bad it is.
    pub severity: ProblemSeverity,
    /// A sentence without a full stop that names the object. It quotes nothing, so anybody may read it.
    pub title: String,
    /// The cause. It can quote a command line, a file, or the output of a program.
    pub reason: String,
    /// The suggested fix, unless the reason has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// How bad a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProblemSeverity {
    /// Traffic or data is at risk. The cluster is degraded, and the problem opens an incident if it lasts.
    Critical,
    /// The object needs attention. An incident of the object stays open.
    Warning,
}

/// The part that has a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// A node's machine, as its own checks find it: the disk of its data folder, its clock, its links.
    Host,
    /// A node's part in the cluster: its certificate, its address, its starts, the disks of its instances.
    Node,
    /// A member of the store.
    StoreMember,
    /// A node's backups of the store.
    StoreBackup,
    /// A master key, or the encryption of the store.
    Encryption,
    /// A node's end of the private network.
    Network,
    /// A node's proxy.
    Proxy,
    /// A route's certificates or settings.
    Route,
    /// The records of a route's domain in DNS.
    Dns,
    /// A template on a node.
    Template,
    /// The newest release of an app, or the fetch of its branch.
    App,
    /// The first page of an app's site.
    Site,
    /// A database of an app.
    Database,
    /// The backups of a group's data, or of the cluster.
    Backup,
    /// A group of cloud machines.
    Machines,
    /// A pool of addresses.
    Pool,
    /// One of a later release.
    #[serde(other)]
    Unknown,
}

impl Problem {
    /// A problem with [`ProblemSeverity::Critical`].
    pub fn critical(kind: ProblemKind, object: Ref, title: String, reason: impl Into<String>) -> Problem {
        Problem { severity: ProblemSeverity::Critical, ..Problem::warning(kind, object, title, reason) }
    }

    /// A problem with [`ProblemSeverity::Warning`].
    pub fn warning(kind: ProblemKind, object: Ref, title: String, reason: impl Into<String>) -> Problem {
        Problem { object, kind, severity: ProblemSeverity::Warning, title, reason: reason.into(), hint: None }
    }

    /// Makes it critical under a condition.
    pub fn critical_if(self, is_critical: bool) -> Problem {
        if is_critical { Problem { severity: ProblemSeverity::Critical, ..self } } else { self }
    }

    /// Adds the suggested fix.
    pub fn with_hint(self, hint: impl Into<String>) -> Problem {
        Problem { hint: Some(hint.into()), ..self }
    }

    /// Whether traffic or data is at risk.
    pub fn is_critical(&self) -> bool {
        self.severity == ProblemSeverity::Critical
    }

    /// Whether the spec does not count as carried out while it lasts, so that a command which waits for the spec fails.
    pub fn blocks_spec(&self) -> bool {
        use ProblemKind::*;
        match self.kind {
            Route => true,
            Network | Proxy | Template | App | Machines | Pool => self.is_critical(),
            Host | Node | StoreMember | StoreBackup | Encryption | Dns | Site | Database | Backup | Unknown => false,
        }
    }
}

impl ProblemKind {
    /// The word before the reason in `status` and `explain`. `None`: they show the reason in the section of its feature.
    pub fn label(self) -> Option<&'static str> {
        use ProblemKind::*;
        match self {
            Host | Node => Some("sick"),
            StoreMember => Some("store member"),
            StoreBackup => Some("store backup"),
            Encryption => Some("encryption"),
            Site => Some("site"),
            Unknown => Some("problem"),
            Network | Proxy | Route | Dns | Template | App | Database | Backup | Machines | Pool => None,
        }
    }
}
