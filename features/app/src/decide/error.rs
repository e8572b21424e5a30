//! Everything that can be wrong with the files of an app.

use regrow_model::{Name, Ref};
use std::io;

/// Why a commit or an upload is refused. The first line stands alone, and no line of a file is quoted: the reason goes to
/// the forge and to chat.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum SourceError {
    #[error("{}", .0.join("\n"))]
    Spec(Vec<String>),
    #[error("package.json is no spec: to build the app, add `build: true`; or name the spec in `path`")]
    PackageJson,
    #[error("the commit has no *.yaml, *.yml or *.json file in ./{0}; check `path`")]
    NoSpec(String),
    #[error("the spec is for cluster `{named}`, but this is cluster `{cluster}`")]
    OtherCluster { named: Name, cluster: Name },
    #[error("`{key}` cannot come from {origin}; move it to the spec that you apply with `regrow apply`")]
    ClusterSection { key: String, origin: &'static str },
    #[error("{0:?} is not the name of a variable, or is set by Regrow")]
    BadVariable(String),
    #[error("commits are not built: for `build` or `image: .`, add `build: true` to the deploy")]
    NotBuilt,
    #[error("{object}: {error}")]
    OfObject { object: Ref, error: Box<SourceError> },

    #[error(
        "group/{0} has no sandbox, and only a sandbox gets the runtime of a build on the nodes; add `sandbox: true` or `--sandbox`, or build with `--build local`"
    )]
    BuiltWithoutSandbox(Name),
    #[error("the commit has no file {0}")]
    NoFile(String),
    #[error("{file}: {error}")]
    Unreadable { file: String, error: io::Error },
    #[error("{0} is outside the spec's folder, which is all that is deployed")]
    Outside(String),
    #[error("the link {path} leads to {target}, outside the spec's folder, which is not deployed")]
    LinkOutside { path: String, target: String },
    #[error("the path {0:?} is not safe to check out")]
    UnsafePath(String),
    #[error("{0} is in Git LFS, which is not fetched; commit the file itself, or use an image")]
    GitLfs(String),
    #[error("`{key}` names {path}, which is not in the spec's folder of this commit")]
    NoPath { key: &'static str, path: String },
    #[error("template/{template} writes to {path}, {why}")]
    Destination { template: Name, path: String, why: PathError },
    #[error("group/{group} has its data in {path}, {why}")]
    Data { group: Name, path: String, why: PathError },
    #[error("group/{group} mounts {path} without `:ro`, {why}")]
    WritableMount { group: Name, path: String, why: PathError },
    #[error("group/{group} mounts {path}, {why}")]
    Mount { group: Name, path: String, why: PathError },

    #[error("{0} is encrypted, but specs and templates are stored as plain text")]
    EncryptedSpec(String),
    #[error("{0} was committed beside {0}.age; remove it, and change the secret that is in it")]
    BesideEncrypted(String),
    #[error(
        "`decrypt` names {0}, which is no encrypted file; write paths from the spec's folder, without .age, as in staging/*"
    )]
    NothingToDecrypt(String),
    #[error("{0} is encrypted, and the deploy has no `age_key`")]
    NoAgeKey(String),
    #[error("{object} uses the secret `{secret}`; allow that with `secrets: [{secret}]` in the deploy")]
    SecretNotAllowed { object: Ref, secret: Name },
    #[error("the secret {0} is not encrypted; change it, and encrypt it with age or sops")]
    PlainSecret(String),
    #[error("the secret {0} is missing; commit {0}.age, or use an absolute path")]
    MissingSecret(String),

    #[error("{overlap}; change that in `copies.{stage}` of the spec")]
    Overlap { overlap: Overlap, stage: String },
    #[error("the copy has a domain, but the app has none to replace; give its web group a `domain`")]
    NoDomainToReplace,
    #[error("the copy would get `{0}`, which is no domain; name one in `copies` of the spec")]
    BadDomain(String),
    #[error(transparent)]
    Sandbox(SandboxConflict),
    #[error(transparent)]
    Name(#[from] regrow_spec::names::NamingError),
    #[error(transparent)]
    App(#[from] regrow_app_planner::AppError),
}

/// Why a path cannot be written to or mounted. The message follows the path.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants are")]
pub enum PathError {
    #[error("which is outside the spec's folder; use an absolute path")]
    Outside,
    #[error(
        "which is in the repository: the next commit would replace what is written there; name it in .regrowignore, or name a folder inside it"
    )]
    Committed,
    #[error("which needs a fixed folder outside the repository before the variable, as in data/${{SLOT}}")]
    NoFixedFolder,
    #[error("which has both committed and written files; give the written ones a folder of their own")]
    Mixed,
    #[error("which is not in the commit")]
    Missing,
}

/// Something that a copy would share with its app.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum Overlap {
    #[error("group/{0} has cloud machines, which a copy cannot have")]
    Machines(Name),
    #[error("{object} would share {resource} with the app itself")]
    Resource { object: Ref, resource: String },
    #[error("`{variable}` of group/{group} would lead to group/{server} of the app itself")]
    Address { variable: String, group: Name, server: Name },
    #[error(
        "`{variable}` of {object} would lead to the same server as that of the app itself, so it needs a value for the copy, \
         in a Compose file from `--env-file`"
    )]
    Outside { variable: String, object: Ref },
    #[error(
        "group/{group} would get the app's secret in {path}, so it needs an entry in `inherited_files`, or a file with the \
         copy's name in its path"
    )]
    SecretFile { group: Name, path: String },
    #[error("the copy would call `{0}` as the app itself does, so it needs an `external` of its own")]
    External(Name),
}

/// Why an object cannot be in a sandbox.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum SandboxConflict {
    #[error("a database needs an agent that runs as root, for its sandbox")]
    RootlessDatabase,
    #[error("nothing runs as root in a sandbox; remove `user`, or give the group `sandbox: false`")]
    Root,
    #[error("a sandbox does not have the folder {0}; use a relative `directory`, or give the group `sandbox: false`")]
    Directory(String),
    #[error("a sandbox cannot have the single file {0} of the node; name its folder in `data`")]
    DataFile(String),
    #[error("a check in a sandbox runs as the user of its group; remove the check's `user`")]
    CheckUser,
    #[error(
        "a sandbox cannot close the ports of the network `host`; remove it, or give the group `sandbox: false` (`regrow deploy --print` writes a spec)"
    )]
    HostNetwork,
    #[error(
        "a sandbox closes all its ports; remove `public`, and list the open ones in the app's `firewall.public_ports`"
    )]
    Public,
    #[error("`{0}` does not run in a sandbox; give the job `sandbox: false`")]
    Step(&'static str),
    #[error("a job with `in` has the sandbox of that group; remove the job's `sandbox`")]
    JobInGroup,
    #[error("`firewall` has no effect without a sandbox; add `sandbox: true`")]
    FirewallAlone,
    #[error(
        "the agent writes a template outside the sandbox; move it to the cluster's spec, or give the app `sandbox: false`, and each group and job `sandbox: true`"
    )]
    Template,
}

impl SourceError {
    pub(super) fn of(self, object: &Ref) -> SourceError {
        SourceError::OfObject { object: object.clone(), error: Box::new(self) }
    }
}
