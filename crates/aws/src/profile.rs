//! A profile in `~/.aws/credentials` and `~/.aws/config`.

use super::{Role, variable};
use aws_credential_types::Credentials;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Settings that need a person.
const UNSUPPORTED: [&str; 3] = ["mfa_serial", "sso_session", "sso_start_url"];

/// A source of credentials.
pub(super) enum CredentialSource {
    Keys(Credentials),
    /// A command that prints them.
    Process(String),
    Environment,
    Container,
    Instance,
    /// With the file of a token.
    WebIdentity(Role, PathBuf),
    /// With the credentials that may assume it.
    Role(Role, Box<CredentialSource>),
}

/// The source of a profile, or of `default`. `None`: it names none.
pub(super) fn load(named: Option<&str>) -> Result<Option<CredentialSource>, String> {
    let files = [read("AWS_CONFIG_FILE", "config")?, read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?];
    source(named, &[&files[0], &files[1]], &[])
}

/// Later files win. `users`: the profiles that lead to this one by `source_profile`.
fn source(named: Option<&str>, files: &[&str], users: &[&str]) -> Result<Option<CredentialSource>, String> {
    let name = named.unwrap_or("default");
    let settings: BTreeMap<String, &str> = files.iter().flat_map(|text| section(text, name)).collect();
    if named.is_some() && settings.is_empty() {
        return Err(format!("there is no AWS profile `{name}`"));
    }
    let get = |key: &str| settings.get(key).map(|value| (*value).to_owned());
    let keys = get("aws_access_key_id").zip(get("aws_secret_access_key"));
    let keys = keys.map(|(key, secret)| Credentials::new(key, secret, get("aws_session_token"), None, "profile"));
    // As a source, a profile's keys come before its role. So it can be its own source.
    let role = get("role_arn").filter(|_| users.is_empty() || keys.is_none());
    if let Some(key) =
        UNSUPPORTED.into_iter().find(|key| settings.contains_key(*key) && (role.is_some() || key.starts_with("sso")))
    {
        return Err(format!(
            "the AWS profile `{name}` has `{key}`, which Regrow does not read; use another profile with \
             `credential_process = aws configure export-credentials --profile {name}`"
        ));
    }
    let Some(arn) = role else {
        return Ok(keys.map(CredentialSource::Keys).or(get("credential_process").map(CredentialSource::Process)));
    };
    let role = Role { arn, session: get("role_session_name"), external_id: get("external_id") };
    if let Some(file) = get("web_identity_token_file") {
        return Ok(Some(CredentialSource::WebIdentity(role, file.into())));
    }
    let caller = match (get("source_profile"), get("credential_source").as_deref()) {
        (Some(other), None) if !users.contains(&name) => source(Some(&other), files, &[users, &[name]].concat())?,
        (None, Some("Environment")) => Some(CredentialSource::Environment),
        (None, Some("EcsContainer")) => Some(CredentialSource::Container),
        (None, Some("Ec2InstanceMetadata")) => Some(CredentialSource::Instance),
        _ => None,
    };
    let help = "give it either a `source_profile` that leads to keys, or a `credential_source`";
    let caller = caller.ok_or_else(|| format!("the AWS profile `{name}` has no credentials for its role: {help}"))?;
    Ok(Some(CredentialSource::Role(role, Box::new(caller))))
}

/// A missing file is empty.
fn read(setting: &str, name: &str) -> Result<String, String> {
    let usual = || Some(std::env::home_dir()?.join(".aws").join(name));
    match variable(setting).map(PathBuf::from).or_else(usual).map(|path| regrow_text::read(&path)) {
        Some(Err(error)) if !error.is_missing() => Err(error.to_string()),
        text => Ok(text.and_then(Result::ok).unwrap_or_default()),
    }
}

/// The settings below `[NAME]` or `[profile NAME]`.
fn section<'a>(text: &'a str, name: &str) -> Vec<(String, &'a str)> {
    let mut is_inside = false;
    let mut settings = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((heading, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = heading.trim().trim_start_matches("profile ").trim() == name;
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
            settings.push((key.trim().to_ascii_lowercase(), value.trim()));
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(source: CredentialSource) -> String {
        match source {
            CredentialSource::Keys(keys) => format!("{} {}", keys.access_key_id(), keys.secret_access_key()),
            CredentialSource::Process(command) => command,
            CredentialSource::Role(role, caller) => format!("{} by {}", role.arn, described(*caller)),
            _ => "other".to_owned(),
        }
    }

    #[test]
    fn profiles() {
        let mut config = "[default]\nregion = x\n[profile tool]\ncredential_process = get a=b\n".to_owned();
        for (name, source) in [("prod", "prod"), ("one", "tool"), ("two", "one"), ("loop", "loop")] {
            config += &format!("[profile {name}]\nrole_arn = {name}\nsource_profile = {source}\n");
        }
        let keys = "# mine\r\n[ prod ]\r\nAWS_ACCESS_KEY_ID=key\r\naws_secret_access_key = a=b\r\n";
        let of = |name| {
            source(name, &[&config, keys], &[]).map_or_else(|why| why, |it| it.map_or("none".to_owned(), described))
        };
        assert_eq!([of(None), of(Some("prod")), of(Some("two"))], ["none", "prod by key a=b", "two by one by get a=b"]);
        assert!(of(Some("loop")).contains("has no credentials for its role"));
        assert_eq!(of(Some("typo")), "there is no AWS profile `typo`");
    }
}
