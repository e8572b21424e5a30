//! The calls of EC2 and its load balancers that groups of machines and address pools need. Each function makes the calls that
//! it names once; `control::features::machines` decides when to repeat them.
//!
//! Source: the API references of EC2, version 2016-11-15, and of Elastic Load Balancing, version 2015-12-01.

mod addresses;
pub mod aws;
mod instances;
mod notice;
mod prices;
pub(crate) mod prometheus;
mod targets;

pub use notice::notice;

use aws::{AwsError, Client, Element, Service};
use regrow_control::features::machines::{CloudError, CloudErrorKind};

/// Codes which say that another pool or the other market may have a machine.
const NO_CAPACITY: [&str; 12] = [
    "AuthFailure.ServiceLinkedRoleCreationNotPermitted",
    "IdempotentInstanceTerminated",
    "InstanceLimitExceeded",
    "InsufficientCapacity",
    "InsufficientFreeAddressesInSubnet",
    "InsufficientHostCapacity",
    "InsufficientInstanceCapacity",
    "MaxSpotInstanceCountExceeded",
    "SpotMaxPriceTooLow",
    "UnfulfillableCapacity",
    "Unsupported",
    "VcpuLimitExceeded",
];

/// EC2 in one region.
#[derive(Clone)]
pub struct Ec2(Client);

/// The parameters of a call.
#[derive(Default)]
struct Parameters(Vec<(String, String)>);

impl Ec2 {
    /// With the usual chain of credentials.
    pub fn new(region: &str) -> Ec2 {
        Ec2(Client::new(region))
    }

    async fn call(&self, service: Service, action: &str, parameters: Parameters) -> Result<Element, CloudError> {
        self.0.call(service, action, &parameters.0).await.map_err(|error| classify(service, action, &error))
    }
}

impl Parameters {
    fn with(mut self, name: impl Into<String>, value: impl ToString) -> Parameters {
        self.0.push((name.into(), value.to_string()));
        self
    }

    fn with_some(self, name: &str, value: Option<impl ToString>) -> Parameters {
        value.into_iter().fold(self, |all, value| all.with(name, value))
    }

    /// `#` in the name stands for the number of the item, from 1.
    fn with_list(self, name: &str, values: impl IntoIterator<Item: ToString>) -> Parameters {
        (1..).zip(values).fold(self, |all, (number, value)| all.with(name.replace('#', &format!("{number}")), value))
    }

    fn with_filter(self, number: u32, name: &str, values: impl IntoIterator<Item: ToString>) -> Parameters {
        self.with(format!("Filter.{number}.Name"), name).with_list(&format!("Filter.{number}.Value.#"), values)
    }
}

fn classify(service: Service, action: &str, error: &AwsError) -> CloudError {
    let (kind, mut why) = (kind(error), error.to_string());
    // Where AWS names the permission, it may be another one, such as iam:PassRole.
    if kind == CloudErrorKind::Denied && !why.contains("to perform:") {
        let prefix = if service == Service::Ec2 { "ec2" } else { "elasticloadbalancing" };
        why += &format!(" The agent's credentials need {prefix}:{action}.");
    }
    CloudError { kind, why }
}

fn kind(error: &AwsError) -> CloudErrorKind {
    if error.is_about_credentials() {
        return CloudErrorKind::Credentials;
    }
    let AwsError::Refused { status, code, message } = error else { return CloudErrorKind::Transient };
    match code.as_str() {
        _ if error.is_throttled() => CloudErrorKind::Transient,
        // An earlier call with this token has launched an instance, which a listing will show.
        "IdempotentParameterMismatch" => CloudErrorKind::Transient,
        // A profile that was just created takes a while to reach EC2.
        "InvalidParameterValue" if message.contains("IAM Instance Profile") => CloudErrorKind::Transient,
        "UnauthorizedOperation" | "AccessDenied" => CloudErrorKind::Denied,
        code if NO_CAPACITY.contains(&code) => CloudErrorKind::NoCapacity,
        _ if (400..500).contains(status) => CloudErrorKind::Invalid,
        _ => CloudErrorKind::Internal,
    }
}

/// An answer that lacks what it must have.
fn incomplete(what: &str) -> CloudError {
    CloudError { kind: CloudErrorKind::Transient, why: format!("EC2's answer has no {what}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// EC2 reports a lack of capacity as a server error.
    #[test]
    fn kinds_of_errors() {
        use CloudErrorKind::*;
        for (status, code, kind) in [
            (500, "InsufficientInstanceCapacity", NoCapacity),
            (500, "InternalError", Internal),
            (503, "RequestLimitExceeded", Transient),
            (400, "Throttling", Transient),
            (400, "IdempotentParameterMismatch", Transient),
            (400, "InvalidAMIID.NotFound", Invalid),
            (400, "RequestExpired", Credentials),
            (403, "UnauthorizedOperation", Denied),
            (400, "AuthFailure.ServiceLinkedRoleCreationNotPermitted", NoCapacity),
        ] {
            let error = AwsError::Refused { status, code: code.to_owned(), message: String::new() };
            assert_eq!(classify(Service::Ec2, "RunInstances", &error).kind, kind, "{code}");
        }
    }
}
