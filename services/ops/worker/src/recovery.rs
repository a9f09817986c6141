//! A worker's background task: recovers the workflows of replicas that will not run again.
//!
//! A restarted replica recovers its own workflows. A replica that scaling has removed cannot, and
//! neither can the extra replica of an update. Every worker looks for their workflows, so no
//! particular process has to survive.
//!
//! A workflow runs only on the code that started it. So the worker also tells `sched.keep_versions`
//! which old versions still have some.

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
        jobs.until_awake().await;
        tokio::time::sleep(POLL).await;
        // The agent reports an unreachable database and a scheduler that is not installed.
        let Ok(services) = services(jobs).await else {
            continue;
        };
        searched.retain(|name, (replicas, at)| {
            services.get(name) == Some(&*replicas) && Instant::now() < *at
        });
        for (name, replicas) in services {
            if searched.contains_key(&name) {
                continue;
            }
            let search = tokio::time::timeout(TIMEOUT, search(jobs, target, &name, &replicas));
            let timed_out = |_| Err(Failure::new("the database does not respond"));
            let pause = search.await.unwrap_or_else(timed_out).unwrap_or_else(|Failure { message, .. }| {
                notify(format!("cannot check the workflows of service {name}, and will try again: {message}"));
                SWEEP
            });
            searched.insert(name, (replicas, Instant::now() + pause));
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

/// Returns the pause until the next search.
async fn search(jobs: &Jobs, target: &Target, name: &str, replicas: &Replicas) -> Result<Duration> {
    let database = database_name(name);
    if jobs
        .client()
        .read_all(HAS_DATABASE, &[&database])
        .await?
        .is_empty()
    {
        return Ok(SWEEP);
    }
    let connect = || db::connect_to_database(target, Some(&database));
    let schemas = workflows::schemas(&connect().await?).await;
    let mut all = Vec::new();
    for schema in schemas.map_err(failure)? {
        let names = (database.as_str(), schema.as_str());
        let client = connection(connect().await?, target, names, Caller::Unattended).await?;
        match Workflows::open(client, &schema).await {
            // The application is still running its first migrations.
            Err(Error::OldSchema { .. }) => {}
            opened => all.push(opened.map_err(failure)?),
        }
    }
    for workflows in &all {
        recover_retired(jobs, workflows, replicas).await?;
    }
    keep_versions(jobs, name, &all).await
}

async fn keep_versions(jobs: &Jobs, name: &str, all: &[Workflows]) -> Result<Duration> {
    let (mut groups, mut described) = (Vec::new(), Vec::new());
    for workflows in all {
        for mut group in workflows.unfinished().await.map_err(failure)? {
            let instance = group
                .executor
                .as_deref()
                .and_then(|id| instance_name(id, jobs.pool()));
            let instance = instance.filter(|own| {
                own.rsplit_once('-')
                    .is_some_and(|(service, _)| service == name)
            });
            described.push(serde_json::json!({
                "application_version": group.application_version, "instance": instance,
                "at_ms": group.at_ms, "is_latest": group.is_latest,
            }));
            // A process outside the service may still run its own workflows.
            group.is_pending &= instance.is_some();
            groups.push((workflows, group));
        }
    }
    let (sql, described) = (
        "SELECT sched.keep_versions($1, $2, $3::text::jsonb)",
        serde_json::json!(described).to_string(),
    );
    let orphans: Option<Vec<i64>> = jobs.call(sql, &[&name, &described]).await?;
    for (position, (workflows, group)) in (1..).zip(&groups) {
        if group.is_pending && orphans.iter().any(|all| all.contains(&position)) {
            workflows.recover_version(group).await.map_err(failure)?;
        }
    }
    Ok(if orphans.is_some() { POLL } else { SWEEP })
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
