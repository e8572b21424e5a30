//! Keeps the effect of row-level security through an import. The app then owns each table, and an owner is exempt by default.

use postgres_protocol::escape::escape_identifier;
use regrow_model::database::APP_ROLE;
use serde::Deserialize;

/// Stands for the owner of each table, also in a dump that names no owners.
pub(crate) const OWNER: &str = "owner";

/// A loaded table with row-level security, while it still has the roles of the other server.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct SecuredTable {
    /// With its schema, as SQL.
    name: String,
    owner: String,
    /// Its policies also apply to its owner.
    is_forced: bool,
    policies: Vec<Policy>,
    /// A view or a function that reads it with the permissions of its own owner.
    exempt_reader: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct Policy {
    name: String,
    /// Empty: it applies to all.
    roles: Vec<String>,
    /// Its condition depends on the name of the role.
    reads_role: bool,
}

/// Why the app would see other rows than before.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RowSecurityError {
    #[error(
        "{table} has row-level security, and the dump does not say whether that applied to the app: name the role that the app connected as with `--old-role NAME`, or use `--old-role {OWNER}` if it owned its tables"
    )]
    UnknownRole { table: String },
    #[error(
        "no policy of {table} applies to the roles of `--old-role`, so the app would see no row: repeat the flag for each group of its role"
    )]
    NoPolicy { table: String },
    #[error("the policy {policy} of {table} depends on the name of the role, and here the app is always `{APP_ROLE}`")]
    ReadsRole { table: String, policy: String },
    #[error(
        "{reader} is exempt from the policies of {table}, and here it would have the same owner as the app, which is not: make it `security invoker`, or drop it"
    )]
    ExemptReader { table: String, reader: String },
}

/// The statements that give the role `app` the rows that these roles had.
pub(crate) fn statements(tables: &[SecuredTable], old_roles: &[String]) -> Result<String, RowSecurityError> {
    tables.iter().map(|table| table.statements(old_roles)).collect()
}

impl SecuredTable {
    fn statements(&self, old_roles: &[String]) -> Result<String, RowSecurityError> {
        let table = self.name.clone();
        let is_same_for_all = self.is_forced && self.policies.iter().all(|policy| policy.roles.is_empty());
        if old_roles.is_empty() && !is_same_for_all {
            return Err(RowSecurityError::UnknownRole { table });
        }
        let is_old_role =
            |role: &String| old_roles.iter().any(|old| old == role || old == OWNER && *role == self.owner);
        if is_old_role(&self.owner) && !self.is_forced {
            return Ok(String::new());
        }

        let applies = |policy: &&Policy| policy.roles.is_empty() || policy.roles.iter().any(is_old_role);
        let applying = Vec::from_iter(self.policies.iter().filter(applies));
        let has_same_name = old_roles == [APP_ROLE];
        if !has_same_name && applying.is_empty() && !self.policies.is_empty() {
            return Err(RowSecurityError::NoPolicy { table });
        }
        if !has_same_name && let Some(policy) = applying.iter().find(|policy| policy.reads_role) {
            return Err(RowSecurityError::ReadsRole { table, policy: policy.name.clone() });
        }
        if !self.is_forced
            && let Some(reader) = self.exempt_reader.clone()
        {
            return Err(RowSecurityError::ExemptReader { table, reader });
        }
        let mut sql = format!("alter table {table} force row level security;\n");
        for policy in applying.iter().filter(|policy| !policy.roles.is_empty()) {
            sql += &format!("alter policy {} on {table} to {APP_ROLE};\n", escape_identifier(&policy.name));
        }
        Ok(sql)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn orders(roles: &[&str]) -> SecuredTable {
        let policy =
            Policy { name: "own".into(), roles: roles.iter().map(ToString::to_string).collect(), reads_role: false };
        SecuredTable {
            name: "orders".into(),
            owner: "admin".into(),
            is_forced: false,
            policies: vec![policy],
            exempt_reader: None,
        }
    }

    fn for_roles(table: SecuredTable, roles: &[&str]) -> Result<String, RowSecurityError> {
        statements(&[table], &Vec::from_iter(roles.iter().map(ToString::to_string)))
    }

    #[test]
    fn the_policies_of_the_old_role_apply_to_the_app() {
        let forced = "alter table orders force row level security;\n";
        assert_eq!(for_roles(orders(&[]), &["web"]).as_deref(), Ok(forced));
        assert_eq!(
            for_roles(orders(&["web"]), &["web"]),
            Ok(format!("{forced}alter policy \"own\" on orders to app;\n"))
        );
        assert_eq!(for_roles(SecuredTable { is_forced: true, ..orders(&[]) }, &[]).as_deref(), Ok(forced));
    }

    #[test]
    fn an_owner_stays_exempt() {
        for role in ["admin", OWNER] {
            assert_eq!(for_roles(orders(&["web"]), &[role]).as_deref(), Ok(""));
        }
    }

    #[test]
    fn an_effect_that_cannot_be_kept_is_refused() {
        use RowSecurityError::*;
        assert_matches!(for_roles(orders(&[]), &[]), Err(UnknownRole { .. }));
        assert_matches!(for_roles(orders(&["tenants"]), &["web"]), Err(NoPolicy { .. }));
        let with_view = SecuredTable { exempt_reader: Some("totals".into()), ..orders(&[]) };
        assert_matches!(for_roles(with_view, &["web"]), Err(ExemptReader { .. }));
        let mut by_name = orders(&[]);
        by_name.policies[0].reads_role = true;
        assert_matches!(for_roles(by_name, &["web"]), Err(ReadsRole { .. }));
    }
}
