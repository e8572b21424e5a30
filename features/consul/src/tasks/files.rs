//! Registers what the service files in some folders define.
//!
//! They are applied when they change, when this node's record is written again (after a start, or a lost lease), and on
//! a reload. A file that is wrong keeps what it had registered.

use crate::RegistryApi;
use crate::registrations::{definition, hcl};
use crate::settings::{ConsulSettings, Files};
use regrow_agent::Ticker;
use regrow_agent::config::dns::DnsConfig;
use regrow_api::AgentError;
use regrow_model::registry::Id;
use regrow_model::{Key, View};
use regrow_scheduler::registry::{Definitions, Operation, Request};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A change counts when it has lasted so long: editors remove a file before they write it again.
const SETTLE: Duration = Duration::from_millis(200);

/// Follows the folders until the agent ends. Without one, it removes what files registered before.
///
/// `to_watches` gets the files after their services are registered, so that the first answer of a watch has them.
pub(crate) async fn follow(
    (registry, dns, to_watches): (Arc<RegistryApi>, DnsConfig, watch::Sender<Files>),
    mut ticker: Ticker,
) {
    let look = async || read(registry.folders.clone()).await.map_err(|error| error.to_string());
    let (mut applied, mut warned) = (None, Vec::new());
    while let Ok(joined) = registry.agent.inspect(|it| it.view().revision_of(&Key::Node(it.node().clone()))).await {
        let seen = (joined, look().await);
        if applied.as_ref() != Some(&seen) {
            tokio::time::sleep(SETTLE).await;
            if seen.1 != look().await {
                continue;
            }
            let result = match &seen.1 {
                Ok(files) => {
                    let warnings = ConsulSettings::of(files).warnings(&dns);
                    warnings
                        .iter()
                        .filter(|it| !warned.contains(*it))
                        .for_each(|it| tracing::warn!("--services: {it}"));
                    warned = warnings;
                    let result = register(&registry, files).await;
                    to_watches.send_replace(files.clone());
                    result
                }
                Err(why) => Err(AgentError::Usage(why.clone())),
            };
            match result {
                Err(AgentError::Unavailable(_)) => {}
                Ok(()) if registry.folders.is_empty() => return,
                Ok(()) => applied = Some(seen),
                Err(error) => {
                    error.to_string().lines().for_each(|line| tracing::warn!("--services: {line}"));
                    applied = Some(seen);
                }
            }
        }
        ticker.tick().await;
    }
}

pub(crate) async fn read(folders: Vec<PathBuf>) -> Result<Files, AgentError> {
    let files = tokio::task::spawn_blocking(move || read_folders(&folders));
    files.await.map_err(|error| AgentError::Unavailable(error.to_string()))?
}

/// The store knows the files of the first folder by their names alone, and the others by their paths.
fn read_folders(folders: &[PathBuf]) -> Result<Files, AgentError> {
    let mut all = Files::new();
    for (index, folder) in folders.iter().enumerate() {
        if folders[..index].contains(folder) {
            continue;
        }
        let cannot = |error| AgentError::Usage(format!("cannot read {}: {error}", folder.display()));
        for (name, text) in read_folder(folder).map_err(cannot)? {
            let name = if index == 0 { name } else { folder.join(name).display().to_string() };
            all.push((name, text));
        }
    }
    Ok(all)
}

fn read_folder(folder: &Path) -> std::io::Result<Files> {
    let mut files = Files::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let text = match name.to_ascii_lowercase().rsplit_once('.').filter(|_| !name.starts_with('.')) {
            Some((_, "json" | "hcl")) if !entry.path().is_file() => Err("it is not a file".to_owned()),
            Some((_, "json" | "hcl")) => regrow_text::read(&entry.path())
                .map_err(|error| error.to_string())
                .and_then(|text| as_json(&entry.path(), text)),
            _ => continue,
        };
        files.push((name, text));
    }
    files.sort();
    Ok(files)
}

