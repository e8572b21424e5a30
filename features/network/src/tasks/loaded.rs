//! The last attempt to bring something into the kernel, and when to try or check it again.

use crate::error::NetworkError;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two checks that the kernel still has everything.
pub(crate) const VERIFY: Duration = Duration::from_secs(10);
/// The same while something is wrong.
pub(super) const RETRY: Duration = Duration::from_secs(1);

pub(super) struct Loaded<T>(pub(super) Option<(T, Result<(), NetworkError>, Instant)>);

impl<T: PartialEq> Loaded<T> {
    /// Whether `wanted` is in the kernel as far as is known; `None`: it is too early to try or check it again.
    pub(super) fn is_due(&self, wanted: &T) -> Option<bool> {
        match &self.0 {
            Some((known, result, at)) if known == wanted => {
                (at.elapsed() >= if result.is_ok() { VERIFY } else { RETRY }).then_some(result.is_ok())
            }
            Some(_) | None => Some(false),
        }
    }

    /// The value of the last attempt, if that has succeeded.
    pub(super) fn value(&self) -> Option<&T> {
        self.0.as_ref().filter(|(_, result, _)| result.is_ok()).map(|(value, ..)| value)
    }

    pub(super) fn result(&self) -> Result<(), NetworkError> {
        self.0.as_ref().map_or(Ok(()), |(_, result, _)| result.clone())
    }

    pub(super) fn set(&mut self, wanted: T, result: Result<(), NetworkError>) -> Result<(), NetworkError> {
        self.0.insert((wanted, result, Instant::now())).1.clone()
    }
}
