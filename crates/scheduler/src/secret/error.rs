//! The refusals of requests about secrets.

use regrow_model::limits::OBJECTS_MAX;
use regrow_model::{Name, Ref};

/// Why a request or a spec is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum SecretError {
    #[error("there is no secret `{0}`: `regrow secret ls` lists them")]
    NotFound(Name),
    #[error("{object} needs the secret `{secret}`, which does not exist; run `regrow secret set {secret}` first")]
    Missing { object: Ref, secret: Name },
    #[error("{object} has the secret `{secret}` in `vars`, where it is plain data; move it to `secrets`")]
    InVars { object: Ref, secret: Name },
    #[error("the secret `{secret}` is used by {object}; remove it there first")]
    InUse { secret: Name, object: Ref },
    #[error(
        "the secret `{secret}` is a variable of the app {app}, and goes with its releases; use `regrow env --app {app}`"
    )]
    Variable { secret: Name, app: Name },
    #[error("a cluster can have {OBJECTS_MAX} secrets")]
    TooMany,
    #[error("nothing is encrypted yet: no secret was set")]
    NoKeyring,
    #[error("the master key {master} is not the first one on {}; nothing was changed\n  copy the keys there", .nodes.join(", "))]
    KeyNotFirst { master: String, nodes: Vec<String> },
    #[error("somebody else has changed the master key meanwhile; try again")]
    Raced,
    #[error("`store.encrypt: all` is for the embedded store; etcd keeps its own files, so encrypt its disks instead")]
    NotEmbedded,
}
