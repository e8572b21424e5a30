//! Who may enter: the records of tokens, `/regrow/access/token/<id>`.

use crate::app::Privileges;
use crate::{Digest, Kind, Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// What the keys of tokens begin with.
pub const TOKENS: &str = "/regrow/access/token/";

/// The prefix of the keys of join tokens.
pub const JOIN_TOKENS: &str = "/regrow/access/join-token/";

/// What every token begins with, so that people and scanners recognise one.
pub const TOKEN_MARK: &str = "rgw_";

/// Characters of a token behind its mark: 32 random bytes in base64url without padding.
pub const TOKEN_SECRET_LENGTH: usize = 43;

/// The token that `regrow init` makes, for the first administrator.
pub const FIRST_TOKEN: &str = "admin";

/// What somebody may do, each more than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Look at everything but credentials.
    Reader,
    /// Also change what runs, and write the users' own keys.
    Operator,
    /// Everything.
    Admin,
}

impl Role {
    /// Every role, the least first.
    pub const ALL: [Role; 3] = [Role::Reader, Role::Operator, Role::Admin];

    /// The word in records and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Reader => "reader",
            Role::Operator => "operator",
            Role::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// Why a text is no [`Role`]. The caller's fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a role: use reader, operator or admin")]
pub struct RoleError(pub String);

impl FromStr for Role {
    type Err = RoleError;
    fn from_str(text: &str) -> Result<Role, RoleError> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or_else(|| RoleError(text.to_owned()))
    }
}

/// What users of the agent's own machine may do at an agent without keys, as far as they neither run it nor are root.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum LocalUsers {
    /// Nothing but ask whether it is alive.
    Nothing,
    /// See the status and the services.
    #[default]
    Status,
    /// The same, and use keys outside Regrow's own, as with an etcd that has no users.
    Keys,
    /// The same, and register endpoints with checks that run no programs.
    Services,
    /// What this role may.
    As(Role),
}

impl fmt::Display for LocalUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            LocalUsers::Nothing => "none",
            LocalUsers::Status => "status",
            LocalUsers::Keys => "keys",
            LocalUsers::Services => "services",
            LocalUsers::As(role) => role.as_str(),
        })
    }
}

impl FromStr for LocalUsers {
    type Err = String;
    fn from_str(text: &str) -> Result<LocalUsers, String> {
        match text {
            "none" => Ok(LocalUsers::Nothing),
            "status" => Ok(LocalUsers::Status),
            "keys" => Ok(LocalUsers::Keys),
            "services" => Ok(LocalUsers::Services),
            role => role
                .parse()
                .map(LocalUsers::As)
                .map_err(|_| format!("`{text}` is not none, status, keys, services, reader, operator or admin")),
        }
    }
}

impl TryFrom<String> for LocalUsers {
    type Error = String;
    fn try_from(text: String) -> Result<LocalUsers, String> {
        text.parse()
    }
}

impl From<LocalUsers> for String {
    fn from(users: LocalUsers) -> String {
        users.to_string()
    }
}

/// The objects of a kind: all of them (`job`), or those with some names (`job/deploy-*`).
///
/// Both forms share one list, so that an agent which knows only kinds cannot read the token and refuses it. It would ignore
/// a field of its own, and allow everything.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Scope {
    /// The kind.
    pub kind: Kind,
    /// A name, or the start of names and `*`; `None`: all.
    pub names: Option<String>,
}

impl Scope {
    /// The kinds that can be narrowed to names.
    const BY_NAME: [Kind; 3] = [Kind::Job, Kind::Service, Kind::Deploy];

    /// The scope of one app, by the name of its records.
    pub fn of_app(app: &Name) -> Scope {
        Scope { kind: Kind::Deploy, names: Some(app.to_string()) }
    }

    /// The app that it names.
    pub fn app(&self) -> Option<&str> {
        self.names.as_deref().filter(|_| self.kind == Kind::Deploy)
    }

    /// Whether it is narrowed to names, and this is one of them.
    pub fn names(&self, kind: Kind, name: &str) -> bool {
        self.kind == kind && crate::secret::is_covered(self.names.as_slice(), name)
    }
}

impl From<Kind> for Scope {
    fn from(kind: Kind) -> Scope {
        Scope { kind, names: None }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.as_str())?;
        self.names.iter().try_for_each(|names| write!(f, "/{names}"))
    }
}

impl FromStr for Scope {
    type Err = String;
    fn from_str(text: &str) -> Result<Scope, String> {
        let (word, names) = text.split_once('/').map_or((text, None), |(word, names)| (word, Some(names)));
        let kind = Kind::ALL.into_iter().find(|kind| kind.as_str() == word);
        let known = || Kind::ALL.map(Kind::as_str).join(", ");
        let kind = kind.ok_or_else(|| format!("`{word}` is not a kind: use one of {}", known()))?;
        match names {
            Some(_) if !Scope::BY_NAME.contains(&kind) => {
                Err("only apps, jobs and services can be chosen by name".to_owned())
            }
            Some(names) if !crate::secret::is_pattern(names) => {
                Err(format!("write the name of a {word}, or its start and `*`"))
            }
            _ => Ok(Scope { kind, names: names.map(str::to_owned) }),
        }
    }
}

