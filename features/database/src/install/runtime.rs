//! Gets the tree with the programs of a database: from another database that has the same, or by an installation.

use super::recipe::Recipe;
use futures_util::{StreamExt, stream};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app::context::{Context, PrepareError};
use regrow_app::tasks::server_build::programs::{self, Installation};
use regrow_control::reconcile::Command;
use regrow_database_planner::Request;
use regrow_model::app::App;
use regrow_model::database::InstallationStep;
use regrow_model::{Digest, Name, View};
use regrow_programs::{DownloadError, Downloads, PinnedFile};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PARALLEL_DOWNLOADS: usize = 4;
/// The least time between two reports of the progress. Each is a write to the store.
const REPORT_GAP: Duration = Duration::from_secs(2);

/// `database`: the name of its record.
pub(super) async fn provide(
    context: &Context,
    app: App<'_>,
    database: &Name,
    recipe: &Recipe,
) -> Result<Digest, PrepareError> {
    let is_update = app.current().settings.databases.values().any(|running| running.name == *database);
    if recipe.is_pinned() || !is_update {
        let id = recipe.id();
        let own = app.name.clone();
        for (owner, tree) in context.agent.report(move |state| trees_of(&state.view, id, &own)).await? {
            match programs::share(context, app.name, &owner, tree).await {
                Ok(tree) => return Ok(tree),
                Err(error) => tracing::debug!("database {database}: cannot use the programs of {owner}: {error}"),
            }
        }
    }
    let installed = install(context, app.name, database, recipe).await;
    report(&context.agent, database, None).await?;
    installed
}

/// The trees from one recipe in the releases of all apps, each once. Those of the app `own` come first, so that nothing restarts.
fn trees_of(view: &View, recipe: Digest, own: &Name) -> Vec<(Name, Digest)> {
    let mut apps = Vec::from_iter(App::all(view));
    apps.sort_by_key(|app| app.name != own);
    let mut trees = Vec::new();
    for app in apps {
        let releases = std::iter::once(app.current()).chain(app.releases().map(|(_, release)| release));
        let databases = releases.flat_map(|release| release.settings.databases.values());
        for tree in databases.filter(|database| database.recipe == Some(recipe)).filter_map(|it| it.runtime) {
            if trees.iter().all(|(_, known)| *known != tree) {
                trees.push((app.name.clone(), tree));
            }
        }
    }
    trees
}

async fn install(context: &Context, app: &Name, database: &Name, recipe: &Recipe) -> Result<Digest, PrepareError> {
    let agent = &context.agent;
    let downloads = Downloads::of(agent).await?;
    let files = fetch(agent, &downloads, database, recipe.files()).await?;
    let installation = Installation {
        title: recipe.title.clone(),
        installer: downloads.installer().await?,
        files,
        commands: recipe.commands(&downloads.channel()),
        mirror: downloads.mirror().map(str::to_owned),
    };
    report(agent, database, Some(InstallationStep::Unpacking)).await?;
    Ok(programs::install(context, app, &installation).await?)
}

async fn fetch(
    agent: &Agent,
    downloads: &Downloads,
    database: &Name,
    wanted: BTreeMap<String, PinnedFile>,
) -> Result<BTreeMap<String, PathBuf>, PrepareError> {
    let total_bytes = wanted.values().map(|file| file.bytes).sum();
    let mut done_bytes = 0;
    report(agent, database, Some(InstallationStep::Fetching { done_bytes, total_bytes })).await?;
    let mut reported_at = Instant::now();

    let requests = Vec::from_iter(wanted.into_values().map(|file| get(downloads, file)));
    let mut finished = stream::iter(requests).buffer_unordered(PARALLEL_DOWNLOADS);
    let mut paths = BTreeMap::new();
    while let Some(download) = finished.next().await {
        let (file, path) = download?;
        paths.insert(file.name().to_owned(), path);
        done_bytes += file.bytes;
        if reported_at.elapsed() >= REPORT_GAP {
            report(agent, database, Some(InstallationStep::Fetching { done_bytes, total_bytes })).await?;
            reported_at = Instant::now();
        }
    }
    Ok(paths)
}

async fn get(downloads: &Downloads, file: PinnedFile) -> Result<(PinnedFile, PathBuf), DownloadError> {
    let path = downloads.get(&file).await?;
    Ok((file, path))
}

async fn report(agent: &Agent, database: &Name, step: Option<InstallationStep>) -> Result<(), AgentError> {
    agent.command(Command::Database(database.clone(), Box::new(Request::Install(step)))).await.map(drop)
}
