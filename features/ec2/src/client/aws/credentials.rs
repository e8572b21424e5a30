//! The chain of credentials, in the order of AWS's own tools: the environment, a profile in `~/.aws`, the role of a
//! container, the role of the EC2 instance.
//!
//! A source that is set up and fails ends the search: the next one could be another account.

use super::profile::Profile;
use super::{Metadata, send, variable};
use aws_credential_types::Credentials;
use serde::Deserialize;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;

/// Credentials are looked up again this long before they expire. An instance's role has new ones by then.
const RENEW_BEFORE: Duration = Duration::from_secs(4 * 60);
/// How long those without an expiry are used, so that a changed file needs no restart.
const KEPT: Duration = Duration::from_secs(60);
const SOURCE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct CredentialChain {
    fixed: Option<Credentials>,
    /// With the time at which they are looked up again.
    cached: Mutex<Option<(Credentials, SystemTime)>>,
}

/// Credentials as `credential_process`, containers and instances return them.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Issued {
    access_key_id: String,
    secret_access_key: String,
    #[serde(alias = "Token")]
    session_token: Option<String>,
    expiration: Option<String>,
}

impl CredentialChain {
    pub(super) fn fixed(credentials: Credentials) -> CredentialChain {
        CredentialChain { fixed: Some(credentials), cached: Mutex::default() }
    }

    /// Errors: for people, without any secret.
    pub(super) async fn get(&self) -> Result<Credentials, String> {
        if let Some(fixed) = &self.fixed {
            return Ok(fixed.clone());
        }
        let (mut cached, now) = (self.cached.lock().await, SystemTime::now());
        if let Some((known, _)) = cached.as_ref().filter(|(_, renew_at)| now < *renew_at) {
            return Ok(known.clone());
        }
        let still_valid = cached.take().map(|(known, _)| known).filter(|known| known.expiry() > Some(now));
        let found = find().await.or_else(|why| still_valid.ok_or(why))?;
        let early = found.expiry().and_then(|expiry| expiry.checked_sub(RENEW_BEFORE));
        *cached = Some((found.clone(), early.filter(|at| *at > now).unwrap_or(now + KEPT)));
        Ok(found)
    }

    pub(super) async fn forget(&self) {
        *self.cached.lock().await = None;
    }
}

async fn find() -> Result<Credentials, String> {
    if let Some(key) = variable("AWS_ACCESS_KEY_ID") {
        let secret =
            variable("AWS_SECRET_ACCESS_KEY").ok_or("AWS_ACCESS_KEY_ID is set, but not AWS_SECRET_ACCESS_KEY")?;
        return Ok(Credentials::new(key, secret, variable("AWS_SESSION_TOKEN"), None, "environment"));
    }
    match Profile::load()? {
        Profile::Keys(credentials) => return Ok(credentials),
        Profile::Process(command) => return of_process(&command).await,
        Profile::Empty => {}
    }
    if variable("AWS_WEB_IDENTITY_TOKEN_FILE").is_some() {
        return Err(
            "Regrow does not read AWS_WEB_IDENTITY_TOKEN_FILE; use a profile with `credential_process`".to_owned()
        );
    }
    let relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| format!("http://169.254.170.2{path}"));
    if let Some(url) = relative.or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")) {
        return of_container(&url).await;
    }
    of_instance().await.map_err(|why| {
        format!(
            "there are no AWS credentials in the environment, in ~/.aws or from an instance's role ({why}); give this \
             machine a role, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )
    })
}

async fn of_process(command: &str) -> Result<Credentials, String> {
    let mut shell = tokio::process::Command::new("sh");
    let output = shell.args(["-c", command]).stdin(Stdio::null()).kill_on_drop(true).output();
    match tokio::time::timeout(SOURCE_TIMEOUT, output).await {
        Ok(Ok(output)) if output.status.success() => parse(&output.stdout, "credential_process"),
        Ok(Ok(output)) => Err(format!("credential_process of the AWS profile failed: {}", output.status)),
        Ok(Err(error)) => Err(format!("cannot run credential_process of the AWS profile: {error}")),
        Err(_) => Err(format!("credential_process of the AWS profile took over {} s", SOURCE_TIMEOUT.as_secs())),
    }
}

async fn of_container(url: &str) -> Result<Credentials, String> {
    let token = match variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
        Some(path) => Some(regrow_text::read(Path::new(&path)).map_err(|error| error.to_string())?.trim().to_owned()),
        None => variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
    };
    let headers = token.map(|token| ("authorization", token)).into_iter().collect();
    parse(&send("GET", url, &headers, "", SOURCE_TIMEOUT).await?.body, "the container's role")
}

async fn of_instance() -> Result<Credentials, String> {
    const ROLES: &str = "iam/security-credentials/";
    let mut metadata = Metadata::new().ok_or("AWS_EC2_METADATA_DISABLED is set")?;
    let role = metadata.get(ROLES).await?.ok_or("this instance has no role")?;
    let issued = metadata.get(&format!("{ROLES}{}", role.trim())).await?.unwrap_or_default();
    parse(issued.as_bytes(), "the instance's role")
}

fn parse(json: &[u8], source: &'static str) -> Result<Credentials, String> {
    let issued: Issued = serde_json::from_slice(json).map_err(|_| format!("{source} gave no AWS credentials"))?;
    let expiry = issued.expiration.and_then(|text| text.parse::<jiff::Timestamp>().ok()).map(SystemTime::from);
    Ok(Credentials::new(issued.access_key_id, issued.secret_access_key, issued.session_token, expiry, source))
}