impl TryFrom<String> for Scope {
    type Error = String;
    fn try_from(text: String) -> Result<Scope, String> {
        text.parse()
    }
}

impl From<Scope> for String {
    fn from(scope: Scope) -> String {
        scope.to_string()
    }
}

/// A role, and what it is narrowed to. One that is narrowed reaches nothing but what it names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// What may be done.
    pub role: Role,
    /// Only to keys of the store that begin with one of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<String>,
    /// Only to these objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<Scope>,
    /// The secrets that an operator may set and use, as patterns: see [`crate::secret::is_covered`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// The groups in which an operator may run commands, as patterns too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shells: Vec<String>,
    /// The apps that it may deploy whatever its role is, each with the privileges that its spec may use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deploys: BTreeMap<Name, Privileges>,
}

impl Grant {
    /// A role that is not narrowed.
    pub fn whole(role: Role) -> Grant {
        Grant {
            role,
            prefixes: Vec::new(),
            kinds: Vec::new(),
            secrets: Vec::new(),
            shells: Vec::new(),
            deploys: BTreeMap::new(),
        }
    }

    /// The apps that it is narrowed to.
    pub fn apps(&self) -> impl Iterator<Item = &str> {
        self.kinds.iter().filter_map(Scope::app)
    }

    /// As `operator of keys under app/ and of group, job`.
    fn describe_role(&self) -> String {
        let mut targets = Vec::new();
        if !self.prefixes.is_empty() {
            targets.push(format!(" of keys under {}", self.prefixes.join(", ")));
        }
        if !self.kinds.is_empty() {
            let kinds: Vec<String> = self.kinds.iter().map(Scope::to_string).collect();
            targets.push(format!(" of {}", kinds.join(", ")));
        }
        format!("{}{}", self.role, targets.join(" and"))
    }

    /// As `deployer of shop [ports]`, and `viewer of blog`.
    fn describe_apps(&self) -> impl Iterator<Item = String> {
        let deployed = self.deploys.iter().map(|(app, privileges)| {
            let allowed = Vec::from_iter(privileges.iter().map(ToString::to_string)).join(" ");
            if allowed.is_empty() { format!("deployer of {app}") } else { format!("deployer of {app} [{allowed}]") }
        });
        let viewed = self.apps().filter(|app| !self.deploys.keys().any(|deployed| deployed.as_str() == *app));
        deployed.chain(viewed.map(|app| format!("viewer of {app}")))
    }

    /// Whether it is narrowed.
    pub fn is_narrowed(&self) -> bool {
        !self.prefixes.is_empty() || !self.kinds.is_empty()
    }
}

/// As people read it: `operator of keys under app/ and of group, job`.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = self.apps().next().is_none().then(|| self.describe_role());
        let parts: Vec<String> = role.into_iter().chain(self.describe_apps()).collect();
        f.write_str(&parts.join(", "))?;
        if !self.secrets.is_empty() {
            write!(f, " with the secrets {}", self.secrets.join(", "))?;
        }
        if !self.shells.is_empty() {
            write!(f, " with a shell in {}", self.shells.join(", "))?;
        }
        Ok(())
    }
}

/// What is kept of a token: its BLAKE3 hash, as 64 hex digits in text. A token is 256 random bits, so nobody finds it
/// by trying, and a hash that is slow to compute would only slow down those who have one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seal([u8; 32]);

impl Seal {
    /// The seal of a token.
    pub fn of(token: &str) -> Seal {
        Seal(*blake3::hash(token.as_bytes()).as_bytes())
    }

    /// Compares in a time that does not tell where they differ.
    pub fn is(&self, other: &Seal) -> bool {
        self.0.iter().zip(&other.0).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
    }
}

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seal(…)")
    }
}

impl Serialize for Seal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl<'de> Deserialize<'de> for Seal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Seal, D::Error> {
        let text = String::deserialize(deserializer)?;
        let hash = blake3::Hash::from_hex(&text).map_err(|_| de::Error::custom("a seal has 64 hex digits"))?;
        Ok(Seal(*hash.as_bytes()))
    }
}

/// A token as it is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The token's hash.
    pub seal: Seal,
    /// What it lets its holder do.
    #[serde(flatten)]
    pub grant: Grant,
    /// What it is for, for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// When it was made.
    pub created: Time,
    /// By whom.
    pub created_by: String,
    /// The node whose root or agent made it. It is revoked with that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Name>,
    /// From when on it is refused; `None`: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// Since when it is refused for good. The record stays, so that its name tells what it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<Revoked>,
    /// Whose session it is; `None`: it is from `regrow token create`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
}

