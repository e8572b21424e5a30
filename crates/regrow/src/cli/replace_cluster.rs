//! `--replace-cluster`: whether a spec can replace that of a cluster with another name.

use clap::Args;
use regrow_api::wire::Bundle;
use regrow_client::confirm::confirm;
use regrow_client::connection::Client;
use regrow_client::exit::Failure;
use regrow_control::apply::OrderError;
use regrow_control::status::Status;
use regrow_model::Name;

/// The flag. Without it, `apply` and `up` ask on a terminal.
#[derive(Args)]
pub(super) struct ReplaceCluster {
    /// Name of the running cluster that the spec is allowed to replace. Only needed if the spec has another cluster name
    #[arg(id = "replace_cluster", long = "replace-cluster", value_name = "NAME")]
    pub(super) name: Option<Name>,
}

impl ReplaceCluster {
    /// Why `apply` refuses the spec: the agent runs a cluster of another name, which `replace` does not name.
    pub(super) async fn refusal(
        client: &Client,
        bundle: &Bundle,
        replace: Option<&Name>,
    ) -> Result<Option<OrderError>, Failure> {
        let status: Status = client.get("/api/status").await?;
        let wanted = bundle.resolve().ok().map(|resolved| resolved.spec.cluster);
        Ok(match (status.cluster, wanted) {
            (Some(cluster), Some(wanted)) if cluster != wanted && replace != Some(&cluster) => {
                Some(OrderError::OtherCluster { cluster, wanted })
            }
            _ => None,
        })
    }

    /// Asks whether to replace the agent's cluster, if the spec has another name. Returns the cluster that can be replaced.
    pub(super) fn ask(there: Option<Name>, bundle: &Bundle) -> Result<Option<Name>, Failure> {
        let wanted = bundle.resolve().ok().map(|resolved| resolved.spec.cluster);
        let (Some(there), Some(wanted)) = (there, wanted) else { return Ok(None) };
        if there == wanted {
            return Ok(None);
        }
        confirm(&format!(
            "The spec is for the cluster `{wanted}`, but the agent runs the cluster `{there}`.\nServices of `{there}` that are \
             not in the spec will be stopped and removed. Replace `{there}`?"
        ))?;
        Ok(Some(there))
    }
}
