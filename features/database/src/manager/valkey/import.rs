//! Copies the keys of another server or of an RDB file into an empty Valkey, and compares them.

use super::standalone::Standalone;
use super::{ADMIN_USER, primary_known_at};
use crate::decide::dump::SOURCE_VARIABLE;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use crate::manager::scratch::Scratch;
use clap::Parser;
use regrow_client::exit::say;
use regrow_http::authority;
use regrow_redis::cli::Io;
use std::fs::File;
use std::io::Read;

/// The first bytes of an RDB file of Redis, and of Valkey from version 9 on.
const RDB_MARKS: [&[u8]; 2] = [b"REDIS", b"VALKE"];
/// The ends of a URL by which redis-py and redis-rs accept any certificate.
const INSECURE_MARKS: [&str; 3] = ["?ssl_cert_reqs=none", "?ssl_cert_reqs=CERT_NONE", "#insecure"];
/// Each error of the toolbox for a certificate that it does not trust has this word.
const UNTRUSTED: &str = " certificate";

/// Valkey's default. Each key stays in the database of its number.
const DATABASES: u32 = 16;

/// A command of the Redis toolbox. It runs in this process, so that its URLs are in no list of processes.
#[derive(Parser)]
#[command(no_binary_name = true)]
struct Toolbox {
    #[command(subcommand)]
    command: regrow_redis::cli::Command,
}

pub(in crate::manager) async fn run(
    manager: &Manager,
    settings: &Settings,
    is_insecure: bool,
) -> Result<(), ManagerError> {
    let primary = authority(&primary_known_at(manager, settings, &manager.address).await?, settings.ports().server);
    let target = format!("redis://{ADMIN_USER}:{}@{primary}", manager.credentials.superuser().expose());
    let Ok(url) = std::env::var(SOURCE_VARIABLE) else { return from_input(manager, settings, &target).await };
    let unmarked = INSECURE_MARKS.iter().find_map(|mark| url.strip_suffix(mark));
    let source = unmarked.unwrap_or(&url);
    let flags = if is_insecure || unmarked.is_some() { &["--insecure"][..] } else { &[] };
    let Err(error) = migrate(source, &target, "replication", flags).await else { return Ok(()) };
    if error.to_string().contains(UNTRUSTED) {
        return Err(ManagerError::UntrustedSource);
    }
    say(format!("{error}\nHosted servers refuse replication, so the next attempt reads key by key."));
    migrate(source, &target, "scan", flags).await
}

/// A separate server loads the file, and is then the source.
async fn from_input(manager: &Manager, settings: &Settings, target: &str) -> Result<(), ManagerError> {
    let scratch = Scratch::unique("import")?;
    let path = scratch.path().join("dump.rdb");
    program::run(program::command("cat").stdout(File::create(&path).map_err(cannot("create", &path))?)).await?;
    let mut head = Vec::new();
    File::open(&path).and_then(|file| file.take(5).read_to_end(&mut head)).map_err(cannot("read", &path))?;
    if !RDB_MARKS.contains(&head.as_slice()) {
        return Err(ManagerError::NoRdb);
    }
    // A Valkey has no archive, so that port is free.
    let port = settings.ports().archive;
    let password = manager.credentials.superuser();
    let lines = [
        format!("bind {}\nport {port}", manager.address),
        format!("requirepass {}", password.expose()),
        "repl-diskless-sync-delay 0".to_owned(),
        // The files of Redis 7.4 and later have other numbers. An unknown type in them is still an error.
        "rdb-version-check relaxed".to_owned(),
    ];
    let _server = Standalone::start(settings, scratch.path(), &lines).await?;
    let source = format!("redis://:{}@{}", password.expose(), authority(&manager.address, port));
    migrate(&source, target, "replication", &[]).await
}

/// The toolbox refuses a target that has keys.
async fn migrate(source: &str, target: &str, way: &str, flags: &[&str]) -> Result<(), ManagerError> {
    let scratch = Scratch::unique("migration")?;
    let state = scratch.path().join("state").display().to_string();
    let mut words =
        vec!["migrate", "--once", "--yes", "--by", way, "--from", source, "--to", target, "--state", &state];
    words.extend(flags);
    let mappings = Vec::from_iter((0..DATABASES).map(|number| format!("--db={number}={number}")));
    words.extend(mappings.iter().map(String::as_str));
    let toolbox = Toolbox::try_parse_from(words).map_err(|_| ManagerError::SourceUrl)?;
    match regrow_redis::cli::run(toolbox.command, &mut Io::standard()).await {
        Ok(exit) if exit.code() == 0 => Ok(()),
        Ok(_) => Err(ManagerError::Migration("the copy differs from its source".to_owned())),
        Err(failure) => Err(ManagerError::Migration(failure.message().to_string())),
    }
}
