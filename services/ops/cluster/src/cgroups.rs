//! The cgroups of a cluster that runs under a service manager.
//!
//! If `up --foreground` finds itself alone in a delegated cgroup, it divides that:
//!
//! ```text
//! main/     this process and the dashboard
//! node/     the nodes
//! worker/   the workers, their runners and their mounts
//! tasks/    one group for each attempt
//! ```
//!
//! The groups get equal shares of busy processors, however many processes the tasks have.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use dbos_operation::notify;
use scheduler::runner::Delegation;

/// The default of a worker's `--cgroup`. It also reaches the workers of `dbos up`, which take no
/// flags.
pub const CGROUP_VARIABLE: &str = "DBOS_CGROUP";

static DIVIDED: OnceLock<PathBuf> = OnceLock::new();

/// Divides this process's cgroup, if that is delegated.
pub(crate) fn divide() {
    let Some(own) = Delegation::own_group() else {
        return;
    };
    match create(&own) {
        Ok(()) => drop(DIVIDED.set(own)),
        Err(error) => notify(format!("warning: tasks get no cgroups: {error}")),
    }
}

fn create(own: &Path) -> io::Result<()> {
    for name in ["main", "node", "worker", "tasks"] {
        fs::create_dir_all(own.join(name))?;
    }
    fs::write(own.join("main/cgroup.procs"), "0")?;
    Delegation::open(own)?;
    // The tasks leave half of all process ids to the node and the rest of the machine.
    let limits = [
        own.join("pids.max"),
        "/proc/sys/kernel/pid_max".into(),
        "/proc/sys/kernel/threads-max".into(),
    ];
    let limits = limits
        .iter()
        .filter_map(|path| fs::read_to_string(path).ok()?.trim().parse::<u64>().ok());
    if let Some(lowest) = limits.min()
        && fs::write(own.join("cgroup.subtree_control"), "+pids").is_ok()
    {
        fs::write(own.join("tasks/pids.max"), (lowest / 2).to_string())?;
    }
    Ok(())
}

/// The path of one of the groups, if this process has created them.
pub(crate) fn group(name: &str) -> Option<PathBuf> {
    DIVIDED.get().map(|own| own.join(name))
}
