//! The paths of the routes in `api`.

pub(crate) const ROUTES: &str = "/api/routes";
pub(crate) const TRAFFIC: &str = "/api/routes/traffic";
pub(crate) const OWN_TRAFFIC: &str = "/api/routes/traffic/own";
pub(crate) const COUNTERS: &str = "/api/routes/counters";
pub(crate) const AUTHORITY: &str = "/api/routes/authority";
pub(crate) const RETRY: &str = "/api/routes/retry";
pub(crate) const HISTORY: &str = "/api/routes/history";
pub(crate) const OWN_HISTORY: &str = "/api/routes/history/own";
