//! The cluster manager: creates, starts, changes and stops the clusters of this machine.
//!
//! It holds no state of its own. A cluster is its description on disk ([`ClusterSpec`]), its pid
//! files, and what its own tables say. Nodes, workers and the dashboard are background processes of
//! the program `dbos`; another program names that with [`dbos_operation::program::choose`].
//!
//! | To | Call |
//! |---|---|
//! | start or stop everything | [`system::up`], [`system::down`] |
//! | start only the nodes | [`up::up`] |
//! | add, remove or restart nodes | [`members`], [`restart`]; on several machines, [`machines`] |
//! | kill or pause a node | [`process`] |
//! | change the data | [`install`], [`repartition`], [`rollback`] |
//! | continue after a lost majority | [`recover`] |
//! | keep a moment | [`snapshots`] |
//! | issue or rotate certificates | [`security`] |
//! | remove a cluster | [`system::destroy`] |
//!
//! An operation that changes a cluster's files holds its [`Lock`], or says that the caller must.

pub mod absence;
mod addresses;
pub mod background;
pub mod bundle;
pub mod cgroups;
mod cores;
pub mod daemon;
pub mod dashboard;
mod environment;
pub mod foreground;
pub mod history;
mod home;
pub mod install;
mod local_users;
mod lock;
mod logs;
pub mod machines;
pub mod members;
mod mounts;
mod ports;
pub mod process;
pub mod recover;
pub mod repartition;
pub mod restart;
pub mod rollback;
pub mod security;
mod settings;
pub mod snapshots;
mod startable;
pub mod supervisor;
pub mod system;
mod target;
pub mod up;
mod zones;

use dbos_operation::{Failure, code_of};

pub use environment::{DATA_HOME_VARIABLE, TICK_VARIABLE, data_home, home};
pub use home::{ClusterSpec, NEW_NODE, check_name};
pub use lock::Lock;
pub use target::{Target, URL_VARIABLE, choose_local, refuse_removed_variable};

/// An error of a node or of its configuration, with its SQLSTATE and its hint.
pub fn node_failure(error: kernel_api::Error) -> Failure {
    let text = format!("{} ({})", error.message(), error.sqlstate());
    let failure = Failure {
        hint: error.get_hint().map(Into::into),
        ..Failure::with_code(code_of(error.sqlstate()), text)
    };
    if error.sqlstate() == sqlstate::CONFIG_FILE_ERROR {
        // It may quote the file.
        return failure.in_lines();
    }
    failure
}
