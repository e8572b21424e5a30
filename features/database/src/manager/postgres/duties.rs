//! The regular work of a member beside Patroni. The primary keeps the logins and reports the figures. A replica that cannot
//! catch up any more copies the data again.

use super::client::{Leader, Server};
use super::{patroni, room, setup};
use crate::decide::history::{GenerationId, Period};
use crate::decide::report::PrimaryReport;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::{Manager, ProblemLog};
use crate::manager::error::ManagerError;
use regrow_client::exit::say;
use regrow_model::database::APP_ROLE;
use regrow_node::clock::now;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(10);
/// A segment that waits for so long shows a broken archive. The archive's own start takes much less.
const ARCHIVE_DELAY_MAX: Duration = Duration::from_secs(120);
/// A replica that neither streams nor replays for so long beside a primary lacks a part of the write-ahead log, or is damaged.
const STANDSTILL_MAX: Duration = Duration::from_secs(120);
const SEGMENT_BYTES: u64 = 16 << 20;

#[derive(Default)]
struct Duties {
    /// The generation and the settings for which the logins were last set.
    set_up_for: Option<(GenerationId, Settings)>,
    /// It has written a report since it became the primary.
    has_reported: bool,
    /// The position of a replica that does not stream, and since when it is there.
    standstill: Option<(Option<String>, Instant)>,
}

#[derive(Deserialize)]
struct Recovery {
    is_replica: bool,
    is_streaming: bool,
    position: Option<String>,
}

#[derive(Deserialize)]
struct Figures {
    size_bytes: Option<u64>,
    lag_bytes: Option<BTreeMap<String, u64>>,
    unarchived_segments: u64,
    /// The age of the oldest of them.
    unarchived_seconds: Option<f64>,
}

const RECOVERY: &str = "select json_build_object(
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
                log.note("look after PostgreSQL", duties.round(manager, settings, history.current).await);
            }
            None => duties = Duties::default(),
        }
        manager.store.wait_for_change(snapshot.revision, duties.pause()).await;
    }
}

impl Duties {
    /// It is short while PostgreSQL starts, because an app may be waiting for its login.
    fn pause(&self) -> Duration {
        let is_starting = self.standstill.as_ref().is_some_and(|(_, since)| since.elapsed() < PERIOD);
        if is_starting { Duration::from_secs(1) } else { PERIOD }
    }

    async fn round(&mut self, manager: &Manager, settings: &Settings, period: Period) -> Result<(), ManagerError> {
        room::report(manager).await?;
        let server = Server::local(period.version, settings.ports().server)?;
        match server.query_json::<Recovery>(RECOVERY).await {
            Ok(Recovery { is_replica: false, .. }) => {
                self.standstill = None;
                self.as_primary(manager, settings, period.id, &server).await
            }
            Ok(Recovery { is_streaming: true, .. }) => {
                *self = Duties::default();
                Ok(())
            }
            Ok(Recovery { position, .. }) => self.watch_standstill(manager, settings, position).await,
            Err(_) => self.watch_standstill(manager, settings, None).await,
        }
    }

    async fn as_primary(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        id: GenerationId,
        server: &Server,
    ) -> Result<(), ManagerError> {
        let store = &manager.store;
        let setup_error = self.set_up(manager, settings, id, server).await.err().map(|error| error.to_string());
        let figures: Figures = server.query_json(&figures_query()).await?;
        let replicas = figures.lag_bytes.unwrap_or_default().into_iter();
        let lag_bytes = BTreeMap::from_iter(replicas.filter_map(|(name, lag)| Some((name.parse().ok()?, lag))));

        // A single instance that grows must not refuse commits while its first replica copies the data.
        let has_replica = settings.is_replicated() && !lag_bytes.is_empty();
        let is_strict = has_replica || patroni::is_strict(manager, settings, id).await?;
        store.put(store.keys.of_patroni(id, "config"), &patroni::shared_config(settings, is_strict)).await?;

        let is_late = figures.unarchived_seconds.is_some_and(|age| age > ARCHIVE_DELAY_MAX.as_secs_f64());
        let unarchived_bytes = figures.unarchived_segments * SEGMENT_BYTES;
        let is_near_limit = unarchived_bytes > (manager.node_size(settings)?.unarchived_max() << 20) / 2;
        let is_stuck = (is_late || is_near_limit) && settings.archive != Archive::None;
        // The former primary may have failed before it had archived all its segments.
        let may_have_gap = is_stuck || !self.has_reported;
        let earlier: PrimaryReport = store.get(store.keys.primary_report()).await?.unwrap_or_default();
        let report = PrimaryReport {
            version: None,
            size_bytes: figures.size_bytes,
            lag_bytes,
            setup_error,
            unarchived_bytes: is_stuck.then_some(unarchived_bytes),
            archive_gap_at: may_have_gap.then(now).or(earlier.archive_gap_at),
        };
        store.put(store.keys.primary_report(), &report).await?;
        self.has_reported = true;
        room::hand_over_if_full(manager, settings, report.lag_bytes.keys()).await
    }

    async fn set_up(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        id: GenerationId,
        server: &Server,
    ) -> Result<(), ManagerError> {
        let is_done = |(known_id, known): &(GenerationId, Settings)| {
            *known_id == id && known.logins == settings.logins && known.extensions == settings.extensions
        };
        if !self.set_up_for.as_ref().is_some_and(is_done) {
            setup::logins(server, &manager.credentials, settings).await?;
            setup::extensions(server, settings).await?;
            self.set_up_for = Some((id, settings.clone()));
        }
        Ok(())
    }

    async fn watch_standstill(
        &mut self,
        manager: &Manager,
        settings: &Settings,
        position: Option<String>,
    ) -> Result<(), ManagerError> {
        self.set_up_for = None;
        self.has_reported = false;
        self.standstill.take_if(|(last, _)| position.is_some() && *last != position);
        let (_, since) = self.standstill.get_or_insert_with(|| (position, Instant::now()));
        // Its data is deleted, so another member must have all commits, and must have been there to copy from.
        if since.elapsed() >= PERIOD && !has_other_primary(manager, settings).await {
            *since = Instant::now() - PERIOD;
        }
        if since.elapsed() < STANDSTILL_MAX {
            return Ok(());
        }
        self.standstill = None;
        // Without `force`, Patroni refuses while it copies, rewinds or recovers.
        let url = patroni::url(settings, &manager.address, "/reinitialize");
        if patroni::post(manager, &url, &json!({})).await.is_ok_and(|response| response.is_success()) {
            say("regrow: this replica cannot catch up, so it copies the primary's data again");
        }
        Ok(())
    }
}

async fn has_other_primary(manager: &Manager, settings: &Settings) -> bool {
    let Ok(leader) = Leader::find(manager, settings).await else { return false };
    let recovery = leader.server.query_json::<Recovery>(RECOVERY);
    leader.instance != manager.instance && recovery.await.is_ok_and(|recovery| !recovery.is_replica)
}

fn figures_query() -> String {
    format!(
        "select json_build_object(
            'size_bytes', (select pg_database_size(oid) from pg_database where datname = '{APP_ROLE}'),
            'lag_bytes', (select json_object_agg(application_name, greatest(pg_current_wal_lsn() - replay_lsn, 0))
                from pg_stat_replication where state = 'streaming'),
            'unarchived_segments', count(*),
            'unarchived_seconds', extract(epoch from now() - min(modification)))
        from pg_ls_archive_statusdir() where name like '%.ready'"
    )
}
