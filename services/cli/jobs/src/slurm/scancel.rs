//! `scancel`. As in Slurm, a job that does not exist or has ended is no error.

use std::collections::BTreeSet;

use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::TaskSignal;
use scheduler::jobs::spec::sbatch::{Options, Syntax};
use serde_json::json;

use super::cluster::Cluster;
use super::records::{Query, Selector, states};

const FILTERS: &str = "account name nodelist partition qos state user";
pub const SYNTAX: Syntax = Syntax {
    valued: &[FILTERS, "clusters signal"],
    flags: &["batch ctld full hurry me quiet"],
    aliases: &[
        "A=account n=name w=nodelist p=partition q=qos t=state u=user M=clusters s=signal b=batch",
        "f=full H=hurry Q=quiet jobname=name",
    ],
    has_command: false,
};
const KILL: i32 = 9;

pub async fn run(options: &Options) -> Result<()> {
    let wanted = states(options, "state")?;
    let cluster = Cluster::connect().await?;
    let mut jobs = Selector::all_of(&cluster, &options.operands).await?;
    let is_filtered = FILTERS
        .split(' ')
        .chain(["me"])
        .any(|name| options.has(name));
    // An empty variable in place of an id must not select all jobs.
    if jobs.is_empty() && !(is_filtered && options.operands.is_empty()) {
        return Err(Failure::new("No job identification provided"));
    }
    let signal = options.get("signal").map(|own| {
        TaskSignal::number_of(own).map_err(|_| Failure::new(format!("Unknown job signal: {own}")))
    });
    let signal = signal.transpose()?.filter(|number| *number != KILL);
    if is_filtered {
        let is_partial = wanted.is_some()
            || options.has("nodelist")
            || jobs.iter().any(|own| own.tasks.is_some());
        let mut records = Query {
            options,
            jobs,
            ended_since_s: None,
        }
        .read(&cluster)
        .await?;
        records.retain(|own| {
            wanted
                .as_ref()
                .is_none_or(|all| all.contains(&own.slurm_state()))
        });
        records.dedup_by(|a, b| !is_partial && (a.pool, a.job_id) == (b.pool, b.job_id));
        let selector = |own: super::records::Record| Selector {
            pool: own.pool,
            job_id: own.job_id,
            tasks: Some(own.ranges).filter(|all| is_partial && !all.is_empty()),
        };
        jobs = records.into_iter().map(selector).collect();
    }
    stop(&cluster, options, jobs, signal).await
}

async fn stop(
    cluster: &Cluster,
    options: &Options,
    mut jobs: Vec<Selector>,
    signal: Option<i32>,
) -> Result<()> {
    // The newest go first, so that a cancel starts no job that it is about to cancel.
    jobs.sort_by_key(|own| own.job_id);
    let to = if options.has("full") {
        "all"
    } else if options.has("batch") {
        "first"
    } else {
        "steps"
    };
    let pools = BTreeSet::from_iter(jobs.iter().map(|job| job.pool));
    let mut result = Ok(());
    for Selector {
        pool,
        job_id,
        tasks,
    } in jobs.into_iter().rev()
    {
        let (pool, arguments) = (
            cluster.jobs(pool),
            json!({"tasks": tasks, "number": signal, "to": to}),
        );
        let done = match (signal, tasks) {
            (Some(_), _) => pool.control(job_id, "signal", &arguments).await,
            (None, Some(_)) => pool.control(job_id, "cancel tasks", &arguments).await,
            (None, None) => pool.cancel(job_id).await.map(drop),
        };
        if let Err(error) = done
            && ![
                Some(sqlstate::NO_DATA_FOUND),
                Some(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE),
            ]
            .contains(&error.sqlstate())
        {
            result = Err(error.into());
        }
    }
    // Without a worker, nobody else finishes a large cancel.
    for pool in pools {
        cluster.jobs(pool).notice_lost_workers().await?;
    }
    result
}
