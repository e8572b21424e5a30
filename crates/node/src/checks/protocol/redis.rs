//! The `redis` check: `PING`, and the role in `INFO replication`.

use super::connection::{Connection, READ_BYTES_MAX};
use super::{Endpoint, judge_role};
use bytes::BytesMut;
use regrow_http::tls::{Tls, Trust};
use regrow_model::spec::protocol::{Redis, ReplicationRole};
use regrow_redis_client::info::Info;
use regrow_redis_client::resp::{Command, Decoder, Limits, Value};
use regrow_text::Secret;

/// Every answer that the check needs is a single text.
const LIMITS: Limits =
    Limits { bulk_bytes_max: READ_BYTES_MAX, total_bytes_max: READ_BYTES_MAX, elements_max: 1, depth_max: 1 };
const NOT_REDIS: &str = "the answer is not from a Redis server";

pub(super) async fn check(
    options: &Redis,
    endpoint: Endpoint<'_>,
    password: Option<&Secret>,
) -> Result<String, String> {
    let mut connection = Connection::open(endpoint).await?;
    if options.tls {
        connection = connection.start_tls(endpoint.host, Tls::new(Trust::system_unless(options.skip_verify))).await?;
    }
    if let Some(password) = password {
        call(&mut connection, Command::new("AUTH").args(&options.user).arg(password.expose())).await?;
    }
    if call(&mut connection, Command::new("PING")).await? != "PONG" {
        return Err(NOT_REDIS.to_owned());
    }
    if options.role.is_none() {
        return Ok("Redis answers PING".to_owned());
    }
    let role = match Info::parse(&call(&mut connection, Command::new("INFO replication")).await?).text("role") {
        Some("master") => ReplicationRole::Primary,
        Some("slave" | "replica") => ReplicationRole::Replica,
        Some(_) | None => return Err("Redis is neither a primary nor a replica".to_owned()),
    };
    judge_role("Redis", role, options.role)
}

async fn call(connection: &mut Connection, command: Command) -> Result<String, String> {
    let mut buffer = BytesMut::with_capacity(1024);
    command.encode(&mut buffer);
    connection.write(&buffer.split()).await?;
    let mut decoder = Decoder::new(LIMITS);
    loop {
        connection.read_more(&mut buffer).await?;
        match decoder.decode(&mut buffer).map_err(|_| NOT_REDIS)? {
            Some(Value::Error(error)) => return Err(explain(command.name(), &String::from_utf8_lossy(&error))),
            Some(value) => return Ok(value.text().ok_or(NOT_REDIS)?.to_owned()),
            None => {}
        }
    }
}

fn explain(command: &str, error: &str) -> String {
    let cause = match error.split(' ').next() {
        Some("LOADING") => "Redis is loading its data",
        Some("NOAUTH") => "Redis needs a password: add `password` to the check",
        Some("WRONGPASS") => "Redis refuses the login: the user or the password is wrong",
        Some("DENIED") => "Redis is in protected mode and accepts only local clients",
        _ if error.starts_with("ERR max number of clients") => "Redis has reached `maxclients`",
        // An error can quote the arguments of its command, and so the password.
        _ if command == "AUTH" => "Redis refuses the login: it expects another password, or none",
        _ => return format!("Redis refuses {command}: {error}"),
    };
    cause.to_owned()
}
