//! Loads a dump into a new generation. All that it creates belongs to the app's role, and the app's queries keep their results.

use super::SUPERUSER;
use super::client::Server;
use super::founding::start_new;
use super::operation::{RunningOperation, replace_data};
use super::source::Source;
use super::{setup, unlogged};
use crate::decide::dump::SOURCE_VARIABLE;
use crate::decide::dump::{DumpFormat, DumpScan, LineUse};
use crate::decide::locale::{Locale, LocaleError};
use crate::decide::row_security::{self, SecuredTable};
use crate::decide::settings::Settings;
use crate::decide::source_settings::{KeptSettings, TIME_ZONE};
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::database::APP_ROLE;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// The rest of a longer line is not looked at.
const LINE_BYTES_MAX: u64 = 64 << 10;
const EXTENSION_SCHEMAS: &str =
    "select to_json(array(select distinct extnamespace::regnamespace::text from pg_extension
    where extnamespace::regnamespace::text not in ('public', 'pg_catalog') order by 1))";

/// `old_roles`: the role that the app had on the other server, and its groups.
pub(in crate::manager) async fn run(
    manager: &Manager,
    settings: &Settings,
    old_roles: &[String],
    is_insecure: bool,
) -> Result<(), ManagerError> {
    let fill =
        async |operation: &RunningOperation<'_>| prepare(manager, settings, operation, old_roles, is_insecure).await;
    replace_data(manager, settings, "an import", fill).await
}

async fn prepare(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
    old_roles: &[String],
    is_insecure: bool,
) -> Result<u32, ManagerError> {
    let (standalone, version) = start_new(manager, settings, operation).await?;
    let server = standalone.server.of_app();
    let received = operation.file("dump");
    let session_settings = receive(&server, &received, is_insecure).await?;
    let sql = as_sql(&server, operation, received).await?;
    let scan = scan(&sql).await?;
    let available = server.query("select name from pg_available_extensions").await?;
    scan.check_extensions(&available.lines().collect())?;
    create_database(&standalone.server, &scan, version).await?;

    say("Loading the dump.");
    load(&server, &scan, &sql).await?;
    drop_event_triggers(&server).await?;
    let is_own_export = scan.owner.as_deref() == Some(APP_ROLE) && scan.database_is_called(APP_ROLE);
    let old_roles = if is_own_export && old_roles.is_empty() { &[APP_ROLE.to_owned()] } else { old_roles };
    let secured: Vec<SecuredTable> = server.read_catalog(include_str!("secured_tables.sql")).await?;
    program::output_for(&mut server.catalog_psql(), &row_security::statements(&secured, old_roles)?).await?;
    hand_over(&server).await?;
    unlogged::keep_rows(&server).await?;
    setup::extensions(&server, settings).await?;
    keep_settings(&server, &scan, old_roles.first(), session_settings).await?;
    server.as_login(manager, settings).query("select count(*) from pg_catalog.pg_class").await?;
    standalone.stop().await?;
    Ok(version)
}

/// Saves the dump as a file. Returns the settings of a session, if it is from a running server.
async fn receive(server: &Server, to: &Path, is_insecure: bool) -> Result<BTreeMap<String, String>, ManagerError> {
    let Ok(url) = std::env::var(SOURCE_VARIABLE) else {
        program::run(program::command("cat").stdout(create(to)?)).await?;
        return Ok(BTreeMap::new());
    };
    say("Dumping the other server.");
    let source = Source::at(&url, server, is_insecure).await?;
    let settings = source.settings().await?;
    source.dump(to).await?;
    Ok(settings)
}

/// Replaces a compressed file or an archive with plain SQL, and returns its path.
async fn as_sql(server: &Server, operation: &RunningOperation<'_>, mut dump: PathBuf) -> Result<PathBuf, ManagerError> {
    if format_of(&dump)? == DumpFormat::Gzip {
        let unpacked = operation.file("unpacked");
        program::run(program::command("gzip").arg("-dc").stdin(open(&dump)?).stdout(create(&unpacked)?)).await?;
        fs::rename(&unpacked, &dump).map_err(cannot("replace", &dump))?;
    }
    if format_of(&dump)? == DumpFormat::Archive {
        let sql = operation.file("dump.sql");
        let mut restore = server.with_newest_clients().command("pg_restore");
        // A subscription would take the changes that are meant for the other server.
        restore.args(["--create", "--no-acl", "--no-tablespaces", "--no-subscriptions", "--no-statistics"]);
        program::output(restore.env_remove("PGDATABASE").arg("--file").arg(&sql).arg(&dump)).await?;
        fs::remove_file(&dump).map_err(cannot("delete", &dump))?;
        dump = sql;
    }
    Ok(dump)
}

async fn scan(sql: &Path) -> Result<DumpScan, ManagerError> {
    let file = File::options().read(true).write(true).open(sql).map_err(cannot("open", sql))?;
    let scanned = tokio::task::spawn_blocking(move || scan_file(&file)).await;
    let scan = scanned.unwrap_or_else(|error| Err(error.into())).map_err(cannot("read", "the dump"))?;
    scan.check()?;
    Ok(scan)
}

