//! Reads the changes of an app's databases and backups.

use super::{Change, ChangeRequest, Order, SECRET_FIELD, Verb};
use crate::api::terminal::{Attendance, NewCommand};
use regrow_api::AgentError;
use regrow_api::mount::{not_found, usage};
use regrow_api::wire::Refusal;
use regrow_app::wire::NewChange;
use regrow_backup_planner::Selection;
use regrow_backup_planner::restore::RestoreRequest;
use regrow_database::operation::{Operation, SOURCE_VARIABLE};
use regrow_database_planner::DatabaseStatus;
use regrow_model::database::DatabaseChange;
use regrow_model::spec::Engine;
use regrow_model::{Digest, Name};
use regrow_node::clock::now;
use regrow_scheduler::data_slot::BackupChoice;
use serde_json::json;

const WAY_BACK: &str = "The present data serves until then. It stays on the nodes, and `regrow db undo` returns to it.";

pub(super) fn read(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let app = &request.app.status;
    let selection = Selection { app: Some(app.name.clone()), group: None };
    let of_backups = Order::Post { body: json!(selection), check: None };
    Ok(match request.verb {
        Verb::BackUp => {
            let effect = "The app's data is backed up now, while it runs.";
            Change::new(format!("Back up {}", app.shown_name()), effect, &["backup", "now"], of_backups)
        }
        Verb::Verify => {
            let effect =
                "The newest backup is restored into a temporary folder and checked. The app does not notice that.";
            Change::new(format!("Verify the backup of {}", app.shown_name()), effect, &["backup", "verify"], of_backups)
        }
        Verb::RestoreBackup => restore_backup(request, selection),
        Verb::AddPostgres => add(Engine::Postgres),
        Verb::AddValkey => add(Engine::Valkey),
        _ => {
            let word = request.fields.get("database");
            let database = request.app.managed_databases.iter().find(|database| database.name.as_str() == word);
            of_database(request, database.ok_or_else(|| not_found(format!("the app has no database `{word}`")))?)?
        }
    })
}

fn restore_backup(request: ChangeRequest<'_>, selection: Selection) -> Change {
    let id = request.fields.get("backup");
    let confirmed = Digest::parse(request.fields.get("confirmed"));
    let restore = RestoreRequest {
        selection,
        backup: BackupChoice::Id(id.to_owned()),
        from: None,
        lost: false,
        node: None,
        confirmed,
    };
    let effect = "The instances restart on the data of the backup, which lacks all that was written since.";
    Change::new(
        format!("Restore the backup {id}"),
        effect,
        &["backup", "restore", "--backup", id],
        Order::Restore(restore),
    )
}

fn add(engine: Engine) -> Change {
    let effect = "Regrow installs and starts the database, which takes some minutes the first time. The app then restarts with its URL.";
    let order = amend(&engine.default_name(), DatabaseChange::Require(engine));
    Change::new(format!("Add {engine}"), effect, &["db", "add", &engine.to_string()], order)
}

fn of_database(request: ChangeRequest<'_>, database: &DatabaseStatus) -> Result<Change, Refusal> {
    let name = database.name.as_str();
    let change = |title: &str, effect: &str, verb: &str, order| {
        Change::new(format!("{title} {name}"), effect, &["db", verb, name], order)
    };
    // A later restore, import or upgrade adds one.
    let generations = || database.report.former_generations.to_string();
    let run = |operation| command(database, operation).map(Order::Run);
    Ok(match request.verb {
        Verb::RemoveDatabase => {
            let effect = "The database stops, and the app restarts without its URL. Its data and its backups stay.";
            change("Remove", effect, "rm", amend(&database.name, DatabaseChange::Remove))
        }
        Verb::Rotate => {
            primary(database)?;
            let effect =
                "The app's instances are replaced one by one. The old password works until the last of them is gone.";
            change("Rotate the password of", effect, "rotate", amend(&database.name, DatabaseChange::Rotate))
        }
        Verb::Update => {
            let effect = "The database gets the newest minor release. Its replicas are replaced first, and one of them takes over.";
            change("Update", effect, "upgrade", amend(&database.name, DatabaseChange::Install(None)))
        }
        Verb::Upgrade => upgrade(request, database)?,
        Verb::DatabaseShell => {
            let shell = NewCommand { attendance: Attendance::Interactive, ..command(database, Operation::Shell)? };
            change(
                "Shell in",
                "The database's client connects with the permissions of the app.",
                "shell",
                Order::Run(shell),
            )
        }
        Verb::Export => {
            let ending = if database.engine == Engine::Postgres { "dump" } else { "rdb" };
            let order = Order::Download(command(database, Operation::Export)?, format!("{}.{ending}", database.group));
            change("Export", "Your browser downloads a dump, while the database serves on.", "export", order)
        }
        Verb::Import => import(request, database)?,
        Verb::Switchover => {
            let effect = "A replica becomes the primary. No commit is lost. The app's connections are closed, and new ones wait for a few seconds.";
            change("Switch over", effect, "switchover", run(Operation::Switchover(primary(database)?))?)
        }
        Verb::RestoreDatabase => restore(request, database)?,
        Verb::Undo => {
            let effect = database.report.effect_of_undo();
            Change { basis: generations(), ..change("Undo the last switch of", &effect, "undo", run(Operation::Undo)?) }
        }
        Verb::Prune => {
            let effect = "The nodes delete the data from before the last restore, import or upgrade, so there is no way back to it. Backups stay.";
            Change {
                basis: generations(),
                ..change("Delete the earlier data of", effect, "prune", run(Operation::Prune)?)
            }
        }
        _ => return Err(not_found("there is no such change".to_owned())),
    })
}

