//! `regrow ec2` and `regrow pool`.

mod policy;
mod pool;

pub use policy::Ec2Command;
pub use pool::Pool;
