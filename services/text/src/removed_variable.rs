//! The variable `DBOS_SLURM_TARGET`, whose place `DBOS_CLUSTER_URL` has taken.
//!
//! A command that ignored it would reach another cluster unnoticed, so commands refuse to run while
//! it is set. The Python package has the same rule in `discovery.py`.

pub const NAME: &str = "DBOS_SLURM_TARGET";
pub const MESSAGE: &str = "DBOS_SLURM_TARGET is set, but DBOS_CLUSTER_URL has replaced it";
/// It does not repeat the value, which may hold a password.
pub const HINT: &str = "run `export DBOS_CLUSTER_URL=\"$DBOS_SLURM_TARGET\"; unset DBOS_SLURM_TARGET`, \
    and rename the variable where you set it";

/// One of these is set in every task, and below every background process. No user is there to
/// follow the hint, so clients follow the variable.
const UNATTENDED: [&str; 2] = ["DBOS_ATTEMPT", "DBOS_DAEMON"];

pub fn is_set() -> bool {
    has_value(NAME)
}

/// True if a command must fail with [`MESSAGE`] and [`HINT`].
pub fn stops_commands() -> bool {
    is_set() && !UNATTENDED.into_iter().any(has_value)
}

/// An empty variable counts as absent.
fn has_value(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}
