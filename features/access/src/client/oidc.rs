//! An OpenID Connect provider: the authorization code with PKCE (RFC 7636), and the device code (RFC 8628).
//!
//! Nothing is kept between two requests, so any node can finish a login, and the provider can change its keys at any time.

use super::id_token::{self, Expected};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use regrow_control::access::Person;
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use regrow_model::spec::{Oidc, is_loopback_url};
use regrow_text::Secret;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;

const ANSWER_MAX: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Begins a device code that carries its verifier: `pkce:VERIFIER:CODE`.
const WITH_VERIFIER: &str = "pkce:";

/// How somebody logs in at a provider.
#[derive(Clone, Copy)]
pub(crate) enum Flow {
    Browser,
    Device,
}

/// A provider, as it describes itself now.
pub(crate) struct Provider {
    settings: Oidc,
    ca: Option<PathBuf>,
    secret: Option<Secret>,
    metadata: Value,
}

impl Provider {
    /// Reads the provider's description. `root`: the spec's folder; `secret`: that of `settings.client_secret`.
    pub(crate) async fn discover(settings: &Oidc, root: &str, secret: Option<Secret>) -> Result<Provider, String> {
        let ca = settings.ca.as_ref().map(|ca| Path::new(root).join(ca));
        let mut provider = Provider { settings: settings.clone(), ca, secret, metadata: Value::Null };
        let issuer = settings.issuer.trim_end_matches('/');
        provider.metadata =
            accepted(provider.send(&format!("{issuer}/.well-known/openid-configuration"), None, None).await?)?;
        match provider.url("issuer")? {
            named if named.trim_end_matches('/') == issuer => Ok(provider),
            named if named.contains("{tenantid}") => {
                Err("access.oidc.issuer must name your own tenant: https://login.microsoftonline.com/TENANT_ID/v2.0"
                    .to_owned())
            }
            named => Err(format!("the provider calls itself {named}: write that as access.oidc.issuer")),
        }
    }

    /// Where a browser logs in. `verifier`: a secret that only this browser has.
    pub(crate) fn authorization_url(&self, redirect: &str, state: &str, verifier: &Secret) -> Result<String, String> {
        let (url, challenge) = (self.url("authorization_endpoint")?, challenge(verifier));
        let query = encoded(&[
            ("response_type", "code"),
            ("client_id", &self.settings.client_id),
            ("redirect_uri", redirect),
            ("scope", &self.scope()),
            ("state", state),
            ("nonce", &challenge),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        Ok(format!("{url}{}{query}", if url.contains('?') { '&' } else { '?' }))
    }

    /// The person whose browser has come back with this code.
    pub(crate) async fn by_code(&self, code: &Secret, redirect: &str, verifier: &Secret) -> Result<Person, String> {
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code.expose()),
            ("redirect_uri", redirect),
            ("code_verifier", verifier.expose()),
        ];
        self.person(self.post("token_endpoint", &form).await?, Some(&challenge(verifier))).await
    }

    /// Begins a login on another device. Returns the provider's answer (RFC 8628 3.2).
    pub(crate) async fn device_code(&self) -> Result<Value, String> {
        const ENDPOINT: &str = "device_authorization_endpoint";
        let scope = self.scope();
        let mut answer = self.post(ENDPOINT, &[("scope", &scope)]).await?;
        // The standard has no PKCE here, but Keycloak can be set to demand it.
        if answer["error_description"].as_str().is_some_and(|why| why.contains("code_challenge")) {
            let verifier = Secret::new(URL_SAFE_NO_PAD.encode(regrow_sys::random::random_bytes::<32>()));
            let form =
                [("scope", &*scope), ("code_challenge", &challenge(&verifier)), ("code_challenge_method", "S256")];
            answer = self.post(ENDPOINT, &form).await?;
            if let Some(Value::String(code)) = answer.get_mut("device_code") {
                *code = format!("{WITH_VERIFIER}{}:{code}", verifier.expose());
            }
        }
        // Google's name for it is from a draft.
        if let Some(url) = answer.get("verification_url").cloned() {
            answer["verification_uri"] = url;
        }
        accepted(answer)
    }

