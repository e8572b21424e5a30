//! Reads the name in `regrow logs` as one of an app.

use super::Logs;
use regrow_app_planner::DeployDetails;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::{Kind, Name};

impl Logs {
    /// A name outside the app gets a note, because the user has probably not meant it.
    pub fn limit_to(&mut self, app: &DeployDetails) -> Result<(), Failure> {
        if self.status || self.into.is_some() {
            return Ok(());
        }
        let app_name = app.status.shown_name();
        if let Some(word) = &self.name {
            if let Some(full) = full_name(app, word) {
                self.name = Some(full);
                return Ok(());
            }
            if Name::new(word).is_ok() || word.starts_with("route/") {
                if word != app_name.as_str() {
                    say(format!("Note: {word} is not of the app {app_name}."));
                }
                return Ok(());
            }
        }
        if app.log_owners.is_empty() {
            return Err(Failure::new(Code::NotFound, format!("nothing of the app {app_name} has run yet")));
        }
        self.query.splice(..0, self.name.take());
        self.owners = app.log_owners.iter().cloned().collect();
        Ok(())
    }
}

fn full_name(app: &DeployDetails, word: &str) -> Option<String> {
    if let Some(route) = word.strip_prefix("route/") {
        return Some(format!("route/{}", app.find(Kind::Route, route)?));
    }
    let owner = app.prefix().find(app.log_owners.iter(), word).map(ToString::to_string);
    owner.or_else(|| Some(app.find_instance(&word.parse().ok()?)?.to_string()))
}
