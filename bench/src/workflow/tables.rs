//! Creates the benchmark's schema and stores finished workflows in it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use futures::future::try_join_all;

use super::session::Session;
use crate::run::{Progress, expect_equal};

const TABLES: &str = include_str!("../../sql/workflow/tables.sql");
/// Workflows that one transaction stores. Each has six rows.
const BATCH: i32 = 500;
const LOADERS: usize = 4;

/// Stored workflows have their own schema, so a run without them does not discard them.
pub(super) fn schema(stored: u32) -> &'static str {
    match stored {
        0 => "bench_workflow",
        _ => "bench_workflow_stored",
    }
}

/// Leaves the tables with `stored` finished workflows, and returns a session for them. It reuses
/// the batches of an earlier run with the same number, even if that run was interrupted.
pub(super) async fn create(
    url: &str,
    stored: u32,
    progress: Progress<'_>,
) -> anyhow::Result<Session> {
    let (schema, total) = (schema(stored), i32::try_from(stored)?);
    let session = Session::connect(url, schema).await?;
    let present = present_batches(&session, schema, total).await?;
    if present.is_empty() {
        // One transaction, so that a schema that exists is complete.
        let script =
            format!("DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}; {TABLES}");
        session.script(&script).await?;
    }

    let firsts = (1..=total).step_by(BATCH as usize);
    let missing: Vec<i32> = firsts.filter(|first| !present.contains(first)).collect();
    if !missing.is_empty() {
        let missing = RefCell::new(missing.into_iter());
        let next = || missing.borrow_mut().next();
        let load = async |_| {
            let session = Session::connect(url, schema).await?;
            while let Some(first) = next() {
                progress(format!("storing workflow {first} of {total}"));
                session.transaction(store(&session, first, total)).await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..LOADERS).map(load)).await?;
        progress("counting the stored workflows".into());
        let found = session.one("count_stored", &[]).await?.try_get(0)?;
        expect_equal("stored workflows", found, stored.into())?;
        let tables = "workflow_status, workflow_input, workflow_output, operation_outputs";
        session
            .script(&format!("VACUUM (ANALYZE) {tables}"))
            .await?;
    }
    Ok(session)
}

/// The first numbers of the batches that are stored as parts of this total.
async fn present_batches(
    session: &Session,
    schema: &str,
    total: i32,
) -> anyhow::Result<BTreeSet<i32>> {
    let mut present = BTreeSet::new();
    if !session.rows("schema_exists", &[&schema]).await?.is_empty() {
        for row in session.rows("stored_batches", &[]).await? {
            if row.try_get::<_, i32>(1)? == total {
                present.insert(row.try_get(0)?);
            }
        }
    }
    Ok(present)
}

async fn store(session: &Session, first: i32, total: i32) -> anyhow::Result<()> {
    let last = first.saturating_add(BATCH - 1).min(total);
    for name in [
        "store_status",
        "store_inputs",
        "store_outputs",
        "store_steps",
    ] {
        session.rows(name, &[&first, &last]).await?;
    }
    session.rows("record_batch", &[&first, &total]).await?;
    Ok(())
}

/// Adds the application's queue and version.
pub(super) async fn register(session: &Session, application: &str) -> anyhow::Result<()> {
    session.rows("register_queue", &[&application]).await?;
    session.rows("register_version", &[&application]).await?;
    Ok(())
}

/// Drops the schema, unless it holds stored workflows.
pub(super) async fn clean_up(session: &Session, stored: u32) -> anyhow::Result<()> {
    if stored == 0 {
        let drop = format!("DROP SCHEMA {} CASCADE", schema(stored));
        session.script(&drop).await?;
    }
    Ok(())
}
