use clap::Args;
use regrow_client::connection::Client;
use regrow_client::each_node::Nodes;
use regrow_client::exit::{Failure, plain, print, print_json};
use regrow_client::target::Target;
use regrow_control::doctor::{Finding, Severity};
use regrow_model::Name;
use serde::Serialize;

/// Check the nodes and their network, and suggest fixes
///
/// Between nodes: UDP and TCP ports in both directions, MTU, clock skew and name resolution.
/// On each node: time synchronisation, open files, disk, memory, denials by SELinux or
/// AppArmor, and Docker. The leader adds the problems of routes, databases, backups and apps.
/// It changes nothing. Exits with code 1 if there is a problem.
///
/// Examples:
///   regrow doctor
///   regrow doctor --node n2 --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Doctor {
    #[command(flatten)]
    nodes: Nodes,
    /// Only list the agent's background tasks, each with its last run or error
    #[arg(long)]
    tasks: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Report {
    node: Name,
    findings: Vec<Finding>,
}

impl Doctor {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let ask = async |node: &Name| match self.tasks {
            true => client.get(&format!("/api/doctor/nodes/{node}/tasks")).await,
            false => findings(&client, node).await,
        };
        let answers = self.nodes.each(&client, ask).await?;
        let silent = |why| vec![Finding::problem(format!("cannot check it: {why}"))];
        let reports: Vec<Report> = answers
            .into_iter()
            .map(|(node, answer)| Report { node, findings: answer.unwrap_or_else(silent) })
            .collect();
        match self.json {
            true => print_json(&reports)?,
            false => print(&reports.iter().map(text).collect::<Vec<_>>().join("\n"))?,
        }
        let findings = reports.iter().flat_map(|report| &report.findings);
        match findings.filter(|finding| finding.severity == Severity::Problem).count() {
            0 => Ok(()),
            1 => Err(Failure::failed("found 1 problem")),
            count => Err(Failure::failed(format!("found {count} problems"))),
        }
    }
}

async fn findings(client: &Client, node: &Name) -> Result<Vec<Finding>, Failure> {
    client.get(&format!("/api/doctor/nodes/{node}/findings")).await
}

fn text(report: &Report) -> String {
    let mut text = format!("node {}\n", report.node);
    for finding in &report.findings {
        let severity = match finding.severity {
            Severity::Ok => "ok",
            Severity::Note => "note",
            Severity::Problem => "PROBLEM",
        };
        text += &format!("  {severity:<7}  {}\n", plain(&finding.text));
        text.extend(finding.fix.iter().map(|fix| format!("           fix: {}\n", plain(fix))));
    }
    text
}