/// Overwrites the lines to skip with spaces, so that an error still has the line number of the user's file.
fn scan_file(file: &File) -> io::Result<DumpScan> {
    let mut scan = DumpScan::default();
    let mut reader = BufReader::new(file);
    let mut line = Vec::new();
    let mut offset = 0;
    while reader.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        let unread_bytes = if line.ends_with(b"\n") { 0 } else { reader.skip_until(b'\n')? };
        let line_use = scan.read_line(String::from_utf8_lossy(&line).trim_start_matches('\u{feff}'));
        if line_use == LineUse::Skip && unread_bytes == 0 {
            file.write_all_at(&vec![b' '; line.trim_ascii_end().len()], offset)?;
        }
        offset += (line.len() + unread_bytes) as u64;
        line.clear();
    }
    Ok(scan)
}

/// Creates the app's database again, with the sort order of the dump.
async fn create_database(server: &Server, scan: &DumpScan, version: u32) -> Result<(), ManagerError> {
    if let Some(collation) = &scan.system_collation {
        return Err(LocaleError::OfSystem(collation.clone()).into());
    }
    let Some(statement) = &scan.database else {
        say("The dump has no `CREATE DATABASE`, so text is sorted by code point. `pg_dump -Fc` keeps the order.");
        return Ok(());
    };
    let options = Locale::of(statement)?.options(version)?;
    let sql =
        format!("drop database {APP_ROLE}; create database {APP_ROLE} owner {APP_ROLE} template template0 {options};");
    server.query(&sql).await.map(drop)
}

async fn load(server: &Server, scan: &DumpScan, sql: &Path) -> Result<(), ManagerError> {
    // Some objects need a superuser as their owner, and most extensions need one to create them.
    let create = |role: &String| {
        format!("do $role$ begin create role {role} superuser; exception when duplicate_object then end $role$;\n")
    };
    let mut preparation = String::from_iter(scan.roles.iter().map(create));
    preparation += &format!("alter role {APP_ROLE} superuser; set role {APP_ROLE};\n");
    for (extension, schema) in scan.implied_extensions() {
        if !scan.schemas.contains(schema) {
            preparation +=
                &format!("create schema if not exists {schema}; create extension \"{extension}\" schema {schema};\n");
        }
    }
    server.query(&preparation).await?;
    let mut psql = server.with_newest_clients().psql();
    // Errors name the file, and its folder means nothing to the user.
    psql.current_dir(sql.parent().expect("it is in the operation's folder"));
    psql.args(["--command", &format!("set role {APP_ROLE}"), "--file"]);
    psql.arg(sql.file_name().expect("it is a file"));
    program::run(psql.stdin(Stdio::null()).stdout(Stdio::null())).await
}

/// Gives all objects to the app's role, and leaves no superuser but Regrow's own.
async fn hand_over(server: &Server) -> Result<(), ManagerError> {
    let sql = format!(
        "select format('reassign owned by %I to {APP_ROLE}', rolname) from pg_roles
             where not rolcanlogin and rolname !~ '^pg_' and rolname <> '{APP_ROLE}' \\gexec
         select format('alter role %I nosuperuser', rolname) from pg_roles where rolsuper and rolname <> '{SUPERUSER}' \\gexec
         analyze;"
    );
    program::output_for(&mut server.catalog_psql(), &sql).await.map(drop)
}

async fn keep_settings(
    server: &Server,
    scan: &DumpScan,
    old_role: Option<&String>,
    of_session: BTreeMap<String, String>,
) -> Result<(), ManagerError> {
    let owner = scan.owner.as_deref().map(|owner| owner.trim_matches('"'));
    let named = old_role.map(String::as_str).filter(|role| *role != row_security::OWNER);
    let mut kept = KeptSettings::default();
    kept.add_of_database(&scan.settings);
    // The session can be an administrator's, so a role that the user has named overrides it.
    match named {
        Some(role) => kept.add_of_session(of_session).add_of_role(&scan.settings, role),
        None => kept.add_of_role(&scan.settings, owner.unwrap_or_default()).add_of_session(of_session),
    };
    kept.reach_extensions(&server.read_catalog::<Vec<String>>(EXTENSION_SCHEMAS).await?);
    let has_schema = |role: &&str| scan.schemas.iter().any(|schema| schema.trim_matches('"') == *role);
    if let Some(role) = named.or(owner).filter(has_schema) {
        kept.reach_own_schema(role);
    }
    if !kept.has(TIME_ZONE) {
        say("The dump names no time zone, so sessions use UTC. `--from-env` also reads that of the server.");
    }
    program::output_for(&mut server.catalog_psql(), &kept.statements()).await.map(drop)
}

/// They would run functions that the app can change, also when the superuser creates an extension. Heroku's dumps have some.
async fn drop_event_triggers(server: &Server) -> Result<(), ManagerError> {
    const OWN_TRIGGERS: &str = "pg_event_trigger where oid not in
        (select objid from pg_depend where classid = 'pg_event_trigger'::regclass and deptype = 'e')";
    let names = server.query(&format!("select string_agg(evtname, ', ') from {OWN_TRIGGERS}")).await?;
    if !names.is_empty() {
        say(format!("warning: only a superuser may have event triggers, so these are left out: {names}"));
        server.query(&format!("select format('drop event trigger %I', evtname) from {OWN_TRIGGERS} \\gexec")).await?;
    }
    Ok(())
}

fn format_of(path: &Path) -> Result<DumpFormat, ManagerError> {
    let mut head = Vec::new();
    open(path)?.take(DumpFormat::HEAD_BYTES).read_to_end(&mut head).map_err(cannot("read", path))?;
    Ok(DumpFormat::of(&head)?)
}

fn open(path: &Path) -> Result<File, ManagerError> {
    File::open(path).map_err(cannot("open", path))
}

fn create(path: &Path) -> Result<File, ManagerError> {
    File::create(path).map_err(cannot("create", path))
}
