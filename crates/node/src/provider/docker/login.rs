//! Credentials for registries: those of the spec, or what `docker login` has saved for the agent's user in `config.json`
//! of `DOCKER_CONFIG` or `~/.docker`.

use crate::error::error;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bollard::auth::DockerCredentials;
use regrow_model::image::ImageName;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_text::Secret;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// Longest that a credential helper may take.
const HELPER_MAX: Duration = Duration::from_secs(30);

/// The name under which `docker login` saves Docker Hub.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// Name and password for a registry.
#[derive(Clone, Debug)]
pub struct Login {
    /// The user's name.
    pub user: String,
    /// The password or token.
    pub password: Secret,
}

/// The part of the file that is about registries. Source: docker/cli `cli/config/configfile`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Config {
    auths: BTreeMap<String, Auth>,
    creds_store: Option<String>,
    cred_helpers: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Auth {
    /// `user:password` in base64.
    auth: String,
    identitytoken: Option<String>,
}

/// The response of a credential helper.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperResponse {
    username: String,
    secret: String,
}

/// The credentials for an image's registry: `login`, or else the saved ones.
pub(super) async fn credentials(image: &str, login: Option<Login>) -> Result<Option<DockerCredentials>, WorldError> {
    let registry = ImageName::of(image).other_registry().unwrap_or(DOCKER_HUB);
    let credentials = match login {
        Some(login) => Some(with_password(&login.user, login.password.expose())),
        None => saved(registry).await.map_err(|why| error(WorldErrorKind::Permission, why))?,
    };
    Ok(credentials.map(|credentials| DockerCredentials { serveraddress: Some(registry.to_owned()), ..credentials }))
}

fn with_password(user: &str, password: &str) -> DockerCredentials {
    DockerCredentials { username: Some(user.to_owned()), password: Some(password.to_owned()), ..Default::default() }
}

fn with_token(token: &str) -> DockerCredentials {
    DockerCredentials { identitytoken: Some(token.to_owned()), ..Default::default() }
}

/// The login for a registry, as Docker's API takes it; `None`: nobody has logged in there. Errors: for people.
async fn saved(registry: &str) -> Result<Option<DockerCredentials>, String> {
    let folder = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from);
    let home = || std::env::home_dir().unwrap_or_else(|| "/".into()).join(".docker");
    let path = folder.unwrap_or_else(home).join("config.json");
    let text = match regrow_text::read(&path) {
        Ok(text) => text,
        Err(_) if !path.exists() => return Ok(None),
        Err(error) => return Err(format!("cannot read the saved login: {error}")),
    };
    // The parser's own message can quote a password.
    let config: Config = serde_json::from_str(&text).map_err(|error| {
        format!("cannot read the saved login in {}: line {} is not valid", path.display(), error.line())
    })?;
    let find =
        |name: &&String| name.trim_start_matches("https://").trim_end_matches('/') == registry || **name == registry;
    let helper = config.cred_helpers.iter().find(|(name, _)| find(name)).map(|(_, helper)| helper);
    if let Some(helper) = helper.or(config.creds_store.as_ref()) {
        return ask(helper, registry).await;
    }
    let Some((_, auth)) = config.auths.iter().find(|(name, _)| find(name)) else { return Ok(None) };
    if let Some(token) = &auth.identitytoken {
        return Ok(Some(with_token(token)));
    }
    if auth.auth.is_empty() {
        return Ok(None);
    }
    let plain = STANDARD.decode(&auth.auth).ok().and_then(|plain| String::from_utf8(plain).ok());
    let plain = plain.as_ref().and_then(|plain| plain.split_once(':'));
    let (user, password) =
        plain.ok_or_else(|| format!("the saved login for {registry} in {} is damaged", path.display()))?;
    Ok(Some(with_password(user, password)))
}

/// Asks the program that keeps the logins.
async fn ask(helper: &str, registry: &str) -> Result<Option<DockerCredentials>, String> {
    let program = format!("docker-credential-{helper}");
    let run = async {
        let mut child = tokio::process::Command::new(&program)
            .arg("get")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(registry.as_bytes()).await?;
        }
        child.wait_with_output().await
    };
    let output = match tokio::time::timeout(HELPER_MAX, run).await {
        Ok(Ok(output)) => output,
        Ok(Err(error)) => return Err(format!("cannot run {program}, which keeps the logins: {error}")),
        Err(_) => return Err(format!("{program}, which keeps the logins, has not answered within {HELPER_MAX:?}")),
    };
    // It fails when it has none for this registry.
    let Ok(answer) = serde_json::from_slice::<HelperResponse>(&output.stdout) else { return Ok(None) };
    Ok(Some(match answer.username.as_str() {
        "<token>" => with_token(&answer.secret),
        user => with_password(user, &answer.secret),
    }))
}
