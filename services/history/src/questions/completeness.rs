//! Refuses a question about lineage whose records are incomplete, as `provenance.require_complete` does.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::scope::Scope;
use crate::archive::catch_up::accepts_partial;
use crate::archive::columns::{format_time, numbers};
use crate::archive::sql;
use crate::error::{SqlError, SqlState};

/// `reached` has the time at which a search has reached each node. `forwards` is None for `who`.
pub async fn require(
    scope: &Scope,
    forwards: Option<bool>,
    reached: &BTreeMap<&str, i64>,
) -> Result<()> {
    let kernel = &scope.archive.caller;
    if accepts_partial(kernel).await? {
        return Ok(());
    }
    let gaps = scope.query(sql!("questions/lost")).await?.collect().await?;
    if let Some(gap) = gaps.iter().find(|batch| batch.num_rows() > 0) {
        let time = format_time(numbers(gap, "at")[0]);
        let message = format!("the answer would be incomplete, because events were lost at {time}");
        let hint = "start the period later; SET provenance.partial = on shows what is recorded";
        bail!(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
    }
    let since = format_time(scope.args.since);
    let nodes: Vec<&str> = reached.keys().copied().collect();
    let times: Vec<String> = reached.values().map(|at| format_time(*at)).collect();
    let node = scope.args.text("node");
    let query = sql!("questions/kernel/reads");
    kernel
        .query_one(query, &[&node, &forwards, &since, &nodes, &times])
        .await?;
    Ok(())
}
