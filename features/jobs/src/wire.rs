//! Requests and responses about jobs and runs.

use bytes::Bytes;
use regrow_control::job::order::RunRequest;
use regrow_model::run::{Run, State};
use regrow_model::spec::Schedule;
use regrow_model::{Name, RunId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de};

/// A request for a run: `POST /api/runs`. Unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[schemars(extend("additionalProperties" = false))]
pub struct Submit {
    /// The job.
    pub job: Name,
    /// Its parameters, and when it may start.
    #[serde(flatten)]
    pub request: RunRequest,
}

// By hand: a derived one that flattens lets unknown fields pass.
impl<'de> Deserialize<'de> for Submit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Submit, D::Error> {
        let mut fields = serde_json::Map::deserialize(deserializer)?;
        let job = fields.remove("job").ok_or_else(|| de::Error::missing_field("job"))?;
        let job = serde_json::from_value(job).map_err(de::Error::custom)?;
        let request = serde_json::from_value(fields.into()).map_err(de::Error::custom)?;
        Ok(Submit { job, request })
    }
}

/// A run that was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Accepted {
    /// Its id.
    pub id: RunId,
}

/// A request to repeat a run: `POST /api/runs/{id}/retry`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RetryRequest {
    /// Repeat it only on hosts where it failed.
    pub failed_hosts: bool,
}

/// Most runs in one response.
pub const RUNS_LISTED_MAX: usize = 10_000;

/// Which runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RunsQuery {
    /// Only of this job.
    pub job: Option<Name>,
    /// Only in this state.
    pub state: Option<State>,
    /// Include runs that have ended. Default: true.
    pub ended: bool,
    /// Most runs in the response, 1 to 10,000. Default: 100.
    #[schemars(range(min = 1, max = RUNS_LISTED_MAX))]
    pub limit: usize,
}

impl Default for RunsQuery {
    fn default() -> RunsQuery {
        RunsQuery { job: None, state: None, ended: true, limit: 100 }
    }
}

/// A run, and why it waits: `GET /api/runs/{id}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunDetail {
    /// The run.
    #[serde(flatten)]
    pub run: Run,
    /// Why it waits: lines for people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits: Vec<String>,
}

/// Whether a run was ended by this request: `POST /api/runs/{id}/cancel`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cancelled {
    /// `false`: it had already ended.
    pub cancelled: bool,
}

/// A schedule and its next time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleLine {
    /// Its name.
    pub name: Name,
    /// Its definition in the spec.
    pub schedule: Schedule,
    /// When it is due next; `None`: never again, or it is paused.
    pub next: Option<Time>,
    /// Times up to this one have been handled.
    pub last: Option<Time>,
    /// Runs that it started and that have not ended.
    pub runs: Vec<RunId>,
}

/// Which lines of a run's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LogQuery {
    /// Follow the log until the run has ended.
    pub follow: bool,
    /// Only send lines after this cursor.
    pub after: Option<String>,
}

/// A file that a run has left: `GET /api/runs/{id}/artefacts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArtefactLine {
    /// Its path in the run's folder for such files.
    pub name: String,
    /// Bytes.
    pub size: u64,
}

/// Which file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ArtefactQuery {
    /// Its path, as it is listed.
    pub name: String,
}

/// The state of a run that is followed: the data of `event: state`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunStatus {
    /// Its state.
    pub state: State,
    /// The number of attempts so far.
    pub attempt: u32,
    /// Why it waits, or how it ended, for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
}

/// A piece of a run's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPiece {
    /// Its position. Pass it on to get the pieces after it.
    pub cursor: String,
    /// Complete lines of JSON, a [`regrow_model::run::Line`] each.
    pub lines: Bytes,
}
