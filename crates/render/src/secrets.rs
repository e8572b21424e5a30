//! Secrets in templates. A source sees only a placeholder, so no value can get into an error, a plan or a kept set.
//!
//! That is right only if the source copies the placeholder unchanged. To check it, the source is rendered again with other
//! placeholders, and the results must differ in nothing else.

use super::context::Context;
use super::error::RenderError;
use regrow_model::action::File;
use regrow_model::desired;
use regrow_model::secret::{Placeholder, SecretVersion};
use std::sync::Arc;

/// Mode of a file with a secret whose template names none.
const MODE: u32 = 0o600;

/// By the names that the sources know them by.
pub(super) fn placeholders(template: &desired::Template) -> impl Iterator<Item = (&String, Placeholder)> {
    template.spec.secrets.iter().map(|(name, it)| {
        (name, Placeholder { secret: SecretVersion::pinned(&it.secret, &template.secrets), encoding: it.encode })
    })
}

/// Checks rendered files, and notes the placeholders in each.
pub(super) fn mark(
    mut files: Vec<File>,
    context: &Context,
    template: &desired::Template,
) -> Result<Vec<File>, RenderError> {
    if template.spec.secrets.is_empty() {
        return Ok(files);
    }
    let other = |placeholder: &Placeholder| format!("[{}-]", placeholder.to_string().to_uppercase());
    let vars = placeholders(template).map(|(name, placeholder)| (name.clone(), other(&placeholder).into()));
    let again = super::files::files(&Arc::new(context.again().with_vars(vars)), template)?;
    for (file, again) in files.iter_mut().zip(again) {
        file.secrets =
            placeholders(template).map(|(_, it)| it).filter(|it| file.content.contains(&it.to_string())).collect();
        let expected =
            file.secrets.iter().fold(file.content.to_string(), |text, it| text.replace(&it.to_string(), &other(it)));
        if expected != *again.content {
            let what = format!(
                "{}: a filter or function changes a secret, or a key of the store imitates one; write the secret as it is, \
                 and escape it with `encode: json`, `url` or `base64`",
                file.destination
            );
            return Err(RenderError::Record { what });
        }
        if file.keeps_mode && !file.secrets.is_empty() {
            (file.mode, file.keeps_mode) = (MODE, false);
        }
    }
    Ok(files)
}
