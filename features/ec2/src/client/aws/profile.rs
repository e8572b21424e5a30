//! A profile in `~/.aws/credentials` and `~/.aws/config`.

use super::variable;
use aws_credential_types::Credentials;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Settings that need a login or another API of AWS.
const UNSUPPORTED: [&str; 3] = ["role_arn", "sso_session", "sso_start_url"];

/// Where a profile's credentials come from.
pub(super) enum Profile {
    Keys(Credentials),
    /// A command that prints them.
    Process(String),
    /// It has none.
    Empty,
}

impl Profile {
    /// The profile that `AWS_PROFILE` names, or `default`.
    pub(super) fn load() -> Result<Profile, String> {
        let (config, credentials) =
            (read("AWS_CONFIG_FILE", "config")?, read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?);
        Profile::of(variable("AWS_PROFILE").as_deref(), &[&config, &credentials])
    }

    /// Later files win.
    fn of(named: Option<&str>, files: &[&str]) -> Result<Profile, String> {
        let name = named.unwrap_or("default");
        let settings: BTreeMap<String, &str> = files.iter().flat_map(|text| section(text, name)).collect();
        let get = |key: &str| settings.get(key).map(|value| (*value).to_owned());
        if let Some(key) = UNSUPPORTED.into_iter().find(|key| settings.contains_key(*key)) {
            return Err(format!(
                "the AWS profile `{name}` has `{key}`, which Regrow does not read; use another profile with \
                 `credential_process = aws configure export-credentials --profile {name}`"
            ));
        }
        match (get("aws_access_key_id").zip(get("aws_secret_access_key")), get("credential_process")) {
            (Some((key, secret)), _) => {
                Ok(Profile::Keys(Credentials::new(key, secret, get("aws_session_token"), None, "profile")))
            }
            (None, Some(command)) => Ok(Profile::Process(command)),
            (None, None) if named.is_some() && settings.is_empty() => Err(format!("there is no AWS profile `{name}`")),
            (None, None) => Ok(Profile::Empty),
        }
    }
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
    let (mut is_inside, mut settings) = (false, Vec::new());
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

    #[test]
    fn profiles() {
        let config =
            "[default]\nregion = x\n[profile tool]\ncredential_process = get a=b\n[profile role]\nrole_arn = y\n";
        let keys = "# mine\r\n[ prod ]\r\nAWS_ACCESS_KEY_ID=key\r\naws_secret_access_key = a=b\r\n";
        let of = |name| match Profile::of(name, &[config, keys]) {
            Ok(Profile::Keys(keys)) => format!("{} {}", keys.access_key_id(), keys.secret_access_key()),
            Ok(Profile::Process(command)) => command,
            Ok(Profile::Empty) => "none".to_owned(),
            Err(why) => why,
        };
        assert_eq!([of(None), of(Some("prod")), of(Some("tool"))], ["none", "key a=b", "get a=b"]);
        assert!(of(Some("role")).contains("has `role_arn`"));
        assert_eq!(of(Some("typo")), "there is no AWS profile `typo`");
    }
}
