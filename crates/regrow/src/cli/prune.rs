use clap::Args;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::each_node::{self, Nodes};
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::format::columns;
use regrow_client::target::Target;
use regrow_model::Name;
use regrow_scheduler::image::unused::{Resource, ResourceKind};
use regrow_text::size;
use serde::Serialize;

/// Remove images, networks and volumes that no group uses
///
/// Only what Regrow has pulled, received or created is removed, and only if no container
/// uses it and no group names it. The image that a rollback needs stays. Volumes stay
/// unless you give --volumes.
///
/// Examples:
///   regrow prune --dry-run
///   regrow prune --yes
///   regrow prune --volumes --node n2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Prune {
    /// Also remove volumes, with their data
    #[arg(long)]
    volumes: bool,
    #[command(flatten)]
    nodes: Nodes,
    /// Show what would be removed, and remove nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Line {
    node: Name,
    #[serde(flatten)]
    resource: Resource,
    removed: bool,
}

impl Prune {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let (mut lines, mut failures) = (Vec::new(), Vec::new());
        for (node, answer) in self.nodes.ask::<Vec<Resource>>(&client, "unused").await? {
            match answer {
                Ok(unused) => lines.extend(unused.into_iter().map(|resource| Line {
                    node: node.clone(),
                    resource,
                    removed: false,
                })),
                Err(failure) => failures.push((node, failure)),
            }
        }
        lines.retain(|line| self.volumes || line.resource.kind != ResourceKind::Volume);
        match (lines.is_empty(), self.json) {
            (true, _) => say("Nothing to remove."),
            (false, false) => print(&table(&lines))?,
            (false, true) => {}
        }
        if !lines.is_empty() && !self.dry_run {
            self.confirm()?;
            for line in &mut lines {
                match client.post(&format!("/api/docker/nodes/{}/prune", line.node), &line.resource).await {
                    Ok(()) => line.removed = true,
                    Err(failure) => failures.push((line.node.clone(), failure)),
                }
            }
            say(format!("Removed {} of {}.", lines.iter().filter(|line| line.removed).count(), lines.len()));
        }
        if self.json {
            print_json(&lines)?;
        }
        each_node::failures("cannot prune every node", &failures)
    }

    fn confirm(&self) -> Result<(), Failure> {
        match (self.yes, can_ask() && !self.json) {
            (true, _) => Ok(()),
            (false, true) if self.volumes => confirm("Remove these? The data in the volumes will be lost."),
            (false, true) => confirm("Remove these?"),
            (false, false) => Err(Failure::new(Code::Refused, "nothing was removed: confirm with --yes")),
        }
    }
}

fn table(lines: &[Line]) -> String {
    let row = |Line { node, resource, .. }: &Line| {
        let id = resource.id.strip_prefix("sha256:").map(|digits| format!("{digits:.12}")).unwrap_or_default();
        let bytes = resource.bytes.map(size).unwrap_or_default();
        vec![node.to_string(), resource.kind.as_str().to_owned(), plain(&resource.name), id, bytes]
    };
    columns(&["NODE", "KIND", "NAME", "ID", "SIZE"], &lines.iter().map(row).collect::<Vec<_>>())
}
