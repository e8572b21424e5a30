//! The instance metadata service, version 2: every request has a session token.

use super::{send, variable};
use std::time::{Duration, Instant};

/// The service is on the machine's own host, so it answers at once or never.
const TIMEOUT: Duration = Duration::from_secs(2);
const TOKEN_LIFE: Duration = Duration::from_secs(6 * 3_600);

/// The metadata of the EC2 instance that this runs on. `AWS_EC2_METADATA_SERVICE_ENDPOINT` replaces its address.
pub struct Metadata {
    url: String,
    token: Option<(String, Instant)>,
}

impl Metadata {
    /// `None`: `AWS_EC2_METADATA_DISABLED` is `true`.
    pub fn new() -> Option<Metadata> {
        let is_off = variable("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let url = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or_else(|| "http://169.254.169.254".to_owned());
        (!is_off).then(|| Metadata { url: url.trim_end_matches('/').to_owned(), token: None })
    }

    /// The item at a path below `/latest/meta-data/`; `None`: there is none.
    ///
    /// Errors: for people. The next call asks for a new token.
    pub async fn get(&mut self, path: &str) -> Result<Option<String>, String> {
        let (token, since) = match self.token.take().filter(|(_, since)| since.elapsed() < TOKEN_LIFE / 2) {
            Some(known) => known,
            None => (self.new_token().await?, Instant::now()),
        };
        let headers = vec![("x-aws-ec2-metadata-token", token.clone())];
        let response = send("GET", &format!("{}/latest/meta-data/{path}", self.url), &headers, "", TIMEOUT).await?;
        if !matches!(response.code, 200 | 404) {
            return Err(format!("the instance metadata service answered {}", response.status));
        }
        self.token = Some((token, since));
        Ok((response.code == 200).then(|| String::from_utf8_lossy(&response.body).into_owned()))
    }

    async fn new_token(&self) -> Result<String, String> {
        let headers = vec![("x-aws-ec2-metadata-token-ttl-seconds", TOKEN_LIFE.as_secs().to_string())];
        let response = send("PUT", &format!("{}/latest/api/token", self.url), &headers, "", TIMEOUT).await?;
        match response.code {
            200 => Ok(String::from_utf8_lossy(&response.body).trim().to_owned()),
            _ => Err(format!("the instance metadata service gave no token: {}", response.status)),
        }
    }
}
