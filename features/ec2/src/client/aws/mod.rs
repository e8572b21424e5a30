//! A client for the Query APIs of AWS: signed forms in, XML out.
//!
//! It reads the variables that AWS's own tools read: those of the [`credentials`] chain, `AWS_ENDPOINT_URL` and
//! `AWS_ENDPOINT_URL_EC2` and their like, and `AWS_CA_BUNDLE`. It never repeats a call: only the caller knows whether that
//! is safe.

mod credentials;
mod metadata;
mod profile;
mod xml;

pub use metadata::Metadata;
pub use xml::Element;

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use credentials::CredentialChain;
use http::{HeaderName, HeaderValue};
use regrow_http::tls::Tls;
use regrow_http::{Request, Response, Target};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Time limit of a call. A launch can take several seconds.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Enough for a page of 1,000 instances.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
const FORM: &str = "application/x-www-form-urlencoded; charset=utf-8";

/// An API of AWS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Machines, images and addresses.
    Ec2,
    /// Target groups of load balancers.
    LoadBalancing,
}

/// Calls the APIs of one region. Clones share their credentials.
#[derive(Clone)]
pub struct Client {
    region: String,
    credentials: Arc<CredentialChain>,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AwsError {
    /// No credentials were found. Nothing was sent.
    Credentials(String),
    /// There was no answer, or none of this API. The call may have been carried out.
    Unavailable(String),
    /// AWS answered with an error.
    Refused {
        /// The HTTP status.
        status: u16,
        /// Such as `InvalidInstanceID.NotFound`.
        code: String,
        /// For people.
        message: String,
    },
}

impl Service {
    /// Its name in host names and signatures, its version, and the variable that replaces its URL.
    fn facts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Service::Ec2 => ("ec2", "2016-11-15", "AWS_ENDPOINT_URL_EC2"),
            Service::LoadBalancing => {
                ("elasticloadbalancing", "2015-12-01", "AWS_ENDPOINT_URL_ELASTIC_LOAD_BALANCING_V2")
            }
        }
    }
}

impl Client {
    /// With the usual chain of credentials. `region`: such as `eu-central-1`.
    pub fn new(region: &str) -> Client {
        Client { region: region.to_owned(), credentials: Arc::default() }
    }

    /// With these credentials only.
    pub fn with_keys(region: &str, access_key: &str, secret_key: &str, session_token: Option<&str>) -> Client {
        let keys = Credentials::new(access_key, secret_key, session_token.map(str::to_owned), None, "given");
        Client { region: region.to_owned(), credentials: Arc::new(CredentialChain::fixed(keys)) }
    }

    /// Calls `action` once, and returns the root of the answer. `parameters`: as in the API's reference, such as
    /// `Filter.1.Name`.
    pub async fn call(
        &self,
        service: Service,
        action: &str,
        parameters: &[(String, String)],
    ) -> Result<Element, AwsError> {
        let (name, version, _) = service.facts();
        let credentials = self.credentials.get().await.map_err(AwsError::Credentials)?;
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        let url = self.url(service);
        let headers = signed(credentials, &self.region, name, &url, &body, SystemTime::now())
            .map_err(|why| AwsError::Credentials(format!("cannot sign a request to {url}: {why}")))?;
        let response = send("POST", &url, &headers, &body, TIMEOUT).await.map_err(AwsError::Unavailable)?;
        let result = read(&response);
        if result.as_ref().is_err_and(AwsError::is_about_credentials) {
            self.credentials.forget().await;
        }
        result
    }

    fn url(&self, service: Service) -> String {
        let (name, _, own) = service.facts();
        let domain = if self.region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let given = variable(own).or_else(|| variable("AWS_ENDPOINT_URL"));
        given.unwrap_or_else(|| format!("https://{name}.{}.{domain}/", self.region))
    }
}

impl AwsError {
    /// AWS's code of the error, if it answered.
    pub fn code(&self) -> Option<&str> {
        match self {
            AwsError::Refused { code, .. } => Some(code),
            AwsError::Credentials(_) | AwsError::Unavailable(_) => None,
        }
    }

    /// Whether the account makes too many calls.
    pub fn is_throttled(&self) -> bool {
        matches!(self.code(), Some("RequestLimitExceeded" | "Throttling" | "ThrottlingException"))
    }

