//! The meaning of AWS's errors, for groups of machines and for builds of images alike.
//!
//! Source: "Error codes for the Amazon EC2 API" and "Eventual consistency in the Amazon EC2 API".

use super::Service;
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};
use std::fmt;

const THROTTLED: &[&str] = &[
    "RequestLimitExceeded",
    "RequestResourceCountExceeded",
    "RequestThrottled",
    "ResourceCountExceeded",
    "SnapshotCreationPerVolumeRateExceeded",
    "Throttling",
    "ThrottlingException",
];

/// They are about the caller or its account, and say nothing about the request.
const OF_CALLER: &[&str] = &[
    "AuthFailure",
    "Blocked",
    "ExpiredToken",
    "IncompleteSignature",
    "InvalidClientTokenId",
    "MissingAuthenticationToken",
    "PendingVerification",
    "RequestExpired",
    "SignatureDoesNotMatch",
];

/// Another pool or the other market may have a machine. So it is with every `Insufficient…` and `…LimitExceeded`.
const NO_CAPACITY: &[&str] = &[
    "AuthFailure.ServiceLinkedRoleCreationNotPermitted",
    "IdempotentInstanceTerminated",
    "MaxSpotInstanceCountExceeded",
    "ReservationCapacityExceeded",
    "SpotMaxPriceTooLow",
    "UnfulfillableCapacity",
    "Unsupported",
];

/// An earlier change has not yet reached all of EC2.
const NOT_YET: &[&str] = &[
    "ConcurrentTagAccess",
    "DependencyViolation",
    "IncorrectInstanceState",
    "IncorrectState",
    "InvalidSnapshot.InUse",
    "InvalidTarget",
];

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

impl AwsError {
    /// AWS's code of the error, if it answered.
    pub fn code(&self) -> Option<&str> {
        match self {
            AwsError::Refused { code, .. } => Some(code),
            AwsError::Credentials(_) | AwsError::Unavailable(_) => None,
        }
    }

    /// Whether the object of the call does not exist. For a removal that is a success.
    pub fn is_not_found(&self) -> bool {
        self.code().is_some_and(|code| code.ends_with("NotFound") || code == "InvalidAMIID.Unavailable")
    }

    /// Whether the object exists already, perhaps from an earlier attempt whose answer was lost.
    pub fn is_duplicate(&self) -> bool {
        self.code().is_some_and(|code| code.ends_with(".Duplicate"))
    }

    /// The consequence for a call of this action.
    pub fn kind(&self, action: &str) -> CloudErrorKind {
        let (status, code, message) = match self {
            AwsError::Credentials(_) => return CloudErrorKind::Credentials,
            AwsError::Unavailable(_) => return CloudErrorKind::Transient,
            AwsError::Refused { status, code, message } => (*status, code.as_str(), message.to_lowercase()),
        };
        let is_removal = action.starts_with("Delete") || action.starts_with("Deregister");
        match code {
            _ if THROTTLED.contains(&code) || matches!(status, 408 | 429) => CloudErrorKind::Transient,
            // An earlier call with this token has launched an instance, which a listing will show.
            "IdempotentParameterMismatch" => CloudErrorKind::Transient,
            // An image, a snapshot or an address of another account.
            "AuthFailure"
                if ["not authorized for", "specified resource", "not belong"].iter().any(|it| message.contains(it)) =>
            {
                CloudErrorKind::Invalid
            }
            _ if OF_CALLER.contains(&code) => CloudErrorKind::Credentials,
            "UnauthorizedOperation" | "AccessDenied" | "AccessDeniedException" => CloudErrorKind::Denied,
            _ if NO_CAPACITY.contains(&code) || code.starts_with("Insufficient") || code.ends_with("LimitExceeded") => {
                CloudErrorKind::NoCapacity
            }
            "InvalidParameterValue" if message.contains("iam instance profile") => CloudErrorKind::Lagging,
            // An image takes minutes to make, so all of EC2 knows one that people can name.
            "InvalidAMIID.NotFound" if matches!(action, "RunInstances" | "DescribeImages") => CloudErrorKind::Invalid,
            _ if NOT_YET.contains(&code) || code.ends_with(".NotFound") && !is_removal => CloudErrorKind::Lagging,
            _ if (400..500).contains(&status) => CloudErrorKind::Invalid,
            _ => CloudErrorKind::Internal,
        }
    }

    /// With its consequence, and the permission that is missing.
    pub fn explained(&self, service: Service, action: &str) -> CloudError {
        let kind = self.kind(action);
        let mut why = self.to_string();
        // Where AWS names the permission, it may be another one, such as iam:PassRole.
        if kind == CloudErrorKind::Denied && !why.contains("to perform:") {
            why += &format!(" The credentials need {}:{action}.", service.facts().0);
        }
        CloudError { kind, why }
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

#[cfg(test)]
mod tests {
    use super::*;
    use CloudErrorKind::*;

    #[test]
    fn the_same_code_can_have_different_consequences() {
        for (action, status, code, message, expected) in [
            ("RunInstances", 400, "AuthFailure", "Not authorized for images: [ami-1]", Invalid),
            ("RunInstances", 401, "AuthFailure", "AWS was not able to validate the credentials", Credentials),
            ("RunInstances", 400, "InvalidParameterValue", "Invalid IAM Instance Profile name", Lagging),
            ("RunInstances", 400, "InvalidParameterValue", "Invalid value 'm9' for InstanceType", Invalid),
            ("RunInstances", 400, "InvalidAMIID.NotFound", "", Invalid),
            ("CreateTags", 400, "InvalidAMIID.NotFound", "", Lagging),
            ("RunInstances", 400, "InvalidGroup.NotFound", "", Lagging),
            ("DeleteSecurityGroup", 400, "InvalidGroup.NotFound", "", Invalid),
            ("RunInstances", 503, "RequestLimitExceeded", "", Transient),
            ("RunInstances", 400, "VolumeLimitExceeded", "", NoCapacity),
            ("RunInstances", 500, "InsufficientInstanceCapacity", "", NoCapacity),
            ("RunInstances", 500, "InternalError", "", Internal),
        ] {
            let error = AwsError::Refused { status, code: code.to_owned(), message: message.to_owned() };
            assert_eq!(error.kind(action), expected, "{action} {error}");
        }
    }
}
