//! Brings back dropped tables and deleted rows from an earlier moment, while the present data serves.

use super::client::{Leader, Server};
use super::operation::{RunningOperation, flush_if_possible, with_workspace};
use super::restore::start_earlier;
use crate::decide::settings::Settings;
use crate::decide::tables::{self, RESULT_MARK, Table, TableRestore};
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use regrow_client::exit::say;
use regrow_model::Time;
use std::fs::File;
use std::process::Stdio;

/// The files that create the dropped tables, and those that add their indexes and constraints. pg_dump's sections have these names.
const DEFINITIONS: [&str; 2] = ["pre-data", "post-data"];

pub(in crate::manager) async fn restore(
    manager: &Manager,
    settings: &Settings,
    at: Time,
    names: &[String],
) -> Result<(), ManagerError> {
    flush_if_possible(manager, settings).await;
    let work = async |operation: &RunningOperation<'_>| {
        let (standalone, _) = start_earlier(manager, settings, operation, Some(at)).await?;
        let earlier = standalone.server.of_app();
        // The app's triggers and defaults must not run as the superuser.
        let present = Leader::find(manager, settings).await?.server.as_login(manager, settings);
        let tables = describe_all(&earlier, &present, names).await?;
        let script = save(operation, &earlier, &tables).await?;
        standalone.stop().await?;
        load(operation, &present, &script).await
    };
    with_workspace(manager, settings, "a restore of tables", work).await
}

async fn describe_all(earlier: &Server, present: &Server, names: &[String]) -> Result<Vec<TableRestore>, ManagerError> {
    let mut tables: Vec<TableRestore> = Vec::new();
    for name in names {
        let found = describe(earlier, &full_name(earlier, name).await?).await?;
        let earlier = found.ok_or_else(|| ManagerError::NoTable(name.clone()))?;
        let table = TableRestore { present: describe(present, &earlier.name).await?, earlier };
        if let Some((earlier, present)) = table.possible_rename() {
            let (earlier, present) = (earlier.clone(), present.clone());
            return Err(ManagerError::OtherColumns { table: table.earlier.name, earlier, present });
        }
        // A table has the rows of its partitions.
        if tables.iter().all(|known| !known.earlier.parts.contains(&table.earlier.name)) {
            tables.retain(|known| !table.earlier.parts.contains(&known.earlier.name));
            tables.push(table);
        }
    }
    Ok(tables)
}

/// The table that the app means by a name. Capital letters need no quotes.
async fn full_name(server: &Server, name: &str) -> Result<String, ManagerError> {
    let with_quoted_parts = Vec::from_iter(name.splitn(2, '.').map(escape_identifier)).join(".");
    let readings = [escape_identifier(name), with_quoted_parts, name.to_owned()];
    let lookups = readings.map(|reading| format!("pg_catalog.to_regclass({})", escape_literal(&reading))).join(", ");
    let query = format!(
        "select (pg_catalog.pg_identify_object('pg_catalog.pg_class'::regclass, found, 0)).identity
        from coalesce({lookups}) found"
    );
    let found = server.query(&query).await?;
    if found.is_empty() { Err(ManagerError::NoTable(name.to_owned())) } else { Ok(found) }
}

async fn describe(server: &Server, full_name: &str) -> Result<Option<Table>, ManagerError> {
    let mut psql = server.catalog_psql();
    let json =
        program::output_for(psql.arg(format!("--set=table={full_name}")), include_str!("describe_table.sql")).await?;
    serde_json::from_str(&json).map_err(|_| ManagerError::Output("psql"))
}

/// Writes the earlier rows and definitions into the workspace, and returns the script that loads them.
async fn save(
    operation: &RunningOperation<'_>,
    earlier: &Server,
    tables: &[TableRestore],
) -> Result<String, ManagerError> {
    for (number, table) in tables.iter().enumerate() {
        let path = operation.file(&tables::rows_file(number));
        let file = File::create(&path).map_err(cannot("create", &path))?;
        // These forms read the same under any settings.
        let forms = "set datestyle = iso; set intervalstyle = postgres; set extra_float_digits = 3";
        let copy = format!("copy (select {} from {}) to stdout", table.columns().join(", "), table.earlier.own_rows());
        let mut psql = earlier.catalog_psql();
        program::run(psql.args(["--command", forms, "--command", &copy]).stdin(Stdio::null()).stdout(file)).await?;
    }
    let needs_dump = |table: &&TableRestore| table.present.is_none() && table.earlier.creation_as_partition.is_none();
    let dropped = tables.iter().filter(needs_dump).flat_map(|table| &table.earlier.parts);
    let selection = Vec::from_iter(dropped.map(|name| format!("--table={name}")));
    if selection.is_empty() {
        return Ok(tables::script(tables, None));
    }
    for section in DEFINITIONS {
        let mut dump = earlier.command("pg_dump");
        dump.args(["--no-owner", "--encoding=UTF8", "--section", section, "--file"]).arg(operation.file(section));
        program::output(dump.args(&selection)).await?;
    }
    Ok(tables::script(tables, Some(DEFINITIONS)))
}

async fn load(operation: &RunningOperation<'_>, present: &Server, script: &str) -> Result<(), ManagerError> {
    let output = match program::output_for(present.psql().current_dir(operation.file("")), script).await {
        Ok(output) => output,
        // A lost connection can hide a commit, so only an error of the server proves that nothing has changed.
        Err(ManagerError::Program { output, .. }) if output.contains("ERROR:") => {
            return Err(ManagerError::Unchanged(Box::new(ManagerError::RowsRefused(output))));
        }
        Err(error) => return Err(error),
    };
    output.lines().filter_map(|line| line.strip_prefix(RESULT_MARK)).for_each(say);
    Ok(())
}
