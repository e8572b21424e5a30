//! IAM policies.

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The statements of a policy. It is displayed as JSON.
#[derive(Default)]
pub struct IamPolicy {
    /// Each condition with the resources of each action.
    rights: Vec<(Value, BTreeMap<String, BTreeSet<String>>)>,
}

impl IamPolicy {
    /// Allows an action on all resources of a region.
    pub fn allow_in(&mut self, region: &str, action: &str) {
        self.allow(action, "*", json!({"StringEquals": {"aws:RequestedRegion": region}}));
    }

    /// Allows to launch machines that have this role.
    pub fn allow_passing(&mut self, region: &str, role: &str) {
        // A role can have a path, such as `service-role/`.
        for path in ["", "*/"] {
            let arn = if role.starts_with("arn:") {
                role.to_owned()
            } else {
                format!("arn:{}:iam::*:role/{path}{role}", partition(region))
            };
            self.allow("iam:PassRole", &arn, json!({"StringLike": {"iam:PassedToService": "ec2.amazonaws.com*"}}));
        }
    }

    /// Whether it allows nothing.
    pub fn is_empty(&self) -> bool {
        self.rights.is_empty()
    }

    /// Allows an action on a resource under a condition.
    pub fn allow(&mut self, action: &str, resource: &str, condition: Value) {
        let at = self.rights.iter().position(|(known, _)| *known == condition).unwrap_or_else(|| {
            self.rights.push((condition, BTreeMap::new()));
            self.rights.len() - 1
        });
        self.rights[at].1.entry(action.to_owned()).or_default().insert(resource.to_owned());
    }
}

impl fmt::Display for IamPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut statements = Vec::new();
        for (condition, rights) in &self.rights {
            let mut by_resources = BTreeMap::<_, Vec<_>>::new();
            rights.iter().for_each(|(action, resources)| by_resources.entry(resources).or_default().push(action));
            for (resources, actions) in by_resources {
                let mut statement = json!({"Effect": "Allow", "Action": actions, "Resource": resources});
                if !condition.is_null() {
                    statement["Condition"] = condition.clone();
                }
                statements.push(statement);
            }
        }
        write!(f, "{:#}", json!({"Version": "2012-10-17", "Statement": statements}))
    }
}

/// The part of an ARN that a region belongs to.
pub fn partition(region: &str) -> &'static str {
    match region {
        _ if region.starts_with("cn-") => "aws-cn",
        _ if region.starts_with("us-gov-") => "aws-us-gov",
        _ => "aws",
    }
}
