//! The regular work of a member beside Patroni. The primary keeps the logins and reports the figures, and hands over
//! if it is full. A server that hangs is killed, and a replica that cannot catch up any more copies the data again.

use super::client::{Leader, Server};
use super::folders::MemberFolder;
use super::transfer::Transfers;
use super::{collations, hang, patroni, pgbackrest, quorum, room, setup};
use crate::decide::history::{GenerationId, ServingPeriod};
use crate::decide::loss::{LossCause, LossReport};
use crate::decide::primary::PrimaryRound;
use crate::decide::quorum::FailoverQuorum;
use crate::decide::report::PrimaryReport;
use crate::decide::settings::{Archive, Settings};
use crate::decide::standstill::Standstill;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::problem_log::ProblemLog;
use regrow_client::exit::say;
use regrow_model::{InstanceId, Time};
use regrow_node::clock::now;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_secs(10);
/// While PostgreSQL starts, an app may be waiting for its login.
const START_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Duties {
    last_setup: Option<Setup>,
    /// The start of the last round in which it has written a report. `None`: it has not since it became the primary.
    reported: Option<Time>,
    standstill: Option<Standstill>,
    /// The app cannot log in here before this member has become the primary, and has adopted the indexes.
    has_other_collations: bool,
}

/// The primary sets its logins and extensions again when any of this changes.
#[derive(PartialEq)]
struct Setup {
    generation: GenerationId,
    logins: BTreeSet<u32>,
    extensions: BTreeSet<String>,
    passwords_digest: String,
}

#[derive(Deserialize)]
struct Recovery {
    folder: PathBuf,
    is_replica: bool,
    is_streaming: bool,
    position: Option<String>,
}

const RECOVERY: &str = "select json_build_object(
    'folder', current_setting('data_directory'),
    'is_replica', pg_is_in_recovery(),
    'is_streaming', exists (select from pg_stat_wal_receiver where status = 'streaming'),
    'position', pg_last_wal_replay_lsn())";

pub(super) async fn run(manager: &Manager) -> Infallible {
    let mut duties = Duties::default();
    let mut log = ProblemLog::default();
    loop {
        // The member reports a store that does not respond.
        let Ok(snapshot) = manager.store.snapshot().await else {
            tokio::time::sleep(PERIOD).await;
            continue;
        };
        let control = &snapshot.control;
        let history = control.history.as_ref().filter(|_| control.generation_for(&manager.instance).is_some());
        match history.zip(control.settings.as_ref()) {
            Some((history, settings)) => {
                let has_other_collations = collations::are_readable(control, history.current).is_ok_and(|are| !are);
                duties.has_other_collations = has_other_collations;
                log.note("look after PostgreSQL", duties.round(manager, settings, history.current).await);
            }
            None => duties = Duties::default(),
        }
        manager.store.wait_for_change(snapshot.revision, duties.pause()).await;
    }
}

impl Duties {
    fn pause(&self) -> Duration {
        let is_starting = self.standstill.as_ref().is_some_and(|standstill| standstill.may_be_starting(uptime()));
        if is_starting || self.has_other_collations { START_PERIOD } else { PERIOD }
    }

    async fn round(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        period: ServingPeriod,
    ) -> Result<(), ManagerError> {
        room::report(manager).await?;
        let server = Server::local(period.version, settings.ports().server)?;
        let data = MemberFolder(&manager.data).generation(period.id);
        match server.query_json::<Recovery>(RECOVERY).await {
            // After a switch, the server of the former generation responds until it has stopped.
            Ok(Recovery { folder, .. }) if folder.file_name() != data.file_name() => Ok(()),
            Ok(Recovery { is_replica: false, .. }) => {
                self.standstill = None;
                self.as_primary(manager, settings, period, &server).await
            }
            Ok(Recovery { is_streaming: true, .. }) => {
                *self = Duties { has_other_collations: self.has_other_collations, ..Duties::default() };
                if settings.archive == Archive::None {
                    return Ok(());
                }
                pgbackrest::push_leftovers(period.id, &data).await
            }
            Ok(Recovery { position, .. }) => {
                self.watch_standstill(manager, settings, &server, &data, position).await?;
                quorum::add_voters(manager, settings, period.id).await
            }
            Err(_) => self.watch_standstill(manager, settings, &server, &data, None).await,
        }
    }

