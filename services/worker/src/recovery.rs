//! A worker's background task: recovers the workflows of replicas that will not run again.
//!
//! A restarted replica recovers its own workflows. A replica that scaling has removed cannot, and
//! neither can the extra replica of an update. Every worker looks for their workflows, so no
//! particular process has to survive.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use dbos_cluster::Target;
use dbos_operation::{Failure, Result, db, notify};
use scheduler::jobs::Jobs;
use workflows::{Caller, Error, Workflows, database_name, instance_name};

use crate::workflow::{connection, failure};

/// How often the worker looks for a change of the replicas.
const POLL: Duration = Duration::from_secs(2);
/// How often it searches the services' databases without such a change, and after a failure.
const SWEEP: Duration = Duration::from_secs(60);
/// Bounds the wait for a node that has stopped responding.
const TIMEOUT: Duration = Duration::from_secs(30);

const REPLICAS: &str = "SELECT s.name, r.number, r.job_id FROM sched.service s \
    LEFT JOIN sched.replica r ON r.pool = $1 AND r.name = s.name WHERE s.pool = $1 \
    ORDER BY s.name, r.number";
/// True if the instance `$2` has run, and all its jobs have ended. NULL if it has never run.
const IS_RETIRED: &str = "SELECT bool_and(finished_at IS NOT NULL) AS retired FROM sched.job \
    WHERE pool = $1 AND kind = 'service' AND name = $2";
const HAS_DATABASE: &str = "SELECT 1 FROM pg_database WHERE datname::text = $1";

/// The job id of each replica of a service, by instance name.
type Replicas = BTreeMap<String, i64>;

pub async fn run(jobs: &Jobs, target: &Target) -> Infallible {
    let mut searched: BTreeMap<String, (Replicas, Instant)> = BTreeMap::new();
    loop {
        tokio::time::sleep(POLL).await;
        // The agent reports an unreachable database and a scheduler that is not installed.
        let Ok(services) = services(jobs).await else {
            continue;
        };
        searched.retain(|name, (replicas, at)| {
            services.get(name) == Some(&*replicas) && at.elapsed() < SWEEP
        });
        for (name, replicas) in services {
            if searched.contains_key(&name) {
                continue;
            }
            let search = tokio::time::timeout(TIMEOUT, search(jobs, target, &name, &replicas));
            let timed_out = |_| Err(Failure::new("the database does not respond"));
            if let Err(Failure { message, .. }) = search.await.unwrap_or_else(timed_out) {
                notify(format!(
                    "cannot check the workflows of service {name}, and will try again: {message}"
                ));
            }
            searched.insert(name, (replicas, Instant::now()));
        }
    }
}

async fn services(jobs: &Jobs) -> dbos_client::Result<BTreeMap<String, Replicas>> {
    let mut services: BTreeMap<String, Replicas> = BTreeMap::new();
    for row in jobs.query(REPLICAS, &[]).await? {
        let name = row["name"].as_str().unwrap_or_default();
        let replicas = services.entry(name.into()).or_default();
        if let Some(job_id) = row["job_id"].as_i64() {
            replicas.insert(format!("{name}-{}", row["number"]), job_id);
        }
    }
    Ok(services)
}

async fn search(jobs: &Jobs, target: &Target, name: &str, replicas: &Replicas) -> Result<()> {
    let database = database_name(name);
    if jobs
        .client()
        .read_all(HAS_DATABASE, &[&database])
        .await?
        .is_empty()
    {
        return Ok(());
    }
    let connect = || db::connect_to_database(target, Some(&database));
    let schemas = workflows::schemas(&connect().await?).await;
    for schema in schemas.map_err(failure)? {
        let names = (database.as_str(), schema.as_str());
        let client = connection(connect().await?, target, names, Caller::Unattended).await?;
        match Workflows::open(client, &schema).await {
            // The application is still running its first migrations.
            Err(Error::OldSchema { .. }) => {}
            opened => recover_retired(jobs, &opened.map_err(failure)?, replicas).await?,
        }
    }
    Ok(())
}

async fn recover_retired(jobs: &Jobs, workflows: &Workflows, replicas: &Replicas) -> Result<()> {
    for executor in workflows.busy_executors().await.map_err(failure)? {
        let instance = instance_name(&executor.id, jobs.pool());
        let Some(instance) = instance.filter(|name| !replicas.contains_key(*name)) else {
            continue;
        };
        let rows = jobs.query(IS_RETIRED, &[&instance]).await?;
        if rows.iter().any(|row| row["retired"] == true) {
            let count = workflows.recover(&executor).await.map_err(failure)?;
            notify(format!(
                "enqueued {count} workflows of the removed replica {instance}"
            ));
        }
    }
    Ok(())
}
