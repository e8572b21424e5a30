//! The status of a commit at GitHub, GitLab, Gitea and Forgejo.

use http::HeaderValue;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use regrow_http::tls::Tls;
use regrow_http::{Request, Response, Target};
use regrow_model::app::{Commit, GitUrl, Verdict};
use regrow_model::spec::{Forge, ForgeStatus, GitApp};
use regrow_text::Secret;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// GitHub's limit, characters. It also refuses characters of four bytes.
const DESCRIPTION_MAX: usize = 140;
const REDIRECTS_MAX: usize = 3;
/// GitHub asks for this pause after a rate limit that names no time.
const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(60);

/// The statuses of one deploy.
pub(crate) struct Statuses<'a> {
    /// Its settings.
    pub(crate) spec: &'a GitApp,
    /// The folder that their relative paths start from.
    pub(crate) root: &'a str,
    /// Its `status`.
    pub(crate) settings: &'a ForgeStatus,
    /// The value of the token.
    pub(crate) token: Secret,
    /// The name of the status among the others of a commit.
    pub(crate) context: String,
}

/// Why a status was not set.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StatusError {
    #[error("`status` needs a token")]
    NoToken,
    #[error("the token has more than one line")]
    BadToken,
    #[error("`status` needs `api` and `repository`")]
    NoApi,
    #[error("{0}")]
    Url(String),
    #[error("cannot reach {server}: {why}")]
    Unreachable { server: String, why: String },
    #[error("the forge has moved to {0}: correct `git` or `status.api`")]
    Moved(String),
    #[error("{response}")]
    Refused { response: String, retry_after: Option<Duration> },
    #[error(transparent)]
    Secret(#[from] regrow_app::context::UnreadableSecret),
}

impl StatusError {
    /// The pause that the forge asks for.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        if let StatusError::Refused { retry_after, .. } = self { *retry_after } else { None }
    }
}