/// A service file as JSON.
pub(crate) fn as_json(path: &Path, text: String) -> Result<String, String> {
    if is_hcl(path) { hcl::to_json(&text) } else { Ok(text) }
}

fn is_hcl(path: &Path) -> bool {
    path.extension().is_some_and(|it| it.eq_ignore_ascii_case("hcl"))
}

/// A line for each file that is not used, and one for each setting that has no effect.
pub(crate) async fn review(folders: Vec<PathBuf>, dns: &DnsConfig) -> (Vec<String>, Vec<String>) {
    match read(folders).await {
        Ok(files) => (parse(&files).1, ConsulSettings::of(&files).warnings(dns)),
        Err(error) => (vec![error.to_string()], Vec::new()),
    }
}

/// Returns the definitions in the valid files, and an error line for each of the others.
fn parse(files: &Files) -> (Operation, Vec<String>) {
    let (mut definitions, mut unreadable, mut problems) = (Definitions::default(), BTreeSet::new(), Vec::new());
    for (name, text) in files {
        if let Err(why) = text.clone().and_then(|text| add(&mut definitions, name, &text)) {
            problems.push(format!("{name} is not used: {why}"));
            unreadable.insert(name.clone());
        }
    }
    (Operation::Files { definitions, unreadable }, problems)
}

/// Registers the good files. The error names the others.
pub(crate) async fn register(registry: &RegistryApi, files: &Files) -> Result<(), AgentError> {
    let (mut operation, mut problems) = parse(files);
    let node = registry.node();
    let (operation, orphans) = registry
        .agent
        .inspect(move |reconciler| {
            let orphans = drop_orphaned_checks(&mut operation, reconciler.view(), &node);
            (operation, orphans)
        })
        .await?;
    problems.extend(orphans);
    match registry.change(Request { node: registry.node(), operation }).await {
        Ok(()) => {}
        Err(error @ AgentError::Unavailable(_)) => return Err(error),
        Err(error) => problems.push(format!("no file is used: {error}")),
    }
    if problems.is_empty() { Ok(()) } else { Err(AgentError::Usage(problems.join("\n"))) }
}

/// Takes out the checks whose service will not exist, which would refuse all files. Returns an error line for each.
fn drop_orphaned_checks(operation: &mut Operation, view: &View, node: &Id) -> Vec<String> {
    let Operation::Files { definitions: Definitions { endpoints, checks }, unreadable } = operation else {
        return Vec::new();
    };
    let stays = |service: &Id| {
        let registered = view.registrations.get(node, service);
        registered.is_some_and(|endpoint| endpoint.file.as_ref().is_none_or(|file| unreadable.contains(file)))
    };
    let mut problems = Vec::new();
    checks.retain(|id, (service, check)| {
        let missing = service.as_ref().filter(|service| !endpoints.contains_key(*service) && !stays(service));
        if let Some((service, file)) = missing.zip(check.file.as_ref()) {
            problems
                .push(format!("the check {id} of {file} is not used: no service with the id {service} is registered"));
        }
        missing.is_none()
    });
    problems
}

fn add(all: &mut Definitions, name: &str, text: &str) -> Result<(), String> {
    // As after a write to a full disk.
    if text.trim().is_empty() {
        return Err("it is empty: remove it to deregister its services".to_owned());
    }
    let Definitions { mut endpoints, mut checks } = definition::file(text)?;
    let twice = endpoints.keys().find_map(|id| Some((id, all.endpoints.get(id)?.file.as_ref()?)));
    let twice = twice.or_else(|| checks.keys().find_map(|id| Some((id, all.checks.get(id)?.1.file.as_ref()?))));
    if let Some((id, other)) = twice {
        return Err(format!("{other} defines {id} too: give each its own `id`"));
    }
    endpoints.values_mut().for_each(|endpoint| endpoint.file = Some(name.to_owned()));
    checks.values_mut().for_each(|(_, check)| check.file = Some(name.to_owned()));
    all.endpoints.extend(endpoints);
    all.checks.extend(checks);
    Ok(())
}
