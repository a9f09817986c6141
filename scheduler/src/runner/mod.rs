//! Runners: small processes that stand between a worker and its tasks.
//!
//! A runner runs one task at a time and is the subreaper of its process tree. It kills that tree
//! when the task's first process ends, when the worker's socket closes, and when the worker's lease
//! runs out. A worker that is killed or suspended therefore leaves no task running.
//!
//! * [`serve()`] is the body of a runner process.
//! * [`Runners`] is the worker's side: it starts runners and reuses idle ones.
//! * `sandbox` confines a task that asks for it.
//!
//! Left out: without a cgroup, a daemon, which has left its session and its parent, survives if its
//! runner is killed with SIGKILL. So does the private copy of a script.

mod account;
mod affinity;
mod cgroup;
mod environment;
mod fuse;
mod launch;
mod limits;
mod pool;
mod protocol;
mod redirect;
mod resident;
mod sandbox;
mod script;
mod serve;
mod signals;
mod sys;
mod tree;

pub(crate) use account::Account;
pub use affinity::Processors;
pub(crate) use affinity::Share;
pub use cgroup::Delegation;
pub use limits::Limits;
pub use pool::{ClusterLocation, RUNNER_NAME, Runners};
pub(crate) use pool::{Link, Output, Pipes};
pub(crate) use protocol::Amendments;
pub(crate) use protocol::{Cause, Deadline, Ended, ScriptMode, Start};
pub(crate) use resident::resident_bytes;
pub use sandbox::{AllowedHost, Grants, Host, Route, TASK_USER, Terms};
pub(crate) use sandbox::{FILES, PROGRAMS, RUNTIME, SOCKET_NAME, Sandbox, Service};
pub(crate) use sandbox::{FileMounts, Forward};
pub(crate) use sandbox::{SYSTEM, SystemView, is_scratch, open_public};
pub use script::script_text;
pub use serve::serve;
pub use signals::{Recipients, TaskSignal};
pub(crate) use signals::{STEP_CLIENT, STEP_SERVER};
pub use sys::close_descriptors_on_exec;
pub(crate) use sys::end_with_parent;
pub(crate) use tree::TreeWatch;
