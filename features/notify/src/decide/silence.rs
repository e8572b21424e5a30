//! Silences: for a time, the incidents of an object are tracked but not reported.

use regrow_model::{Kind, Ref, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const SILENCES_MAX: usize = 100;
const REASON_BYTES_MAX: usize = 500;
/// A silence that nobody remembers must end by itself.
const LENGTH_MAX: Duration = Duration::from_secs(31 * 24 * 3_600);

/// A time without messages about an object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Silence {
    /// The cluster stands for all objects.
    pub object: Ref,
    /// When it ends.
    pub until: Time,
    /// The user who asked for it.
    pub by: String,
    /// May be empty.
    pub reason: String,
}

/// At most one silence for each object: `/regrow/silences`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Silences(Vec<Silence>);

impl Silences {
    /// Those that have not ended.
    pub fn active(&self, now: Time) -> impl Iterator<Item = &Silence> {
        self.0.iter().filter(move |silence| now < silence.until)
    }

    /// Replaces the silence of its object. Errors: the limit that it exceeds; nothing has changed.
    pub fn add(&mut self, silence: Silence, now: Time) -> Result<(), String> {
        if silence.until <= now || silence.until.since(now) > LENGTH_MAX {
            return Err("a silence lasts more than 0 s and at most 31 days".to_owned());
        }
        if silence.reason.len() > REASON_BYTES_MAX {
            return Err(format!("a reason may have {REASON_BYTES_MAX} bytes"));
        }
        if self.active(now).filter(|other| other.object != silence.object).count() >= SILENCES_MAX {
            return Err(format!("there are {SILENCES_MAX} silences already; end one, or silence the cluster"));
        }
        self.remove(&silence.object, now);
        self.0.push(silence);
        Ok(())
    }

    /// Ends the silence of an object, and returns it.
    pub fn remove(&mut self, object: &Ref, now: Time) -> Option<Silence> {
        self.0.retain(|silence| now < silence.until);
        self.0.extract_if(.., |silence| silence.object == *object).next()
    }

    pub(super) fn cover(&self, object: &Ref, now: Time) -> bool {
        self.active(now).any(|silence| silence.object.kind == Kind::Cluster || silence.object == *object)
    }
}
