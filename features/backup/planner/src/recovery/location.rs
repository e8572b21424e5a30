//! The place and the credentials that `cluster restore` reads the backups with. They may not be those of the lost cluster.

use super::summary::{ACCESS_KEY_ID, ClusterSummary, ENDPOINT};
use regrow_model::Name;
use regrow_model::spec::{BackupTarget, Secret, TextOrSecret};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The variables that are stored as secrets, each with the name of its secret.
const SECRET_VARIABLES: [(&str, &str); 2] =
    [("AWS_SECRET_ACCESS_KEY", "backups-secret-access-key"), ("AWS_SESSION_TOKEN", "backups-session-token")];

/// The place of the backups as the user of `cluster restore` has named it. It has secrets, so it has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub struct BackupLocation {
    /// As `backups.to`.
    pub target: String,
    /// As `backups.environment`.
    pub environment: BTreeMap<String, String>,
}

impl BackupLocation {
    /// Whether the cluster has written its backups here. Otherwise this is a copy.
    pub fn is_target_of(&self, cluster: &ClusterSummary) -> bool {
        cluster.target.trim_end_matches('/') == self.target && !self.differs(ENDPOINT, cluster.endpoint.as_ref())
    }

    /// Whether the cluster's own `backups.environment` is for another server or another login, and has to be replaced.
    pub fn has_other_credentials(&self, cluster: &ClusterSummary) -> bool {
        let is_s3 = matches!(BackupTarget::parse(&self.target), Some(BackupTarget::S3(_)));
        let has_other_login = self.differs(ACCESS_KEY_ID, cluster.access_key_id.as_ref());
        is_s3 && (has_other_login || !self.is_target_of(cluster))
    }

    /// The secrets that the restored cluster needs for the settings from [`super::changes`], by name.
    pub fn new_secrets(&self, cluster: &ClusterSummary) -> Vec<(&'static str, &str)> {
        let given = SECRET_VARIABLES.iter().filter(|_| self.has_other_credentials(cluster));
        given.filter_map(|(variable, secret)| Some((*secret, self.environment.get(*variable)?.as_str()))).collect()
    }

    /// The value of a secret is not known before the store is restored, so it counts as the same.
    fn differs(&self, variable: &str, old: Option<&TextOrSecret>) -> bool {
        let new = self.environment.get(variable).map(|text| text.trim_end_matches('/'));
        match old {
            Some(TextOrSecret::Text(old)) => new != Some(old.trim_end_matches('/')),
            Some(TextOrSecret::Secret(_)) => false,
            None => new.is_some(),
        }
    }

    /// The secrets get names of their own, because an app may use those of the old settings too.
    pub(super) fn as_settings(&self) -> BTreeMap<String, TextOrSecret> {
        let mut settings = BTreeMap::new();
        for (variable, text) in &self.environment {
            let value = match SECRET_VARIABLES.iter().find(|(secret_variable, _)| secret_variable == variable) {
                Some((_, name)) => {
                    TextOrSecret::Secret(Secret { secret: Name::new(name).ok(), file: None, env: None, key: None })
                }
                None => TextOrSecret::Text(text.clone()),
            };
            settings.insert(variable.clone(), value);
        }
        settings
    }
}
