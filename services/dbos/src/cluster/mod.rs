//! The node processes of a cluster on this machine.
//!
//! Holds no state of its own: a cluster is its description on disk, its pid files, and what its own SQL says.

mod addresses;
mod args;
mod background;
mod check;
mod commands;
mod confirm;
mod cores;
pub mod daemon;
pub mod dashboard;
mod environment;
mod foreground;
mod home;
mod local_users;
mod lock;
mod machines;
mod members;
mod mounts;
mod ports;
mod process;
mod repartition;
mod restart;
mod restored_shares;
mod rollback;
mod security;
mod settings;
mod status;
pub mod system;
mod up;

pub use args::{ClusterCommand, DownArgs, UpArgs};
pub use background::kill_worker;
pub use commands::{destroy, run};
pub use environment::TICK_VARIABLE;
pub use home::{ClusterSpec, NEW_NODE, home};
pub use lock::Lock;
pub use machines::TOKEN_PREFIX;
pub use process::{kill, paused, running, start};
pub use rollback::run as roll_back;
pub use security::ADMINISTRATOR;
pub use security::write_private;
pub use up::{up_locked, wait_ready};
