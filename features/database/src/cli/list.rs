use clap::Args;
use regrow_app_planner::{DeployDetails, Progress};
use regrow_client::clock::now;
use regrow_client::exit::{Failure, plain, print, print_json};
use regrow_database_planner::{DatabaseInstallation, DatabaseStatus};
use regrow_model::Time;
use regrow_model::spec::Engine;
use regrow_text::counted;

/// List the app's databases with their primaries and backups
///
/// Examples:
///   regrow db ls
///   regrow db ls --app staging-shop --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct List {
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl List {
    pub(super) fn run(&self, app: &DeployDetails) -> Result<(), Failure> {
        let all = &app.managed_databases;
        if self.json {
            return print_json(all);
        }
        if all.is_empty() {
            return print(&format!("{}\n", why_none(app)));
        }
        let mut text = String::from_iter(all.iter().map(|database| described(database, now())));
        text.extend(installation(app).map(|line| line + "\n"));
        print(&text)
    }
}

/// For an app without a database.
pub(super) fn why_none(app: &DeployDetails) -> String {
    let name = app.status.shown_name();
    installation(app).unwrap_or_else(|| match app.status.state {
        Progress::Deploying => format!("{name} has no database yet. A release is under way: see `regrow status`."),
        _ => format!("{name} has no database. `regrow db add postgres` adds one."),
    })
}

fn installation(app: &DeployDetails) -> Option<String> {
    let DatabaseInstallation { group, step } = app.installation.as_ref()?;
    Some(format!("The programs of {group} are being installed: {step}."))
}

fn described(database: &DatabaseStatus, now: Time) -> String {
    let instances = counted(database.size as usize, "instance");
    let variable = database.variable.as_ref().map(|variable| format!("; its variable is {variable}"));
    let mut details = vec![format!("{instances}{}", variable.unwrap_or_default())];
    details.extend(database.backup_summary(now));
    details.extend(database.report.problems.values().map(|problem| format!("problem: {}", plain(problem))));
    details.extend(database.notes.iter().cloned());
    let has_lost_primary = match &database.primary {
        Some(primary) => !database.reachable.contains(primary),
        // Only a primary reports the size.
        None => database.report.size_bytes.is_some(),
    };
    let has_replica = database.size > 1 && !database.reachable.is_empty();
    if has_lost_primary && database.engine == Engine::Postgres && has_replica {
        details.push("if no replica takes over within a minute, read `regrow db promote --help`".to_owned());
    }
    format!("{}: {}\n  {}\n", database.name, database.summary(), details.join("\n  "))
}