    /// The person who has confirmed a device code; `None`: nobody has yet.
    pub(crate) async fn by_device_code(&self, code: &Secret) -> Result<Option<Person>, String> {
        let mut form = vec![("grant_type", "urn:ietf:params:oauth:grant-type:device_code")];
        match code.expose().strip_prefix(WITH_VERIFIER).and_then(|rest| rest.split_once(':')) {
            Some((verifier, code)) => form.extend([("device_code", code), ("code_verifier", verifier)]),
            None => form.push(("device_code", code.expose())),
        }
        let tokens = self.post("token_endpoint", &form).await?;
        match tokens["error"].as_str() {
            Some("authorization_pending" | "slow_down") => Ok(None),
            _ => self.person(tokens, None).await.map(Some),
        }
    }

    async fn person(&self, tokens: Value, nonce: Option<&str>) -> Result<Person, String> {
        let tokens = accepted(tokens)?;
        let keys = accepted(self.send(self.url("jwks_uri")?, None, None).await?)?;
        let now = jiff::Timestamp::now().as_second();
        let expected = Expected { issuer: self.url("issuer")?, client: &self.settings.client_id, nonce, now };
        let claims = id_token::verify(tokens["id_token"].as_str().unwrap_or_default(), &keys, &expected);
        let claims = claims.map_err(|why| format!("the provider's ID token is refused: {why}"))?;
        let claim = &self.settings.groups_claim;
        if claims["_claim_names"].get(claim).is_some() {
            return Err(
                "the provider has left out the groups, as Entra ID does above 200: let it send only those that are \
                        assigned to the application, or use app roles with `groups_claim: roles`"
                    .to_owned(),
            );
        }
        let mut more = Value::Null;
        // Some providers say only in the user information whether an address is verified.
        let is_complete = groups(&claims, claim).is_some() && (claim != "email" || !claims["email_verified"].is_null());
        if let (false, Ok(url), Some(token)) =
            (is_complete, self.url("userinfo_endpoint"), tokens["access_token"].as_str())
        {
            more = accepted(self.send(url, Some(format!("Bearer {token}")), None).await?)?;
            if let Some(signed) = more.as_str() {
                more = id_token::signed_claims(signed, &keys)
                    .map_err(|why| format!("the provider's user information is refused: {why}"))?;
            }
            if more["sub"] != claims["sub"] {
                return Err("the provider's user information is about somebody else".to_owned());
            }
        }
        let name = ["preferred_username", "email", "sub"]
            .into_iter()
            .find_map(|key| claims[key].as_str().or(more[key].as_str()));
        let groups = trusted_groups(&[&claims, &more], claim)?;
        let subject = claims["sub"].as_str().map(str::to_owned);
        Ok(Person { subject, ..Person::of_claims(name.unwrap_or_default(), &groups) }
            .with_roles(&self.settings.groups)
            .with_apps(&self.settings.apps))
    }

    fn scope(&self) -> String {
        let others = self.settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        ["openid"].into_iter().chain(others).collect::<Vec<_>>().join(" ")
    }

    fn url(&self, key: &str) -> Result<&str, String> {
        let url = self.metadata[key].as_str().ok_or_else(|| format!("the provider has no {key}"))?;
        let is_local = url.starts_with("http://") && is_loopback_url(url) && is_loopback_url(&self.settings.issuer);
        if is_local || url.starts_with("https://") {
            Ok(url)
        } else {
            Err(format!("the provider's {key} is not https: {url}"))
        }
    }

