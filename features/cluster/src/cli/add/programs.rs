//! Plans where the machines get etcd and HAProxy from, and fetches the release's files before any machine is changed.

use super::destination::Destination;
use super::{Candidate, Role};
use crate::cli::machines::named;
use crate::client::package::Packages;
use crate::client::release::Release;
use crate::decide::plan::Entry;
use crate::decide::programs::{self, AvailableVersions, Program, Requirement, Source, SystemVersion};
use crate::decide::release::ReleaseIndex;
use crate::wire::ETCD_VERSION;
use futures_util::future::try_join_all;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::programs::ProgramVersion;
use std::collections::BTreeMap;

const ADVICE: &str = "install a fitting version there, or give the place of Regrow's release with --release";

type SystemVersions = BTreeMap<Program, SystemVersion>;

/// The state of the cluster's store.
#[derive(Clone, Copy)]
struct Store {
    /// The etcd of one control node.
    version: Option<ProgramVersion>,
    is_replicated: bool,
}

/// Notes in each candidate what it gets from the release. It removes those that cannot get a program, and returns why.
pub(super) async fn plan(
    candidates: &mut Vec<Candidate>,
    destination: &Destination,
    release: &Release,
) -> Result<Vec<Failure>, Failure> {
    let ask = async |candidate: &Candidate| match candidate.plan.entry {
        Entry::New | Entry::Returning => candidate.remote.system_versions().await,
        Entry::Moved | Entry::Member => Ok(SystemVersions::new()),
    };
    let systems = try_join_all(candidates.iter().map(ask)).await?;
    let store = Store { version: etcd_of(destination).await, is_replicated: destination.is_replicated };
    let index = if is_served_by_systems(candidates, &systems, store) { None } else { release.index().await? };
    let etcd = store.requirement(candidates, &systems, index);

    let mut failures = Vec::new();
    for (mut candidate, versions) in std::mem::take(candidates).into_iter().zip(&systems) {
        let mut problems = Vec::new();
        for (program, offers) in offers(&candidate, versions, index) {
            let file = index.and_then(|index| index.program_for(program, &candidate.remote.machine));
            match programs::choose(program, offers, requirement_for(program, etcd)) {
                Ok(Source::System) => {}
                Ok(Source::Release) => {
                    if offers.system == SystemVersion::Unknown {
                        let node = &candidate.plan.node;
                        let name = program.as_str();
                        say(format!(
                            "Warning for {node}: its package manager cannot list {name}, so it gets the release's, which its system does not update"
                        ));
                    }
                    candidate.brings.extend(file.map(|(file, _)| (program, file.clone())));
                }
                Err(why) => problems.push(why.to_string()),
            }
        }
        let problem = format!("{}\n  {ADVICE}", problems.join("; "));
        // A node that returns may be needed for the store's majority.
        let is_refused = candidate.plan.entry == Entry::New;
        if problems.is_empty() {
            candidates.push(candidate);
        } else if is_refused {
            failures.push(named(&candidate.remote.login.host, Failure::new(Code::Refused, problem)));
        } else {
            say(format!("Warning for {}: {problem}", candidate.plan.node));
            candidates.push(candidate);
        }
    }
    Ok(failures)
}

/// Downloads and verifies all that the candidates need.
pub(super) async fn fetch(candidates: &[Candidate], packages: &Packages) -> Result<(), Failure> {
    let unchanged = |failure: Failure| failure.with_hint("nothing was changed");
    for candidate in candidates {
        if candidate.plan.installs {
            packages.fetch(&candidate.package).await.map_err(unchanged)?;
        }
        for file in candidate.brings.values() {
            packages.release.fetch(file).await.map_err(unchanged)?;
        }
    }
    Ok(())
}

impl Store {
    fn requirement(
        self,
        candidates: &[Candidate],
        systems: &[SystemVersions],
        index: Option<&ReleaseIndex>,
    ) -> Requirement {
        if let Some(version) = self.version.filter(|_| self.is_replicated) {
            return Requirement::Joins(version);
        }
        let all = candidates.iter().zip(systems).flat_map(|(candidate, versions)| offers(candidate, versions, index));
        let founders = Vec::from_iter(all.filter(|(program, _)| *program == Program::Etcd).map(|(_, offers)| offers));
        Requirement::of_founders(&founders, self.version)
    }
}

/// Whether the release could improve nothing, so that it need not be read.
fn is_served_by_systems(candidates: &[Candidate], systems: &[SystemVersions], store: Store) -> bool {
    let etcd = store.requirement(candidates, systems, None);
    let mut all = candidates.iter().zip(systems).flat_map(|(candidate, versions)| offers(candidate, versions, None));
    all.all(|(program, offers)| {
        offers.system.known().is_some_and(|version| requirement_for(program, etcd).is_best(version))
    })
}

fn requirement_for(program: Program, etcd: Requirement) -> Requirement {
    match program {
        Program::Etcd => etcd,
        Program::Haproxy => program.oldest(),
    }
}

/// For the programs that a candidate needs. A worker runs no etcd.
fn offers(
    candidate: &Candidate,
    versions: &SystemVersions,
    index: Option<&ReleaseIndex>,
) -> Vec<(Program, AvailableVersions)> {
    let needed = versions.iter().filter(|(program, _)| **program != Program::Etcd || candidate.role == Role::Control);
    let offer = |(program, system): (&Program, &SystemVersion)| {
        let of_release = index.and_then(|index| index.program_for(*program, &candidate.remote.machine));
        (*program, AvailableVersions { system: *system, release: of_release.map(|(_, version)| version) })
    };
    needed.map(offer).collect()
}

async fn etcd_of(destination: &Destination) -> Option<ProgramVersion> {
    let version: Option<String> = destination.client.as_ref()?.get(ETCD_VERSION).await.ok()?;
    ProgramVersion::find(&version?)
}