/// A page cannot wait for a release, so the installation and the conversion are two changes.
fn upgrade(request: ChangeRequest<'_>, database: &DatabaseStatus) -> Result<Change, Refusal> {
    let name = database.name.as_str();
    let word = request.fields.get("version");
    let is_newer = |version: &u32| database.version.is_some_and(|has| *version > has);
    let version =
        word.parse().ok().filter(is_newer).ok_or_else(|| usage("only a newer version can follow".to_owned()))?;
    database.engine.check_version(version).map_err(|error| usage(error.to_string()))?;
    if !database.installed_versions.contains(&version) {
        let effect =
            "This is the first of two steps, and changes no data. When its release runs, use the same button again.";
        let order = amend(&database.name, DatabaseChange::Install(Some(version)));
        return Ok(Change::new(
            format!("Install version {version} for {name}"),
            effect,
            &["db", "upgrade", name, "--install", word],
            order,
        ));
    }
    let effect = "The database stops while a copy of its data is converted. If that fails, the old version starts again. \
                  If the spec names the database's `version`, change it before the next deploy.";
    let order = Order::Run(command(database, Operation::Upgrade(version))?);
    Ok(Change::new(
        format!("Convert {name} to version {version}"),
        effect,
        &["db", "upgrade", name, "--to", word],
        order,
    ))
}

fn import(request: ChangeRequest<'_>, database: &DatabaseStatus) -> Result<Change, Refusal> {
    let name = database.name.as_str();
    // Without it, the manager would wait for a dump on its input.
    let url = request.fields.given(SECRET_FIELD).ok_or_else(|| usage("the form has no URL".to_owned()))?;
    let mut command = command(database, Operation::Import)?;
    command.request.environment.insert(SOURCE_VARIABLE.to_owned(), url);
    let effect = match database.engine {
        Engine::Postgres => {
            format!("This replaces all data with that of another server, which the nodes must reach. {WAY_BACK}")
        }
        Engine::Valkey => {
            "The database must be empty. It takes the keys of another server, which the nodes must reach.".to_owned()
        }
    };
    let words = ["db", "import", "--from-env", "OLD_URL", "--into", name];
    let change = Change::new(format!("Import into {name}"), effect, &words, Order::Run(command));
    Ok(Change { secret: Some("URL of the other server"), ..change })
}

fn restore(request: ChangeRequest<'_>, database: &DatabaseStatus) -> Result<Change, Refusal> {
    let name = database.name.as_str();
    let at = regrow_backup::cli::parse_time(request.fields.get("at").trim())
        .map_err(|failure| usage(failure.to_string()))?;
    // The form passes the time on in whole seconds.
    let moment = at.utc();
    if at > now() {
        return Err(usage(format!("{moment} is in the future")));
    }
    let effect = format!("This replaces all data with that of {moment}. {WAY_BACK}");
    let order = Order::Run(command(database, Operation::Restore(Some(at)))?);
    let change = Change::new(format!("Restore {name}"), effect, &["db", "restore", name, "--at", &moment], order);
    Ok(Change { pinned: vec![("at", moment)], ..change })
}

fn amend(database: &Name, change: DatabaseChange) -> Order {
    Order::Amend(NewChange { change_databases: [(database.clone(), change)].into(), ..NewChange::default() })
}

fn command(database: &DatabaseStatus, operation: Operation) -> Result<NewCommand, AgentError> {
    let unreachable = || AgentError::Unavailable(format!("no node of {} responds", database.group));
    let request = operation.request(database).ok_or_else(unreachable)?;
    Ok(NewCommand { group: database.group.clone(), request, attendance: Attendance::Unattended })
}

fn primary(database: &DatabaseStatus) -> Result<regrow_model::InstanceId, AgentError> {
    database.primary.clone().ok_or_else(|| AgentError::Refused(format!("{} has no primary", database.group)))
}
