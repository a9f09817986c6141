//! `squeue`.

use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::sbatch::{Options, Syntax};

use super::cluster::Cluster;
use super::format::{Fields, print_header, print_line};
use super::records::{INVALID_ID, Query, Record, Selector, states};

pub const SYNTAX: Syntax = Syntax {
    valued: &["account clusters format Format jobs name nodelist partition qos sort states user"],
    flags: &["all array local long me noconvert noheader start"],
    aliases: &[
        "A=account M=clusters o=format O=Format j=jobs n=name w=nodelist p=partition q=qos S=sort",
        "t=states u=user a=all r=array l=long h=noheader users=user partitions=partition",
    ],
    has_command: false,
};
const FIELDS: Fields = Fields(
    "i:jobid:JOBID A:jobidraw:JOBID F:arrayjobid:ARRAY_JOB_ID K:arraytaskid:ARRAY_TASK_ID j:name:NAME \
     u:username:USER P:partition:PARTITION a:account:ACCOUNT q:qos:QOS k:comment:COMMENT o:command:COMMAND \
     Z:workdir:WORK_DIR :stdout:STDOUT :stderr:STDERR T:state:STATE t:statecompact:ST r:reason:REASON \
     R:reasonlist:NODELIST(REASON) N:nodelist:NODELIST E:dependency:DEPENDENCY p:priority:PRIORITY \
     Q:prioritylong:PRIORITY y:nice:NICE D:numnodes:NODES C:numcpus:CPUS c:mincpus:MIN_CPUS :numtasks:TASKS \
     m:minmemory:MIN_MEMORY f:feature:FEATURES b:tres-per-node:TRES_PER_NODE :tres-alloc:TRES_ALLOC \
     M:timeused:TIME l:timelimit:TIME_LIMIT L:timeleft:TIME_LEFT V:submittime:SUBMIT_TIME \
     S:starttime:START_TIME e:endtime:END_TIME :cluster:CLUSTER :exit_code:EXIT_CODE :requeue:REQUEUE \
     :restartcnt:RESTART_COUNT :cpus-per-task:CPUS_PER_TASK",
);
const DEFAULT: &str = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";
const LONG: &str = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R";
const START: &str = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %R";
/// How long a job that has ended stays in the queue's listings.
pub const MIN_JOB_AGE_S: i64 = 300;

pub fn recently() -> f64 {
    (chrono::Utc::now().timestamp() - MIN_JOB_AGE_S) as f64
}

pub async fn run(options: &Options) -> Result<()> {
    if let Some(word) = options.operands.first() {
        return Err(Failure::new(format!("Unrecognized option: {word}")));
    }
    let wanted = states(options, "states")?.or(options.has("start").then(|| vec!["PENDING"]));
    let cluster = Cluster::connect().await?;
    let lists = options.values.get("jobs").map_or(&[][..], |lists| lists);
    let jobs = Selector::all_of(&cluster, lists).await?;
    let ended_since_s = wanted
        .as_ref()
        .map(|_| if jobs.is_empty() { recently() } else { 0.0 });
    let query = Query {
        options,
        jobs,
        ended_since_s,
    };
    let mut records = query.read(&cluster).await?;
    if let ([only], []) = (&query.jobs[..], &records[..]) {
        let sql = "SELECT 1 FROM sched.job WHERE pool = $1 AND job_id = $2";
        cluster
            .jobs(only.pool)
            .query(sql, &[&only.job_id])
            .await?
            .pop()
            .ok_or_else(|| Failure::new(INVALID_ID))?;
    }
    records.retain(|own| {
        wanted
            .as_ref()
            .is_none_or(|all| all.contains(&own.slurm_state()))
    });
    sort(&mut records, options.get("sort").unwrap_or("P,t,-p"))?;
    let default = if options.has("long") {
        LONG
    } else if options.has("start") {
        START
    } else {
        DEFAULT
    };
    let columns = FIELDS.columns("squeue", options, default);
    let print = |record: &Record| {
        print_line(&columns, |column| {
            record
                .field(column.name, true)
                .unwrap_or_else(|| absent(column.name).into())
        })
    };
    print_header(&columns, options);
    for record in &records {
        if options.has("array") {
            record.expanded().for_each(|task| print(&task));
        } else {
            print(record);
        }
    }
    Ok(())
}

fn absent(name: &str) -> &'static str {
    match name {
        "nodelist" | "reasonlist" => "",
        "arraytaskid" | "starttime" | "endtime" | "tres-per-node" => "N/A",
        _ => "(null)",
    }
}

fn sort(records: &mut [Record], keys: &str) -> Result<()> {
    for key in keys.rsplit(',') {
        let found = FIELDS.find(key.trim_start_matches(['+', '-']));
        let name = found
            .ok_or_else(|| Failure::new(format!("Invalid sort specification: {key}")))?
            .0;
        let value = |own: &Record| {
            let text = own.field(name, false).unwrap_or_default();
            let number = match name {
                "jobid" => Some(own.job_id),
                "minmemory" => own.memory.map(u64::cast_signed),
                "priority" | "prioritylong" if own.held == Some(true) => None,
                "timeused" | "timelimit" | "timeleft" => {
                    text.replace(['-', ':'], "").parse().ok().or(Some(i64::MAX))
                }
                _ => text.parse().ok(),
            };
            (
                number,
                own.ranges.first().copied().filter(|_| name == "jobid"),
                text,
            )
        };
        if key.starts_with('-') {
            records.sort_by_cached_key(|own| std::cmp::Reverse(value(own)));
        } else {
            records.sort_by_cached_key(value);
        }
    }
    Ok(())
}
