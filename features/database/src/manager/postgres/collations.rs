//! Keeps the indexes readable when ICU changes, as it can with any upgrade.
//!
//! The store names the library that has sorted a generation. A member with another one admits no login of the app. As the
//! primary, it first rebuilds the affected indexes, and then names its own library.

use super::client::Server;
use crate::decide::history::ServingPeriod;
use crate::decide::keys::ControlState;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::store::in_time;
use crate::manager::{program, runtime};
use regrow_store::{DeleteRangeRequest, Store};

/// The collations whose indexes are rebuilt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those whose recorded version differs from the library's.
    Changed,
    All,
}

/// Whether this member reads the indexes of a generation rightly.
pub(super) fn are_readable(control: &ControlState, period: ServingPeriod) -> Result<bool, ManagerError> {
    Ok(control.is_sorted_by(period.id, &runtime::collation_library(period.version)?))
}

/// For a primary whose library is not the one in the store.
pub(super) async fn adopt(manager: &Manager, period: ServingPeriod, server: &Server) -> Result<(), ManagerError> {
    let store = &manager.store;
    let key = store.keys.collations(period.id);
    // From the commit on, the earlier library does not fit either.
    in_time(store.client()?.delete_range(DeleteRangeRequest::key(key.clone()))).await?;
    rebuild_indexes(server, Scope::Changed).await?;
    store.put(key, &runtime::collation_library(period.version)?).await
}

/// It has no time limit.
pub(super) async fn rebuild_indexes(server: &Server, scope: Scope) -> Result<(), ManagerError> {
    let mut psql = server.of_app().catalog_psql();
    psql.arg(format!("--set=is_forced={}", scope == Scope::All));
    program::output_for(&mut psql, include_str!("collations.sql")).await.map(drop)
}