impl Statuses<'_> {
    /// Shows the verdict of a commit. Doing so twice does no harm.
    pub(crate) async fn set(&self, commit: &Commit) -> Result<(), StatusError> {
        let (mut url, body) = self.request(commit).ok_or(StatusError::NoApi)?;
        let token = self.token.expose().trim();
        let target = Target::url(&url).map_err(StatusError::Url)?;
        let body = body.to_string();
        let mut answer = self.send("POST", &url, &body).await?;
        for _ in 0..REDIRECTS_MAX {
            let Some(moved) = self.after_rename(&url, &answer).await? else { break };
            url = moved;
            answer = self.send("POST", &url, &body).await?;
        }
        // GitLab refuses the state that a status has already. A skipped commit may be gone, after a forced push.
        let is_repeated = answer.code == 400 && String::from_utf8_lossy(&answer.body).contains("Cannot transition");
        let is_gone = commit.verdict == Verdict::Skipped && matches!(answer.code, 404 | 422);
        if answer.is_success() || is_repeated || is_gone {
            return Ok(());
        }
        let why = format!("{} answered {}", target.authority, answer.summary());
        let why = if token.is_empty() { why } else { why.replace(token, "***") };
        Err(StatusError::Refused {
            response: why,
            retry_after: answer.retry_after.or_else(|| rate_limit_pause(&answer)),
        })
    }

    /// The URL of the status, if the answer says that the repository has another name now.
    async fn after_rename(&self, url: &str, answer: &Response) -> Result<Option<String>, StatusError> {
        // GitLab redirects only a GET.
        if let (Forge::Gitlab, 405, Some((project, id))) =
            (self.settings.forge, answer.code, url.rsplit_once("/statuses/"))
        {
            let moved = redirect(project, &self.send("GET", project, "").await?)?;
            return Ok(moved.map(|project| format!("{project}/statuses/{id}")));
        }
        // A page for logging in would answer 200 too.
        Ok(redirect(url, answer)?.filter(|moved| moved.rsplit('/').next() == url.rsplit('/').next()))
    }

    async fn send(&self, method: &str, url: &str, body: &str) -> Result<Response, StatusError> {
        let bearer = format!("Bearer {}", self.token.expose().trim()).parse().map_err(|_| StatusError::BadToken)?;
        let headers = vec![(AUTHORIZATION, bearer), (CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        let tls = Tls::with_ca(self.spec.ca.as_ref().map(|ca| Path::new(&self.root).join(ca)));
        let target = &Target::url(url).map_err(StatusError::Url)?;
        let request = Request { target, method, headers, body: body.as_bytes().to_vec(), tls };
        let answer = tokio::time::timeout(TIMEOUT, regrow_http::send(request, ANSWER_BYTES_MAX)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {TIMEOUT:?}").into()));
        answer.map_err(|why| StatusError::Unreachable { server: target.authority.to_string(), why: why.to_string() })
    }

    fn request(&self, commit: &Commit) -> Option<(String, Value)> {
        let (api, repository) = GitUrl::parse(&self.spec.git).ok()?.at_forge(self.settings)?;
        let id = commit.info.id.as_str();
        let state = state(self.settings.forge, commit.verdict);
        let description: String = commit.summary().chars().filter(|c| c.len_utf8() < 4).take(DESCRIPTION_MAX).collect();
        Some(match self.settings.forge {
            Forge::Github | Forge::Gitea | Forge::Forgejo => (
                format!("{api}/repos/{repository}/statuses/{id}"),
                json!({"state": state, "context": self.context, "description": description}),
            ),
            Forge::Gitlab => {
                let mut status = json!({"state": state, "name": self.context, "description": description});
                // A tag need not be on the branch. GitLab then takes the commit's own pipeline.
                if self.spec.tag.is_none() {
                    status["ref"] = json!(self.spec.branch);
                }
                (format!("{api}/projects/{}/statuses/{id}", repository.replace('/', "%2F")), status)
            }
        })
    }
}

/// Where an answer redirects to. Errors: to another server, which must not get the token.
fn redirect(from: &str, answer: &Response) -> Result<Option<String>, StatusError> {
    let (301 | 302 | 307 | 308, Some(location), Ok(from)) = (answer.code, &answer.location, url::Url::parse(from))
    else {
        return Ok(None);
    };
    match from.join(location) {
        Ok(to) if to.origin() == from.origin() => Ok(Some(to.into())),
        Ok(to) => Err(StatusError::Moved(to.origin().ascii_serialization())),
        Err(_) => Ok(None),
    }
}

/// Source: GitHub, "Best practices for using the REST API".
fn rate_limit_pause(answer: &Response) -> Option<Duration> {
    let number = |name| answer.headers.get(name)?.to_str().ok()?.parse::<u64>().ok();
    let reset = number("x-ratelimit-reset").filter(|_| number("x-ratelimit-remaining") == Some(0));
    let until_reset = reset.map(|at| Duration::from_secs(at.saturating_sub(regrow_node::clock::now().0 / 1_000)));
    until_reset.or(String::from_utf8_lossy(&answer.body).contains("secondary rate limit").then_some(RATE_LIMIT_PAUSE))
}

fn state(forge: Forge, verdict: Verdict) -> &'static str {
    match (verdict, forge) {
        (Verdict::Deploying, Forge::Gitlab) => "running",
        (Verdict::Queued | Verdict::Deploying, _) => "pending",
        (Verdict::Deployed | Verdict::Unchanged, _) => "success",
        (Verdict::Refused | Verdict::RolledBack, Forge::Gitlab) => "failed",
        (Verdict::Refused | Verdict::RolledBack, _) => "failure",
        (Verdict::Skipped, Forge::Gitlab) => "canceled",
        (Verdict::Skipped, Forge::Gitea | Forge::Forgejo) => "warning",
        (Verdict::Skipped, Forge::Github) => "error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_used_up_rate_limit_makes_a_pause() {
        let pause = |remaining: u64, body: &str| {
            let mut headers = http::HeaderMap::new();
            headers.insert("x-ratelimit-remaining", remaining.into());
            headers.insert("x-ratelimit-reset", (regrow_node::clock::now().0 / 1_000 + 659).into());
            let status = String::new();
            let body = body.into();
            let answer = Response { code: 403, status, location: None, retry_after: None, headers, body };
            rate_limit_pause(&answer).map(|pause| pause.as_secs() / 60)
        };
        assert_eq!(pause(0, "API rate limit exceeded"), Some(10));
        assert_eq!(pause(9, "You have exceeded a secondary rate limit"), Some(1));
        assert_eq!(pause(9, "Resource not accessible"), None);
    }
}
