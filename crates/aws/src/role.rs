//! The temporary credentials of a role. Source: the API reference of STS.

use super::{AwsError, Service, post};
use aws_credential_types::Credentials;
use regrow_ec2_planner::machines::CloudErrorKind;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A role of IAM.
#[derive(Clone, Serialize, Deserialize)]
pub struct Role {
    /// Such as `arn:aws:iam::123456789012:role/deploy`.
    pub arn: String,
    /// The caller's name in the account's logs. Default `regrow`.
    pub session: Option<String>,
    /// For a role that asks for one.
    pub external_id: Option<String>,
}

impl Role {
    pub(super) async fn assume(&self, region: &str, caller: Credentials) -> Result<Credentials, AwsError> {
        self.ask(region, Some(caller), "AssumeRole", self.external_id.as_deref().map(|id| ("ExternalId", id))).await
    }

    /// The file is read each time, because its token is replaced before it expires.
    pub(super) async fn assume_by_token(&self, region: &str, file: &Path) -> Result<Credentials, AwsError> {
        let token = regrow_text::read(file).map_err(|error| AwsError::Credentials(error.to_string()))?;
        self.ask(region, None, "AssumeRoleWithWebIdentity", Some(("WebIdentityToken", token.trim()))).await
    }

    async fn ask(
        &self,
        region: &str,
        caller: Option<Credentials>,
        action: &str,
        proof: Option<(&str, &str)>,
    ) -> Result<Credentials, AwsError> {
        let names = [("RoleArn", &*self.arn), ("RoleSessionName", self.session.as_deref().unwrap_or("regrow"))];
        let parameters =
            Vec::from_iter(names.into_iter().chain(proof).map(|(name, value)| (name.to_owned(), value.to_owned())));
        let answer = post(region, caller, Service::Sts, action, &parameters).await.map_err(|error| {
            let why = format!("cannot assume the role {}: {error}", self.arn);
            // STS quotes a value that it finds malformed.
            let why = proof.iter().filter(|(_, it)| !it.is_empty()).fold(why, |why, (_, it)| why.replace(it, "***"));
            let may_pass = matches!(error.kind(action), CloudErrorKind::Transient | CloudErrorKind::Internal)
                || error.code() == Some("IDPCommunicationError");
            if may_pass { AwsError::Unavailable(why) } else { AwsError::Credentials(why) }
        })?;
        let field = |name| {
            let text = answer.text(&format!("{action}Result/Credentials/{name}")).map(str::to_owned);
            text.ok_or_else(|| AwsError::Unavailable(format!("the answer of STS has no {name}")))
        };
        let expiry = field("Expiration")?.parse::<jiff::Timestamp>().ok().and_then(|time| time.try_into().ok());
        Ok(Credentials::new(
            field("AccessKeyId")?,
            field("SecretAccessKey")?,
            Some(field("SessionToken")?),
            expiry,
            "role",
        ))
    }
}
