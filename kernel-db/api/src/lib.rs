//! What a program needs to configure and administer a node, without the node itself.
//!
//! * [`NodeConfig`] holds a node's settings, and checks them.
//! * [`admin`] asks a running node to change the cluster's members, or to roll back.
//! * [`records`] are the parameters and results of backups, checks and erasures.
//! * [`protocol`] holds the messages between nodes, which `admin` sends too.
//! * [`certificates`] opens the files of `tls_dir`, and secures a connection to a node.
//!
//! This crate depends on neither the SQL engine, replication nor storage. An edit of those
//! therefore does not rebuild the command line.

pub mod admin;
pub mod certificates;
mod config;
pub mod log_rotation;
mod problems;
pub mod protocol;

pub use config::{Durability, NodeConfig, WhenFull};
pub use kernel_base::topology::NodeAddress;
pub use kernel_base::{Class, Error, FORMAT_VERSION, Result, error};
pub use kernel_sql_types::{DataType, Value, admin as records};
pub use problems::NodeProblem;

/// Begins the name of a directory beside a node's data, in which a recovery has left the original data.
pub const BEFORE_RECOVERY: &str = "before-recovery-";
/// The name of that directory until the recovery has finished.
pub const RECOVERING: &str = "recovering";