    async fn as_primary(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        period: ServingPeriod,
        server: &Server,
    ) -> Result<(), ManagerError> {
        let store = &manager.store;
        let id = period.id;
        let began = now();
        let setup_error = self.set_up(manager, settings, period, server).await.err().map(|error| error.to_string());
        let unarchived_bytes_max = manager.node_size(settings)?.unarchived_max() << 20;
        let quorum: Option<FailoverQuorum> = store.get(store.keys.of_patroni(id, "sync")).await?;
        let round = PrimaryRound {
            figures: server.query_json(include_str!("figures.sql")).await?,
            generation: id,
            size: settings.size,
            unarchived_bytes_max: (settings.archive != Archive::None).then_some(unarchived_bytes_max),
            previous: self.reported,
            has_voters: quorum.is_some_and(|quorum| quorum.has_voters()),
            setup_error,
        };

        let was_strict = patroni::is_strict(manager, settings, id).await?;
        let is_strict = round.is_strict(settings.is_replicated(), was_strict);
        store.put(store.keys.of_patroni(id, "config"), &patroni::shared_config(settings, is_strict)).await?;

        let earlier: PrimaryReport = store.get(store.keys.primary_report()).await?.unwrap_or_default();
        if round.has_lost_commits(&earlier) {
            store.put(store.keys.loss_report(), &LossReport { at: now(), cause: LossCause::MissingLog }).await?;
        }
        let report = round.report(&earlier, now());
        store.put(store.keys.primary_report(), &report).await?;
        self.reported = Some(began);
        room::hand_over_if_full(manager, settings, report.lag_bytes.keys()).await
    }

    async fn set_up(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        period: ServingPeriod,
        server: &Server,
    ) -> Result<(), ManagerError> {
        if self.has_other_collations {
            collations::adopt(manager, period, server).await?;
        }
        let mut current = Setup {
            generation: period.id,
            logins: settings.logins.clone(),
            extensions: settings.extensions.clone(),
            passwords_digest: setup::passwords_digest(server).await?,
        };
        if self.last_setup.as_ref() != Some(&current) {
            setup::logins(server, &manager.credentials, settings).await?;
            setup::extensions(server, settings).await?;
            current.passwords_digest = setup::passwords_digest(server).await?;
            self.last_setup = Some(current);
        }
        Ok(())
    }

    async fn watch_standstill(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        server: &Server,
        data: &Path,
        position: Option<String>,
    ) -> Result<(), ManagerError> {
        self.last_setup = None;
        self.reported = None;
        let now = uptime();
        let earlier = self.standstill.take();
        let standstill = self.standstill.insert(Standstill::at(position, earlier, now));
        if standstill.may_be_starting(now) {
            return Ok(());
        }
        if standstill.is_silent(now) && hang::kill_if_hanging(server, data).await {
            say("regrow: PostgreSQL has accepted no connection for too long, so it was killed");
            self.standstill = None;
            return Ok(());
        }
        // In this order, a transfer from a primary that has just taken over is not taken for an outdated one.
        let transfers = Transfers::running();
        let primary = other_primary(manager, settings).await;
        if let Some(primary) = &primary {
            transfers.kill_outdated(settings, primary);
        }
        standstill.observe(primary.is_some(), now);
        if !standstill.needs_new_copy(now) {
            return Ok(());
        }
        // Without `force`, Patroni refuses while it copies, rewinds or starts its server. The next round then asks again.
        let url = patroni::url(settings, &manager.address, "/reinitialize");
        if patroni::post(manager, &url, &json!({})).await.is_ok_and(|response| response.is_success()) {
            say("regrow: this replica cannot catch up, so it copies the primary's data again");
            self.standstill = None;
        }
        Ok(())
    }
}

fn uptime() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

async fn other_primary(manager: &Manager, settings: &Settings) -> Option<InstanceId> {
    let leader = Leader::find(manager, settings).await.ok()?;
    let is_other_primary = leader.instance != manager.instance && leader.is_promoted().await;
    is_other_primary.then_some(leader.instance)
}
