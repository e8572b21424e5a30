//! The roles, the database and the extensions that an app needs. All statements can be repeated.

use super::client::Server;
use super::{REPLICATION_USER, SUPERUSER};
use crate::credentials::Credentials;
use crate::decide::settings::Settings;
use crate::manager::error::ManagerError;
use regrow_model::database::{APP_ROLE, login_role};
use regrow_model::spec::Engine;
use regrow_text::Secret;

/// Gives a new server its own roles, and the app's empty database.
pub(super) async fn first(server: &Server) -> Result<(), ManagerError> {
    let sql = format!(
        "create role {REPLICATION_USER} login replication;
         create role {APP_ROLE};
         create database {APP_ROLE} owner {APP_ROLE};"
    );
    server.query(&sql).await.map(drop)
}

/// Lets the members in, and exactly the logins of the settings. Each login acts as the app's role, so a rotation changes no owner.
pub(super) async fn logins(
    server: &Server,
    credentials: &Credentials,
    settings: &Settings,
) -> Result<(), ManagerError> {
    let listed = format!("select rolname from pg_roles where rolname ~ '^{APP_ROLE}_[0-9]+$' and rolcanlogin");
    let existing = server.query(&listed).await?;
    let superuser = verifier(&credentials.superuser());
    let replication = verifier(&credentials.replication());
    let mut sql = format!(
        "alter role {SUPERUSER} password '{superuser}';
         alter role {REPLICATION_USER} password '{replication}';\n"
    );
    for login in &settings.logins {
        let role = login_role(*login);
        let password = verifier(&credentials.login(*login));
        sql += &format!(
            "do $$ begin create role {role} in role {APP_ROLE}; exception when duplicate_object then end $$;
             alter role {role} login password '{password}';
             alter role {role} set role = {APP_ROLE};\n"
        );
    }
    for role in existing.lines().filter(|role| settings.logins.iter().all(|login| login_role(*login) != *role)) {
        sql += &format!(
            "alter role {role} nologin password null;
             select pg_terminate_backend(pid) from pg_stat_activity where usename = '{role}';\n"
        );
    }
    server.query(&sql).await.map(drop)
}

/// It changes when somebody changes a password.
pub(super) async fn passwords_digest(server: &Server) -> Result<String, ManagerError> {
    server.query("select md5(string_agg(rolpassword, '' order by oid)) from pg_authid").await
}

pub(super) async fn extensions(server: &Server, settings: &Settings) -> Result<(), ManagerError> {
    let known = Engine::Postgres.extensions().iter().filter(|name| settings.extensions.contains(**name));
    let sql = String::from_iter(known.map(|name| format!("create extension if not exists \"{name}\" cascade;\n")));
    server.of_app().query(&sql).await.map(drop)
}

/// The form in which PostgreSQL keeps a password. A failed statement is logged, so none has the password itself.
fn verifier(password: &Secret) -> String {
    postgres_protocol::password::scram_sha_256(password.expose().as_bytes())
}
