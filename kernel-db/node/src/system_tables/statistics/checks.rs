//! The checks of `dbos.problems`: the views of the schema `dbos_problem` in the default database.
//!
//! Services and operators report their problems through them. A check reads a snapshot, so it takes
//! no locks. It runs with the node's privileges, so a superuser must own the view and its schema.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{ClusterStatus, Rows};
use kernel_api::NodeProblem;
use kernel_base::error::{Error, Result, caught};
use kernel_base::transaction::Budget;
use kernel_host::problems::Problem;
use kernel_host::tasks::{join_all, spawn_blocking};
use kernel_replication::txn_manager::gone;
use kernel_sql::Value;
use kernel_sql::catalog::Object;
use kernel_sql::prepare::prepare;
use kernel_sql::quote::quoted_identifier;
use kernel_sql::run::Run;

const SCHEMA: &str = "dbos_problem";
const TIMEOUT: Duration = Duration::from_secs(2);
const ROWS_MAX: usize = 100;

pub(super) async fn run(status: &ClusterStatus) -> Vec<Problem> {
    let catalog = status.schema.catalog();
    let schema = catalog
        .schema(SCHEMA)
        .filter(|own| catalog.is_superuser_role(own.meta.owner));
    let objects = schema
        .into_iter()
        .flat_map(|own| catalog.children(own.meta.oid));
    let views = objects
        .filter_map(Object::as_view)
        .filter(|own| catalog.is_superuser_role(own.meta.owner));
    join_all(views.map(|view| check(status, &view.name)))
        .await
        .concat()
}

async fn check(status: &ClusterStatus, name: &str) -> Vec<Problem> {
    let view = format!("{SCHEMA}.{}", quoted_identifier(name));
    let sql = format!(
        "SELECT kind::text, subject::text, cause::text, fix::text FROM {view} LIMIT {ROWS_MAX}"
    );
    let cancel = Arc::<AtomicBool>::default();
    let rows = tokio::time::timeout(TIMEOUT, query(status, sql, Arc::clone(&cancel))).await;
    cancel.store(true, Ordering::Relaxed);
    let problem = |row: &Vec<Value>| {
        let text = |column: usize| row[column].as_str().unwrap_or_default();
        Problem::new(text(0), text(1), text(2), text(3))
    };
    match rows.unwrap_or_else(|_| Err(Error::busy(format!("no result within {TIMEOUT:?}")))) {
        Ok(rows) => rows.iter().map(problem).collect(),
        Err(error) => {
            let fix =
                format!("run `SELECT * FROM {view}`; `dbos install` repairs the services' checks");
            vec![Problem::new(
                NodeProblem::CheckFailed.name(),
                name,
                &format!("the check {view} has failed: {error}"),
                &fix,
            )]
        }
    }
}

async fn query(status: &ClusterStatus, sql: String, cancel: Arc<AtomicBool>) -> Result<Rows> {
    let mut store = status.unbounded_snapshot(None).await?;
    // A check that reads `dbos.problems` must not start the checks again.
    let system = status
        .view
        .with([("problems".to_owned(), Rows::new())].into());
    let (catalog, mut env) = (status.schema.catalog(), status.cluster.txn_env(None));
    env.budget = Budget::until(cancel).with_results(status.cluster.config.result_bytes_max);
    let run = move || {
        let statement = (Arc::new(prepare(&catalog, &sql, &[])?), Vec::new());
        let run = Run {
            system: Some(&*system),
            ..Run::new(&mut store, &mut env, &catalog)
        };
        run.transaction(&[statement])
    };
    let results = spawn_blocking(|| caught(run)).await;
    let results = results.map_err(|_| gone())??;
    Ok(results.into_iter().flat_map(|result| result.rows).collect())
}