/// A token that lets machines become nodes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The hash of its secret.
    pub seal: Seal,
    /// The caller that made it.
    pub created_by: String,
    /// See [`Token::node`].
    pub node: Option<Name>,
    /// From when on it is refused.
    pub expires: Time,
    /// How many machines can join with it.
    pub uses: usize,
    /// It admits workers, and no control nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
    /// The only name that it admits; `None`: any.
    pub only_for: Option<Name>,
    /// The nodes that it has admitted, with the digests of their public keys.
    pub admitted: BTreeMap<Name, Digest>,
    /// The token itself, only for a cloud machine: a repeated launch must have the same user data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// How a session began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "by", rename_all = "lowercase")]
pub enum Login {
    /// With another token, in a browser. It ends with that token.
    Token {
        /// That token's name.
        id: String,
        /// Its hash.
        seal: Seal,
    },
    /// With a password of the directory.
    Ldap {
        /// The person.
        name: String,
        /// The name as it was typed, which finds the account again.
        account: String,
        /// The account. Its name can be given to somebody else.
        dn: String,
    },
    /// At the OpenID provider.
    Oidc {
        /// The person.
        name: String,
        /// The provider's `sub`. Unlike the name, nobody can choose it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        subject: Option<String>,
        /// As the provider listed them then.
        groups: Vec<String>,
    },
}

impl Login {
    /// The name in the audit log: `token/ID` or `person/NAME`.
    pub fn caller(&self) -> String {
        match self {
            Login::Token { id, .. } => format!("token/{id}"),
            Login::Ldap { name, .. } | Login::Oidc { name, .. } => format!("person/{name}"),
        }
    }

    /// The account of a person at the directory or the provider.
    pub fn account(&self) -> Option<&str> {
        match self {
            Login::Token { .. } => None,
            Login::Ldap { dn, .. } => Some(dn),
            Login::Oidc { subject, .. } => subject.as_deref(),
        }
    }
}

/// When a token was taken back, and by whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked {
    /// When.
    pub at: Time,
    /// By whom.
    pub by: String,
}

/// Whether a text has the shape of a token. It says nothing about whether there is such a token.
pub fn is_token(text: &str) -> bool {
    text.strip_prefix(TOKEN_MARK).is_some_and(|secret| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        secret.len() == TOKEN_SECRET_LENGTH && secret.bytes().all(fits)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record reads back as it was written, and never has the token in it.
    #[test]
    fn records_read_back() {
        let text = format!("{TOKEN_MARK}{}", "a-Z_0".repeat(9).split_at(TOKEN_SECRET_LENGTH).0);
        assert!(is_token(&text));
        let token = Token {
            seal: Seal::of(&text),
            grant: Grant {
                role: Role::Operator,
                prefixes: vec!["app/".into()],
                kinds: vec![Kind::Group.into(), "job/deploy-*".parse().expect("a scope")],
                secrets: Default::default(),
                shells: Vec::new(),
                deploys: Default::default(),
            },
            note: "ci".into(),
            created: Time(7),
            created_by: "the owner of the agent's socket".into(),
            expires: Some(Time(9)),
            revoked: None,
            login: None,
            node: None,
        };
        let json = serde_json::to_string(&token).expect("serialises");
        assert_eq!(serde_json::from_str::<Token>(&json).expect("reads"), token);
        assert!(!json.contains(&text) && !format!("{token:?}").contains("64"), "{json} {token:?}");
        assert_eq!(token.grant.to_string(), "operator of keys under app/ and of group, job/deploy-*");
        assert!(json.contains(r#""kinds":["group","job/deploy-*"]"#), "{json}");
        assert!(Seal::of(&text).is(&token.seal) && !Seal::of("other").is(&token.seal));
    }

    /// What the agent's flag takes is what it shows.
    #[test]
    fn local_users_read_back() {
        for word in ["none", "status", "keys", "reader", "operator", "admin"] {
            assert_eq!(word.parse::<LocalUsers>().expect("a word").to_string(), word);
        }
        assert!("root".parse::<LocalUsers>().is_err());
    }

    /// What is no token is seen without looking it up.
    #[test]
    fn shapes() {
        let secret = "A".repeat(TOKEN_SECRET_LENGTH);
        for (text, expect) in [
            (format!("rgw_{secret}"), true),
            (format!("rgw_{}", &secret[1..]), false),
            (format!("rgw_{secret}A"), false),
            (format!("rgw_{}=", &secret[1..]), false),
            (secret.clone(), false),
            (String::new(), false),
        ] {
            assert_eq!(is_token(&text), expect, "{text}");
        }
    }
}
