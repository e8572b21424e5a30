//! The calls of EC2 and its load balancers that groups of machines and address pools need. Each function makes the calls that
//! it names once; `ec2_planner::machines` decides when to repeat them.
//!
//! Source: the API references of EC2, version 2016-11-15, and of Elastic Load Balancing, version 2015-12-01.

mod addresses;
mod instances;
mod launch_template;
mod notice;
mod prices;
pub(crate) mod prometheus;
mod queue;
pub(crate) mod single;
mod status;
mod targets;

pub use notice::notice;

use regrow_aws::{Client, Element, Service};
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};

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
        self.0.call(service, action, &parameters.0).await.map_err(|error| error.explained(service, action))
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
            let error = regrow_aws::AwsError::Refused { status, code: code.to_owned(), message: String::new() };
            assert_eq!(error.explained(Service::Ec2, "RunInstances").kind, kind, "{code}");
        }
    }
}