    /// Sends a form as the client (RFC 6749 2.3.1).
    async fn post(&self, endpoint: &str, form: &[(&str, &str)]) -> Result<Value, String> {
        let mut form = [form, &[("client_id", &self.settings.client_id)]].concat();
        let methods = self.metadata["token_endpoint_auth_methods_supported"].as_array();
        let mut authorization = None;
        match &self.secret {
            Some(secret) if methods.is_none_or(|methods| methods.contains(&"client_secret_basic".into())) => {
                let pair = encoded(&[(&self.settings.client_id, secret.expose())]).replace('=', ":");
                authorization = Some(format!("Basic {}", STANDARD.encode(pair)));
            }
            Some(secret) => form.push(("client_secret", secret.expose())),
            None => {}
        }
        self.send(self.url(endpoint)?, authorization, Some(encoded(&form))).await
    }

    async fn send(&self, url: &str, authorization: Option<String>, form: Option<String>) -> Result<Value, String> {
        let mut headers = vec![(ACCEPT, HeaderValue::from_static("application/json"))];
        headers.extend(
            form.as_ref().map(|_| (CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"))),
        );
        headers.extend(authorization.and_then(|value| Some((AUTHORIZATION, value.parse().ok()?))));
        let (method, body) = form.as_ref().map_or(("GET", &[][..]), |form| ("POST", form.as_bytes()));
        let request = Request {
            target: &Target::url(url)?,
            method,
            headers,
            body: body.to_vec(),
            tls: Tls::with_ca(self.ca.clone()),
        };
        let answer = tokio::time::timeout(ANSWER_MAX, regrow_http::send(request, ANSWER_BYTES_MAX)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {ANSWER_MAX:?}").into()));
        let answer = answer.map_err(|why| format!("cannot reach {url}: {why}"))?;
        let is_signed =
            answer.headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"application/jwt"));
        let json: Option<Value> = match is_signed {
            true => Some(String::from_utf8_lossy(&answer.body).trim().into()),
            false => serde_json::from_slice(&answer.body).ok(),
        };
        json.filter(|json| answer.is_success() || json["error"].is_string())
            .ok_or_else(|| format!("{url} answered {} without the expected JSON", answer.status))
    }
}

fn accepted(answer: Value) -> Result<Value, String> {
    let Some(error) = answer["error"].as_str() else { return Ok(answer) };
    Err(format!("the provider refused: {error} {}", answer["error_description"].as_str().unwrap_or_default()))
}

/// The values of `claim` in the first source that has it. An address that somebody has only typed in gives no role.
fn trusted_groups(sources: &[&Value], claim: &str) -> Result<Vec<String>, String> {
    // Amazon Cognito says so with a string, and Entra ID with a claim of its own.
    let is_unverified = |source: &&Value| {
        ["email_verified", "xms_edov"].iter().any(|key| source[key] == false || source[key] == "false")
    };
    if claim == "email" && sources.iter().any(is_unverified) {
        return Err("the provider has not verified your email address".to_owned());
    }
    let absent =
        || format!("the provider has sent no claim `{claim}`: check `scopes` and `groups_claim` of access.oidc");
    sources.iter().find_map(|source| groups(source, claim)).ok_or_else(absent)
}

/// Names of claims can have dots, and some providers send a single group without a list.
fn groups(claims: &Value, claim: &str) -> Option<Vec<String>> {
    let found = claims.get(claim).or_else(|| claim.split('.').try_fold(claims, |value, key| value.get(key)))?;
    let all = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
    Some(all.iter().filter_map(|group| group.as_str().map(str::to_owned)).collect())
}

fn challenge(verifier: &Secret) -> String {
    URL_SAFE_NO_PAD.encode(ring::digest::digest(&ring::digest::SHA256, verifier.expose().as_bytes()))
}

fn encoded(pairs: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

#[cfg(test)]
mod tests {
    use super::trusted_groups;
    use serde_json::json;

    #[test]
    fn an_unverified_address_gives_no_role() {
        for (verified, is_trusted) in [(json!(true), true), (json!(false), false), (json!("false"), false)] {
            let user = json!({"email": "ops@example.com", "email_verified": verified, "groups": ["ops"]});
            assert_eq!(trusted_groups(&[&json!({}), &user], "email").is_ok(), is_trusted, "{user}");
            assert_eq!(trusted_groups(&[&user], "groups"), Ok(vec!["ops".to_owned()]));
        }
    }
}
