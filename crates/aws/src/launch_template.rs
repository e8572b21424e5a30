//! References to launch templates.

/// `ec2.launch_template` of a spec.
#[derive(Clone, Copy)]
pub struct LaunchTemplate<'a> {
    /// An id begins with `lt-`.
    pub name_or_id: &'a str,
    /// `None`: the template's default version.
    pub version: Option<&'a str>,
}

impl<'a> LaunchTemplate<'a> {
    /// Reads `NAME`, `lt-…` or either with `:VERSION`.
    pub fn of(text: &'a str) -> LaunchTemplate<'a> {
        match text.split_once(':') {
            Some((name_or_id, version)) => LaunchTemplate { name_or_id, version: Some(version) },
            None => LaunchTemplate { name_or_id: text, version: None },
        }
    }

    /// The parameters for DescribeLaunchTemplateVersions.
    pub fn query(self) -> Vec<(String, String)> {
        vec![
            (self.key().to_owned(), self.name_or_id.to_owned()),
            ("LaunchTemplateVersion.1".to_owned(), self.version.unwrap_or("$Default").to_owned()),
        ]
    }

    /// The parameter that takes `name_or_id`.
    pub fn key(self) -> &'static str {
        if self.name_or_id.starts_with("lt-") { "LaunchTemplateId" } else { "LaunchTemplateName" }
    }
}
