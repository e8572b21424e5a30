//! Asks a database with its own client, which knows the user's passwords, certificates and services.

use crate::decide::sources::{Database, Host};
use regrow_node::program;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs a query that may only read. Errors: what the client says, or that it took more than 10 s.
pub(crate) async fn query(database: &Database, query: &str) -> Result<Vec<Host>, String> {
    let (program, place, flags, first) = match database {
        Database::Sqlite(file) => {
            ("sqlite3", file.display().to_string(), "-init /dev/null -readonly -bail -csv -header", ".timeout 5000")
        }
        Database::Postgres(url) => {
            ("psql", format!("--dbname={url}"), "-Xqw --csv -v ON_ERROR_STOP=1", "BEGIN READ ONLY;")
        }
        Database::Mariadb(file) => (
            "mariadb",
            format!("--defaults-file={}", file.display()),
            "--batch --column-names --skip-force --default-character-set=utf8mb4",
            "SET SESSION TRANSACTION READ ONLY;",
        ),
    };
    let mut client = Command::new(program);
    client.arg(place).args(flags.split(' ')).env("PGCLIENTENCODING", "UTF8");
    let output = program::output(&mut client, format!("{first}\n{query}\n").as_bytes(), TIMEOUT).await?;
    database.hosts(&regrow_text::decode(output).map_err(|error| error.to_string())?)
}
