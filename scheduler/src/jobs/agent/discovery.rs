//! Sets the variables by which the clients in a task find the task's cluster.
//!
//! docs/reference/command-line.md has the rules. A task's login outranks these variables.

use super::allocation::variable;
use super::owner::Owner;
use crate::runner::{Runners, Start};

/// Replaces what the task has inherited, which may name another cluster. A variable that the job
/// sets explicitly stays.
pub fn set_variables(
    runners: &Runners,
    owner: Option<&Owner>,
    start: &mut Start,
) -> serde_json::Result<()> {
    if let Some(name) = runners.cluster.clone() {
        start.variables.insert("DBOS_TASK_CLUSTER".into(), name);
    }
    // Another Unix user cannot use the worker's files, and may have inherited credentials.
    let is_other_user = owner.and_then(Owner::other_account).is_some();
    let Some(location) = runners.location.as_ref().filter(|_| !is_other_user) else {
        return Ok(());
    };
    let data_home = location.data_home.as_deref().unwrap_or_default();
    let inherited_home = variable(start, "XDG_DATA_HOME")?.filter(|folder| !folder.is_empty());
    let finds_name = !data_home.is_empty() && inherited_home.is_none_or(|home| home == data_home);
    let urls = if finds_name { "" } else { &location.urls };
    for (name, value) in [
        ("DBOS_SLURM_TARGET", ""),
        ("DBOS_CLUSTER_URL", urls),
        ("DBOS_TASK_CLUSTER", ""),
        ("DBOS_DATA_HOME", data_home),
    ] {
        // Clients take an empty variable for an absent one.
        if !value.is_empty() || variable(start, name)?.is_some() {
            start.variables.entry(name.into()).or_insert(value.into());
        }
    }
    Ok(())
}
