//! Sets the variables by which the clients in a task find the task's cluster.
//!
//! docs/reference/command-line.md has the rules. A task's login outranks these variables.

use std::collections::BTreeMap;

use dbos_text::removed_variable;

use super::allocation::variable;
use super::owner::Owner;
use crate::runner::{Runners, Start};

const URL_VARIABLE: &str = "DBOS_CLUSTER_URL";
const TASK_URL: &str = "DBOS_TASK_URL";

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
    if [TASK_URL, URL_VARIABLE]
        .iter()
        .all(|name| !start.variables.contains_key(*name))
    {
        start
            .variables
            .insert(TASK_URL.into(), location.task_url.clone());
        // It is no login, so `dbos` and the Python package go on to the variables below.
        start
            .variables
            .insert("DBOS_TASK_USER".into(), String::new());
    }
    let data_home = location.data_home.as_deref().unwrap_or_default();
    let inherited_home = variable(start, "XDG_DATA_HOME")?.filter(|folder| !folder.is_empty());
    let finds_name = !data_home.is_empty() && inherited_home.is_none_or(|home| home == data_home);
    let urls = if finds_name { "" } else { &location.urls };
    for (name, value) in [
        // A job without a stored environment inherits the worker's.
        (removed_variable::NAME, ""),
        (URL_VARIABLE, urls),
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

/// Moves the value of the removed variable in a stored job to the variable that it outranked. An
/// explicit value stays explicit, and an inherited one stays inherited.
pub fn rename_stored_variable(start: &mut Start) -> serde_json::Result<()> {
    let explicit = start.variables.remove(removed_variable::NAME);
    if let Some(stored) = &mut start.environment
        && stored.contains(removed_variable::NAME)
    {
        let mut inherited: BTreeMap<String, String> = serde_json::from_str(stored)?;
        if let Some(value) = inherited.remove(removed_variable::NAME)
            && !value.is_empty()
            && explicit.is_none()
        {
            inherited.insert(URL_VARIABLE.into(), value);
        }
        *stored = serde_json::to_string(&inherited)?;
    }
    if let Some(value) = explicit.filter(|value| !value.is_empty()) {
        start.variables.insert(URL_VARIABLE.into(), value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The explicit and the inherited cluster of a job that has stored these values.
    fn renamed(explicit: Option<&str>, inherited: &str) -> (Option<String>, String) {
        let stored = serde_json::json!({removed_variable::NAME: inherited, URL_VARIABLE: "other"});
        let explicit = explicit.map(|value| (removed_variable::NAME.to_owned(), value.to_owned()));
        let mut start = Start {
            environment: Some(stored.to_string()),
            variables: explicit.into_iter().collect(),
            ..Start::default()
        };
        rename_stored_variable(&mut start).unwrap();
        assert_eq!(variable(&start, removed_variable::NAME).unwrap(), None);
        let explicit = start.variables.remove(URL_VARIABLE);
        (explicit, variable(&start, URL_VARIABLE).unwrap().unwrap())
    }

    #[test]
    fn a_stored_job_keeps_its_cluster() {
        assert_eq!(renamed(None, "lab"), (None, "lab".into()));
        assert_eq!(renamed(None, ""), (None, "other".into()));
        assert_eq!(renamed(Some(""), "lab"), (None, "other".into()));
        assert_eq!(renamed(Some("far"), "lab").0.as_deref(), Some("far"));
    }
}
