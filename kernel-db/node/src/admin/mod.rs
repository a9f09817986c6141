//! Administration of a running cluster. [`Administration`] asks a node for it.

pub(crate) mod backup;
pub(crate) mod members;
pub(crate) mod purge;
pub(crate) mod rebuild;
pub(crate) mod repartition;
pub(crate) mod restart;
pub(crate) mod rollback;
pub(crate) mod upgrade;

pub use kernel_api::admin::*;
