//! A client for the Query APIs of AWS: signed forms in, XML out. [`route53`] has the one API of another style.
//!
//! It reads the variables that AWS's own tools read: those of the [`credentials`] chain, `AWS_ENDPOINT_URL` and
//! `AWS_ENDPOINT_URL_EC2` and their like, and `AWS_CA_BUNDLE`. It never repeats a call: only the caller knows whether that
//! is safe.

mod credentials;
mod error;
mod launch_template;
mod metadata;
mod policy;
mod profile;
mod role;
pub mod route53;
mod xml;

pub use credentials::{Identity, Keys};
pub use error::AwsError;
pub use launch_template::LaunchTemplate;
pub use metadata::Metadata;
pub use policy::{IamPolicy, partition};
pub use quick_xml::escape::escape as escape_xml;
pub use role::Role;
pub use xml::Element;

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use credentials::CredentialChain;
use http::{HeaderName, HeaderValue};
use regrow_ec2_planner::machines::CloudErrorKind;
use regrow_http::tls::Tls;
use regrow_http::{Request, Response, Target};
use std::fmt::Display;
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
    /// Queues.
    Sqs,
    /// Roles.
    Sts,
}

/// Calls the APIs of one region. Clones share their credentials.
#[derive(Clone)]
pub struct Client {
    region: String,
    credentials: Arc<CredentialChain>,
}

impl Service {
    /// Its name in host names and signatures, its version, and the variable that replaces its URL.
    fn facts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Service::Ec2 => ("ec2", "2016-11-15", "AWS_ENDPOINT_URL_EC2"),
            Service::Sqs => ("sqs", "2012-11-05", "AWS_ENDPOINT_URL_SQS"),
            Service::Sts => ("sts", "2011-06-15", "AWS_ENDPOINT_URL_STS"),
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

    /// With other credentials than the usual ones.
    pub fn with_identity(region: &str, identity: Identity) -> Client {
        Client { region: region.to_owned(), credentials: Arc::new(CredentialChain::new(identity)) }
    }

    /// The same credentials for another region.
    pub fn in_region(&self, region: &str) -> Client {
        Client { region: region.to_owned(), credentials: self.credentials.clone() }
    }

    /// Calls `action` once, and returns the root of the answer. `parameters`: as in the API's reference, such as
    /// `Filter.1.Name`.
    pub async fn call(
        &self,
        service: Service,
        action: &str,
        parameters: &[(String, String)],
    ) -> Result<Element, AwsError> {
        let credentials = self.credentials.get(&self.region).await?;
        let result = post(&self.region, Some(credentials), service, action, parameters).await;
        if result.as_ref().is_err_and(|error| error.kind(action) == CloudErrorKind::Credentials) {
            self.credentials.forget().await;
        }
        result
    }
}

/// Without credentials the call is not signed.
async fn post(
    region: &str,
    credentials: Option<Credentials>,
    service: Service,
    action: &str,
    parameters: &[(String, String)],
) -> Result<Element, AwsError> {
    let (name, version, _) = service.facts();
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("Action", action), ("Version", version)])
        .extend_pairs(parameters)
        .finish();
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    let url = given_endpoint(service).unwrap_or_else(|| format!("https://{name}.{region}.{domain}/"));
    let headers = match credentials {
        Some(credentials) => {
            Unsigned { method: "POST", url: &url, content_type: FORM, body: &body }.sign(credentials, region, name)?
        }
        None => vec![("content-type", FORM.to_owned())],
    };
    read(&send("POST", &url, &headers, &body, TIMEOUT).await.map_err(AwsError::Unavailable)?)
}

/// Whether calls go to AWS's public endpoint, and not to one that a variable names.
pub fn has_public_endpoint(service: Service) -> bool {
    given_endpoint(service).is_none()
}

fn given_endpoint(service: Service) -> Option<String> {
    let (_, _, own_url) = service.facts();
    variable(own_url).or_else(|| variable("AWS_ENDPOINT_URL"))
}

type Headers = Vec<(&'static str, String)>;

/// A request before it is signed.
struct Unsigned<'a> {
    method: &'a str,
    url: &'a str,
    content_type: &'static str,
    body: &'a str,
}

impl Unsigned<'_> {
    /// The headers of the signed request. Source: AWS Signature Version 4.
    fn sign(&self, credentials: Credentials, region: &str, service: &str) -> Result<Headers, AwsError> {
        let failure =
            |why: &dyn Display| AwsError::Credentials(format!("cannot sign a request to {}: {why}", self.url));
        let identity = credentials.into();
        let parameters = SigningParams::builder().identity(&identity).region(region).name(service);
        let parameters = parameters.time(SystemTime::now()).settings(SigningSettings::default());
        let parameters = parameters.build().map_err(|error| failure(&error))?.into();
        let host = Target::url(self.url).map_err(|error| failure(&error))?.authority;
        let mut headers = vec![("content-type", self.content_type.to_owned()), ("host", host)];
        let given = headers.iter().map(|(name, value)| (*name, value.as_str()));
        let body = SignableBody::Bytes(self.body.as_bytes());
        let request = SignableRequest::new(self.method, self.url, given, body).map_err(|error| failure(&error))?;
        let signature = sign(request, &parameters).map_err(|error| failure(&error))?;
        let (added, _) = signature.into_parts().0.into_parts();
        headers.extend(added.iter().map(|header| (header.name(), header.value().to_owned())));
        Ok(headers)
    }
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
    let code =
        error.text("Code").ok_or_else(foreign)?.trim_start_matches("Client.").trim_start_matches("Server.").to_owned();
    Err(AwsError::Refused { status: response.code, code, message: message.to_owned() })
}

/// Errors: for people, with the server's name.
async fn send(method: &str, url: &str, headers: &Headers, body: &str, limit: Duration) -> Result<Response, String> {
    let target = &Target::url(url)?;
    let headers = headers.iter().map(|(name, value)| {
        let value = HeaderValue::from_str(value).map_err(|_| format!("the header {name} has a control character"))?;
        Ok((HeaderName::from_bytes(name.as_bytes()).expect("a header's name"), value))
    });
    let headers = headers.collect::<Result<_, String>>()?;
    let tls = variable("AWS_CA_BUNDLE").map(Into::into);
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
    use std::assert_matches;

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
        assert_eq!(answer(400, balancer).unwrap_err().code(), Some("Throttling"));
        for (code, page) in [(200, "<html>Log in</html>"), (200, "<DescribeInstancesResponse>"), (502, "Bad gateway")] {
            assert_matches!(answer(code, page), Err(AwsError::Unavailable(_)), "{page}");
        }
    }
}
