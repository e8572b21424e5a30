//! Finds the app that a command is for. It never guesses: a folder's name alone can be that of another project's app.

use super::deploy::app_file::{FolderApp, app_here};
use super::deploy::project;
use clap::Args;
use regrow_app_planner::DeployDetails;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;
use regrow_model::Name;

#[expect(missing_docs, reason = "a comment here would replace the help of the commands that have this flag")]
#[derive(Args)]
pub struct AppChoice {
    /// The app, or a copy such as staging-shop. Default: that of this folder
    #[arg(long, short, value_name = "NAME", global = true)]
    pub app: Option<Name>,
}

impl AppChoice {
    /// The app of `--app`, or else of the working directory.
    pub async fn find(&self, client: &Client) -> Result<DeployDetails, Failure> {
        if let Some(name) = &self.app {
            return named(client, name).await;
        }
        let here =
            app_here().map_err(|failure| Failure::usage(failure).with_hint("`--app NAME` works without the spec"))?;
        let no_app = || Failure::usage("this folder has no app: add `--app NAME`; `regrow app ls` lists them");
        let here = here.ok_or_else(no_app)?;
        let is_guess = here.is_guess;
        match of_folder(client, here).await {
            Err(failure) if is_guess && failure.code == Code::NotFound => Err(no_app()),
            found => found,
        }
    }

    /// The same for a command that also works without an app.
    pub async fn find_if_any(&self, target: &Target) -> Result<Option<DeployDetails>, Failure> {
        let found = async { self.find(&target.client()?).await };
        match found.await {
            Err(failure) if self.app.is_none() => {
                tracing::debug!("the command is for no app: {failure}");
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// The same for a command that has nothing else to work on, so that an error in an app's folder is shown.
    pub async fn find_if_here(&self, target: &Target) -> Result<Option<DeployDetails>, Failure> {
        if self.app.is_none() && matches!(app_here(), Ok(None | Some(FolderApp { is_guess: true, .. }))) {
            return self.find_if_any(target).await;
        }
        self.find(&target.client()?).await.map(Some)
    }
}

/// The path of one of an app's routes.
pub(super) fn route(app: &DeployDetails, verb: &str) -> String {
    format!("/api/apps/{}/{verb}", app.status.name)
}

pub(super) async fn named(client: &Client, name: &Name) -> Result<DeployDetails, Failure> {
    client.get(&format!("/api/deploys/{name}")).await.map_err(|failure| match failure.code {
        Code::NotFound => not_deployed(name),
        _ => failure,
    })
}

async fn of_folder(client: &Client, FolderApp { name, named_after, .. }: FolderApp) -> Result<DeployDetails, Failure> {
    let Some(folder) = named_after else { return named(client, &name).await };
    let here = project::locate(&folder).fingerprint();
    let all: Vec<DeployDetails> = client.get("/api/deploys").await?;
    let is_from_here =
        |app: &&DeployDetails| app.copy.is_none() && app.fingerprint.is_some_and(|known| known.folder == here.folder);
    match Vec::from_iter(all.iter().filter(is_from_here))[..] {
        [] => {}
        [only] => return Ok(only.clone()),
        [first, second, ..] => {
            let [first, second] = [first, second].map(|app| app.status.shown_name());
            return Err(Failure::usage(format!("{first} and {second} both come from this folder: add `--app NAME`")));
        }
    }
    let app = all.into_iter().find(|app| app.status.name == name || *app.status.shown_name() == name);
    let app = app.ok_or_else(|| not_deployed(&name))?;
    let is_same_project =
        app.fingerprint.is_none_or(|known| known.repository.is_some() && known.repository == here.repository);
    if !is_same_project {
        return Err(Failure::usage(format!(
            "the app {name} was deployed from another folder; if you mean it, add `--app {name}`"
        )));
    }
    Ok(app)
}

fn not_deployed(name: &Name) -> Failure {
    Failure::new(
        Code::NotFound,
        format!("there is no app `{name}`: `regrow deploy` creates it, and `regrow app ls` lists them"),
    )
}
