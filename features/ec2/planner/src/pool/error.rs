//! Why a request to a pool is refused.

use regrow_model::Name;

/// Longest name of a holder.
pub(super) const HOLDER_LENGTH_MAX: usize = 128;

/// Why a request to a pool is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PoolError {
    /// The caller's fault.
    #[error("there is no pool `{0}`: `regrow pool ls` lists them")]
    NotFound(Name),
    /// It can be asked again when an address is free.
    #[error("pool `{0}` has no free address: `regrow pool ls` shows why; add addresses in the spec, or release one")]
    Empty(Name),
    /// The caller's fault.
    #[error("a holder's name has 1 to {HOLDER_LENGTH_MAX} letters, digits and `-_.:`")]
    BadHolder,
    /// The caller's fault.
    #[error("the holder of an elastic IP is the id of an instance, such as i-0123456789abcdef0")]
    NoInstance,
    /// The caller's fault.
    #[error("{holder} is a machine of group `{group}`: its address is released when it is terminated")]
    OfGroup {
        /// The instance.
        holder: String,
        /// Its group.
        group: Name,
    },
    /// The caller's fault.
    #[error("{holder} has an elastic IP of pool `{pool}` already: release that first")]
    HasAnother {
        /// The instance.
        holder: String,
        /// The other pool.
        pool: Name,
    },
    /// It can be asked again in a moment.
    #[error("EC2 is still changing the address of {0}: try again in a moment")]
    Changing(String),
}
