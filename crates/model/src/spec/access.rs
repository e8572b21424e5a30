//! `access:` — logins with company accounts.

use super::Secret;
use crate::Name;
use crate::access::Role;
use crate::app::Privileges;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How people log in to agents that have keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Access {
    /// With name and password, at an LDAP server or Active Directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ldap: Option<Box<Ldap>>,
    /// At an OpenID Connect provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<Box<Oidc>>,
    /// How long a login lasts: up to 7 d. Default 12 h.
    pub session: Span,
    /// Time between two checks of the roles of those who are logged in: up to 7 d. Default 1 min.
    pub recheck: Span,
}

impl Default for Access {
    fn default() -> Access {
        Access { ldap: None, oidc: None, session: Span::secs(12 * 3_600), recheck: Span::secs(60) }
    }
}

impl Access {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Access::default()
    }
}

/// A directory of accounts and groups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ldap {
    /// `ldaps://HOST[:PORT]`, or `ldap://HOST[:PORT]`, which requires StartTLS unless it is on loopback and has no `ca`.
    pub url: String,
    /// Further servers of the same directory. They are tried in order when `url` fails.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fallback_urls: Vec<String>,
    /// PEM file of the authority that signed the server's certificate. Default: those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The account that searches. Default: anonymous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bind: Option<LdapBind>,
    /// The DN below which accounts are, such as `dc=example,dc=com`.
    pub base: String,
    /// The DN below which groups are. Default: `base`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_base: Option<String>,
    /// Finds the account for the name `{user}`. Default: by `uid`, `sAMAccountName` or `userPrincipalName`.
    #[serde(default = "default_filter")]
    pub filter: String,
    /// The role of each group's members, by the group's `cn` or DN. The highest role counts.
    pub groups: BTreeMap<String, Role>,
    /// Whether an account's primary group counts among its groups. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_groups: Option<bool>,
    /// The groups that may view or deploy single apps, by the app's first name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub apps: BTreeMap<Name, AppAccess>,
}

/// The people who may use one app.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AppAccess {
    /// Groups whose members see its status, releases and logs.
    pub viewers: Vec<String>,
    /// Groups whose members may also deploy it, change its settings and open shells.
    pub deployers: Vec<String>,
    /// The privileges that the deployers' releases may use. Default: none.
    pub allow: Privileges,
}

/// An account that may search a directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LdapBind {
    /// Its DN.
    pub dn: String,
    /// Where its password is, on each node.
    pub password: Secret,
}

/// An OpenID Connect provider.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Oidc {
    /// Its URL, without `/.well-known/openid-configuration`. It must be `https://` unless it is on loopback.
    pub issuer: String,
    /// PEM file of the authority that signed its certificate. Default: those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Regrow's id there.
    pub client_id: String,
    /// Where Regrow's secret is, on each node. Default: it is a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<Secret>,
    /// The client for `regrow login`, if the provider needs another than for browsers. Default: the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<DeviceClient>,
    /// Scopes beside `openid`. Default: `profile` and `email`.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
    /// The claim that lists a person's groups; a nested one as `realm_access.roles`. Default `groups`.
    #[serde(default = "default_groups_claim")]
    pub groups_claim: String,
    /// The role of each group's members. The highest role counts.
    pub groups: BTreeMap<String, Role>,
    /// The groups that may view or deploy single apps, by the app's first name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub apps: BTreeMap<Name, AppAccess>,
}

/// A client for device codes at an OpenID Connect provider.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceClient {
    /// Its id.
    pub client_id: String,
    /// Where its secret is, on each node. Default: it is a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<Secret>,
}

fn default_filter() -> String {
    "(&(objectClass=person)(|(uid={user})(sAMAccountName={user})(userPrincipalName={user})))".to_owned()
}

fn default_scopes() -> Vec<String> {
    vec!["profile".to_owned(), "email".to_owned()]
}

fn default_groups_claim() -> String {
    "groups".to_owned()
}

/// Whether a URL leads to this machine, so that passwords need no TLS.
pub fn is_loopback_url(url: &str) -> bool {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(authority, |it| it.0);
    host == "localhost" || host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
