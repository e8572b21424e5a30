//! The role of a person with a company account, and the reason for it.

use regrow_model::Name;
use regrow_model::access::{Grant, Role, Scope};
use regrow_model::app::Privileges;
use regrow_model::spec::AppAccess;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a directory or an OpenID provider says of somebody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Person {
    /// The name in the audit log.
    pub name: String,
    /// The entry in the directory; `None` for OpenID Connect.
    pub dn: Option<String>,
    /// The `sub` at the OpenID provider; `None` for a directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The account is disabled or locked.
    pub disabled: bool,
    /// Direct groups first, then those that contain them.
    pub groups: Vec<Membership>,
    /// The highest role of these, which counts for the whole cluster.
    pub role: Option<Role>,
    /// The single apps that the person may view.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub views: Vec<Name>,
    /// The single apps that the person may deploy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deploys: BTreeMap<Name, Privileges>,
}

/// A group that a person is in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Membership {
    /// Its name.
    pub name: String,
    /// Its entry in the directory.
    pub dn: Option<String>,
    /// The group that is a member of this one; `None`: the person is.
    pub through: Option<String>,
    /// The role that the spec gives it.
    pub role: Option<Role>,
}

impl Person {
    /// Somebody with the groups that an OpenID provider has listed.
    pub fn of_claims(name: &str, groups: &[String]) -> Person {
        let groups = groups.iter().map(|name| Membership { name: name.clone(), ..Membership::default() });
        Person { name: name.to_owned(), groups: groups.collect(), ..Person::default() }
    }

    /// Fills in the roles. `roles`: the spec's `groups`.
    pub fn with_roles(mut self, roles: &BTreeMap<String, Role>) -> Person {
        for group in &mut self.groups {
            group.role = roles.iter().filter(|(key, _)| group.is(key)).map(|(_, role)| *role).max();
        }
        self.role = self.groups.iter().filter_map(|group| group.role).max().filter(|_| !self.disabled);
        self
    }

    /// Fills in the apps. `apps`: the spec's key of that name.
    pub fn with_apps(mut self, apps: &BTreeMap<Name, AppAccess>) -> Person {
        let is_in =
            |keys: &[String]| !self.disabled && keys.iter().any(|key| self.groups.iter().any(|group| group.is(key)));
        for (app, access) in apps {
            if is_in(&access.deployers) {
                self.deploys.insert(app.clone(), access.allow.clone());
            } else if is_in(&access.viewers) {
                self.views.push(app.clone());
            }
        }
        self
    }

    /// The permissions of a login. `None`: the person cannot log in.
    pub fn grant(&self) -> Option<Grant> {
        let deploys = self.deploys.clone();
        if let Some(role) = self.role {
            return Some(Grant { deploys, ..Grant::whole(role) });
        }
        let kinds = self.views.iter().chain(deploys.keys()).map(Scope::of_app).collect();
        Some(Grant { kinds, deploys, ..Grant::whole(Role::Reader) }).filter(Grant::is_narrowed)
    }
}

impl Membership {
    /// Directories ignore case, and OpenID Connect does not. A key that is a DN never matches a name, which anybody who may
    /// create a group could choose.
    fn is(&self, key: &str) -> bool {
        match &self.dn {
            Some(dn) if key.contains('=') => dn_parts(dn) == dn_parts(key),
            Some(_) => self.name.to_lowercase() == key.to_lowercase(),
            None => self.name == key,
        }
    }
}

/// The names and values of a DN without their escapes, each with the sign after it. `\,` and `\2C` are the same (RFC 4514).
fn dn_parts(dn: &str) -> Vec<(String, u8)> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap_or_default() as u8;
    let ended = format!("{dn},");
    let (mut rest, mut parts, mut part) = (ended.trim_start().as_bytes(), Vec::<(String, u8)>::new(), Vec::new());
    // Blanks around a part do not count, unless they are escaped.
    let mut length = 0;
    loop {
        let is_value = parts.last().is_some_and(|(_, sign)| *sign == b'=');
        let (byte, is_escaped, after) = match rest {
            [] => return parts,
            [b'\\', high, low, after @ ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                (16 * digit(high) + digit(low), true, after)
            }
            [b'\\', byte, after @ ..] => (*byte, true, after),
            [byte, after @ ..] => (*byte, false, after),
        };
        rest = after;
        if !is_escaped && (matches!(byte, b',' | b'+') || byte == b'=' && !is_value) {
            parts.push((String::from_utf8_lossy(&part[..length]).to_lowercase(), byte));
            (part, length, rest) = (Vec::new(), 0, rest.trim_ascii_start());
        } else {
            part.push(byte);
            length = if is_escaped || byte != b' ' { part.len() } else { length };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dn_is_the_same_with_other_escapes_and_no_other() {
        let group = Membership { dn: Some(r"cn=Ops\2C S\C3\BCd,o=shop".to_owned()), ..Membership::default() };
        assert!(group.is(r" CN = ops\, SÜD , o=shop"));
        for other in [r"cn=Ops\,Süd,o=shop", "cn=Ops, Süd,o=shop", r"cn=Ops\, Süd\ ,o=shop", r"cn=Ops\, Süd\,o=shop"]
        {
            assert!(!group.is(other), "{other}");
        }
    }

    /// Shows which groups a key of the spec means.
    #[test]
    fn keys_mean_groups() {
        for (key, name, dn, expect) in [
            ("ops", "Ops", Some("cn=Ops,dc=a"), true),
            ("CN=ops, DC=a", "Ops", Some("cn=Ops,dc=a"), true),
            ("cn=ops,dc=a", "ops", Some("cn=ops,ou=guests,dc=a"), false),
            ("cn=ops,dc=a", "cn=ops,dc=a", Some(r"cn=cn\=ops\,dc\=a,dc=a"), false),
            ("ops", "ops", None, true),
            ("ops", "Ops", None, false),
        ] {
            let group = Membership { name: name.to_owned(), dn: dn.map(str::to_owned), ..Membership::default() };
            assert_eq!(group.is(key), expect, "{key} {name}");
        }
    }

    #[test]
    fn groups_give_single_apps() {
        let apps = r#"{"shop": {"deployers": ["a"], "allow": ["ports"]}, "blog": {"viewers": ["a", "b"]}}"#;
        let apps = serde_json::from_str(apps).expect("apps");
        let roles = BTreeMap::from([("staff".to_owned(), Role::Reader)]);
        for (groups, disabled, expected) in [
            ("a", false, Some("deployer of shop [ports], viewer of blog")),
            ("a staff", false, Some("reader, deployer of shop [ports]")),
            ("b", false, Some("viewer of blog")),
            ("c", false, None),
            ("a", true, None),
        ] {
            let person = Person::of_claims("u", &Vec::from_iter(groups.split(' ').map(str::to_owned)));
            let grant = Person { disabled, ..person }.with_roles(&roles).with_apps(&apps).grant();
            assert_eq!(grant.map(|grant| grant.to_string()).as_deref(), expected, "{groups}");
        }
    }

    /// Shows that the highest role counts, and none for a disabled account.
    #[test]
    fn the_highest_role_counts() {
        let roles = BTreeMap::from([("a".to_owned(), Role::Operator), ("b".to_owned(), Role::Reader)]);
        let person = Person::of_claims("u", &["a", "b", "c"].map(str::to_owned));
        assert_eq!(person.clone().with_roles(&roles).role, Some(Role::Operator));
        assert_eq!(Person { disabled: true, ..person }.with_roles(&roles).role, None);
    }
}