    /// Whether the credentials are missing, wrong or expired.
    pub fn is_about_credentials(&self) -> bool {
        const CODES: [&str; 5] =
            ["AuthFailure", "ExpiredToken", "InvalidClientTokenId", "RequestExpired", "SignatureDoesNotMatch"];
        matches!(self, AwsError::Credentials(_)) || self.code().is_some_and(|code| CODES.contains(&code))
    }
}

impl fmt::Display for AwsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AwsError::Credentials(why) | AwsError::Unavailable(why) => f.write_str(why),
            AwsError::Refused { code, message, .. } => write!(f, "{code}: {message}"),
        }
    }
}

impl std::error::Error for AwsError {}

type Headers = Vec<(&'static str, String)>;

/// The headers of a signed form. Source: AWS Signature Version 4.
fn signed(
    credentials: Credentials,
    region: &str,
    service: &str,
    url: &str,
    body: &str,
    now: SystemTime,
) -> Result<Headers, Box<dyn std::error::Error>> {
    let identity = credentials.into();
    let parameters = SigningParams::builder().identity(&identity).region(region).name(service).time(now);
    let parameters = parameters.settings(SigningSettings::default()).build()?.into();
    let mut headers = vec![("content-type", FORM.to_owned()), ("host", Target::url(url)?.authority)];
    let given = headers.iter().map(|(name, value)| (*name, value.as_str()));
    let request = SignableRequest::new("POST", url, given, SignableBody::Bytes(body.as_bytes()))?;
    let (added, _) = sign(request, &parameters)?.into_parts().0.into_parts();
    headers.extend(added.iter().map(|header| (header.name(), header.value().to_owned())));
    Ok(headers)
}

fn read(response: &Response) -> Result<Element, AwsError> {
    let foreign = || AwsError::Unavailable(format!("the answer is not from an API of AWS: {}", response.summary()));
    let root = Element::parse(&String::from_utf8_lossy(&response.body)).ok_or_else(foreign)?;
    if response.is_success() {
        // A proxy's page must not pass for an empty list.
        return if root.name.ends_with("Response") { Ok(root) } else { Err(foreign()) };
    }
    let error = root.find("Errors/Error").or_else(|| root.find("Error")).ok_or_else(foreign)?;
    // The encoded part is long, and differs with each call.
    let message = error.text("Message").unwrap_or_default().split(" Encoded authorization").next().unwrap_or_default();
    let code = error.text("Code").ok_or_else(foreign)?.to_owned();
    Err(AwsError::Refused { status: response.code, code, message: message.to_owned() })
}

/// Errors: for people, with the server's name.
async fn send(method: &str, url: &str, headers: &Headers, body: &str, limit: Duration) -> Result<Response, String> {
    let target = &Target::url(url)?;
    let headers = headers.iter().map(|(name, value)| {
        let value = HeaderValue::from_str(value).map_err(|_| format!("the header {name} has a control character"))?;
        Ok((HeaderName::from_bytes(name.as_bytes()).expect("a header's name"), value))
    });
    let (headers, tls) = (headers.collect::<Result<_, String>>()?, variable("AWS_CA_BUNDLE").map(Into::into));
    let request = Request { target, method, headers, body: body.as_bytes().to_vec(), tls: Tls::with_ca(tls) };
    let response = tokio::time::timeout(limit, regrow_http::send(request, RESPONSE_BYTES_MAX)).await;
    let response = response.unwrap_or_else(|_| Err(format!("no answer within {} s", limit.as_secs()).into()));
    response.map_err(|why| format!("cannot reach {}: {why}", target.authority))
}

/// An empty variable counts as missing.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(code: u16, body: &str) -> Result<Element, AwsError> {
        read(&Response {
            code,
            status: code.to_string(),
            location: None,
            retry_after: None,
            headers: Default::default(),
            body: body.into(),
        })
    }

    /// Both forms of errors are read, and a page from somebody else is no answer.
    #[test]
    fn errors() {
        let ec2 = "<Response><Errors><Error><Code>UnauthorizedOperation</Code>\
                   <Message>No. Encoded authorization failure message: xyz</Message></Error></Errors></Response>";
        assert_eq!(answer(403, ec2).unwrap_err().to_string(), "UnauthorizedOperation: No.");
        let balancer = "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>";
        assert!(answer(400, balancer).unwrap_err().is_throttled());
        for (code, page) in [(200, "<html>Log in</html>"), (200, "<DescribeInstancesResponse>"), (502, "Bad gateway")] {
            assert!(matches!(answer(code, page), Err(AwsError::Unavailable(_))), "{page}");
        }
    }
}
