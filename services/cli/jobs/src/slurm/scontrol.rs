//! `scontrol show`, `ping`, `hold`, `release`, `requeue` and `update`.

use std::collections::BTreeMap;

use dbos_operation::{Failure, Result};
use dbos_text::escape;
use scheduler::jobs::spec::sbatch::{Options, Syntax, hostlist, values};
use scheduler::jobs::{failure, slurm};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::records::{INVALID_ID, Query, Selector};
use super::{nodes, sinfo, squeue};

pub const SYNTAX: Syntax = Syntax {
    valued: &["clusters"],
    flags: &["all details local oneliner quiet"],
    aliases: &["M=clusters a=all d=details o=oneliner Q=quiet h=help"],
    has_command: false,
};
/// The lines of an object. A value in lower case names a field.
const JOB: &str = "JobId=jobidraw ArrayJobId=arrayjobid ArrayTaskId=arraytaskid JobName=name
    UserId=user
    Priority=priority Nice=nice Account=account QOS=qos
    JobState=state Reason=reason Dependency=dependency
    Requeue=requeue Restarts=restartcnt ExitCode=exitcode
    RunTime=elapsed TimeLimit=timelimit
    SubmitTime=submit
    StartTime=starttime EndTime=endtime
    Partition=partition
    NodeList=nodelist
    NumNodes=nnodes NumCPUs=ncpus NumTasks=numtasks CPUs/Task=mincpus
    TRES=alloctres
    MinMemoryNode=minmemory
    Features=feature
    Command=command
    WorkDir=workdir
    Comment=comment
    StdErr=stderr
    StdOut=stdout";
const NODE: &str = "NodeName=nodelist
    CPUAlloc=busy CPUTot=cpus
    AvailableFeatures=features
    Gres=gres
    NodeAddr=nodeaddr
    RealMemory=memory AllocMem=allocmem
    State=state
    Partitions=partitionname
    Reason=reason";
const PARTITION: &str = "PartitionName=partitionname
    Default=default
    DefaultTime=NONE MaxNodes=256 MaxTime=UNLIMITED
    Nodes=nodelist
    State=UP TotalCPUs=total TotalNodes=nodes";

pub async fn run(options: &Options) -> Result<()> {
    let (verb, rest) = options
        .operands
        .split_first()
        .ok_or_else(|| Failure::new("expected show, ping, hold, release, requeue or update"))?;
    let actions: &[&str] = match &*verb.to_lowercase() {
        "show" => return show(options, rest).await,
        "update" => return update(rest).await,
        "ping" => return ping().await,
        "hold" | "uhold" => &["hold"],
        "release" => &["release"],
        "requeue" => &["requeue"],
        "requeuehold" => &["hold", "requeue"],
        _ => return Err(Failure::new(format!("invalid keyword: {verb}"))),
    };
    let ids = Vec::from_iter(
        rest.iter()
            .map(|own| own.to_lowercase().replace("jobid=", "")),
    );
    let cluster = Cluster::connect().await?;
    let jobs = selected(&cluster, &ids, actions != ["requeue"]).await?;
    let mut result = Ok(());
    for (job, action) in jobs
        .iter()
        .flat_map(|job| actions.iter().map(move |action| (job, action)))
    {
        result = result.and(
            cluster
                .jobs(job.pool)
                .control(job.job_id, action, &json!({"tasks": job.tasks}))
                .await,
        );
    }
    result.map_err(failure)
}

async fn ping() -> Result<()> {
    let cluster = Cluster::connect().await;
    let state = if cluster.is_ok() { "UP" } else { "DOWN" };
    println!("Slurmctld(primary) at dbos is {state}");
    cluster.map(drop)
}

async fn selected(cluster: &Cluster, ids: &[String], needs_whole: bool) -> Result<Vec<Selector>> {
    match Selector::all_of(cluster, ids).await? {
        jobs if jobs.is_empty() => Err(Failure::new(INVALID_ID)),
        jobs if needs_whole && jobs.iter().any(|own| own.tasks.is_some()) => {
            Err(Failure::new("this applies only to a whole array"))
        }
        jobs => Ok(jobs),
    }
}

/// `value` returns None for a pair that the object lacks.
fn print(options: &Options, template: &str, value: impl Fn(&str) -> Option<String>) {
    let pair = |word: &str| match word.split_once('=')? {
        (key, name) if name.starts_with(char::is_lowercase) => {
            let text = escape::line(&value(name)?);
            // Such a name would pass for a further pair.
            Some(format!(
                "{key}={}",
                if text.contains(' ') || name == "name" {
                    text.replace('=', "\\x3d")
                } else {
                    text
                }
            ))
        }
        _ => Some(word.to_owned()),
    };
    let lines = template
        .lines()
        .filter_map(|line| line.split(' ').filter_map(pair).reduce(|a, b| a + " " + &b));
    let (between, end) = if options.has("oneliner") {
        (" ", "")
    } else {
        ("\n   ", "\n")
    };
    println!("{}{end}", Vec::from_iter(lines).join(between));
}

async fn show(options: &Options, words: &[String]) -> Result<()> {
    let words = Vec::from_iter(words.iter().flat_map(|own| own.splitn(2, '=')));
    let (entity, name) = (
        words.first().unwrap_or(&"").to_lowercase(),
        words.get(1).copied(),
    );
    let hosts = || {
        let list = name
            .map(String::from)
            .or_else(|| super::variable("SLURM_JOB_NODELIST"));
        hostlist::expand(&list.ok_or_else(|| Failure::new("host list is empty"))?)
            .map_err(Failure::new)
    };
    match entity.trim_end_matches('s') {
        "hostname" => hosts()?
            .iter()
            .for_each(|host| println!("{}", escape::line(host))),
        "hostlist" => println!("{}", escape::line(&hostlist::compress(&hosts()?))),
        "job" | "jobid" => show_jobs(options, name).await?,
        "node" => show_nodes(options, name.map(nodes::workers).transpose()?).await?,
        "part" | "partition" => show_partitions(options, name).await?,
        "config" => {
            let (indexes, age) = (
                slurm::INDEXES.to_string(),
                format!("{} sec", squeue::MIN_JOB_AGE_S),
            );
            for (key, value) in [
                ("ClusterName", "dbos"),
                ("KillWait", "30 sec"),
                ("MaxArraySize", &indexes),
                ("MinJobAge", &age),
                ("SLURM_VERSION", super::VERSION),
            ] {
                println!("{key:<23} = {value}");
            }
        }
        _ => {
            return Err(Failure::new(format!(
                "invalid entity: {entity}; expected job, node, partition, config, hostnames or hostlist"
            )));
        }
    }
    Ok(())
}

async fn show_jobs(options: &Options, id: Option<&str>) -> Result<()> {
    let cluster = Cluster::connect().await?;
    let jobs = match id {
        Some(id) => selected(&cluster, &[id.into()], false).await?,
        None => Vec::new(),
    };
    let ended_since_s = Some(id.map_or_else(squeue::recently, |_| 0.0));
    let records = Query {
        options,
        jobs,
        ended_since_s,
    }
    .read(&cluster)
    .await?;
    if records.is_empty() && id.is_some() {
        return Err(Failure::new(INVALID_ID));
    } else if records.is_empty() {
        println!("No jobs in the system");
    }
    for record in records {
        print(options, JOB, |name| {
            match (name, record.field(name, false)) {
                ("arrayjobid" | "arraytaskid", _) if record.ranges.is_empty() => None,
                ("comment" | "stdout" | "stderr", own) | (_, own @ Some(_)) => own,
                ("starttime" | "endtime", None) => Some("Unknown".into()),
                ("nodelist", None) => Some(String::new()),
                _ => Some("(null)".into()),
            }
        });
    }
    Ok(())
}

async fn show_nodes(options: &Options, names: Option<Vec<String>>) -> Result<()> {
    let cluster = Cluster::connect().await?;
    if let Some(name) = names
        .iter()
        .flatten()
        .find(|name| cluster.workers.iter().all(|own| own.name != **name))
    {
        return Err(Failure::new(format!("Node {name} not found")));
    }
    for partition in &cluster.partitions {
        for node in cluster
            .nodes(partition.pool)
            .into_iter()
            .filter(|own| names.as_ref().is_none_or(|all| all.contains(&own.name)))
        {
            print(options, NODE, |name| match name {
                "reason" => node.drain_reason.clone(),
                "busy" => Some((node.cpus - node.free_cpus).to_string()),
                "state" => Some(
                    node.states()[1]
                        .replace("drained", "idle+drain")
                        .replace("draining", "mixed+drain")
                        .to_uppercase(),
                ),
                _ => Some(sinfo::field(name, partition, &[node])),
            });
        }
    }
    Ok(())
}

async fn show_partitions(options: &Options, name: Option<&str>) -> Result<()> {
    let (cluster, mut filter) = (Cluster::connect().await?, Options::default());
    name.into_iter()
        .for_each(|name| filter.set("partition", name));
    if cluster.chosen(&filter).is_empty() {
        return Err(Failure::new(format!(
            "Partition {} not found",
            name.unwrap_or_default()
        )));
    }
    for partition in cluster.chosen(&filter) {
        let nodes = cluster.nodes(partition.pool);
        print(options, PARTITION, |name| {
            Some(match name {
                "default" => if partition.pool == 0 { "YES" } else { "NO" }.into(),
                "total" => nodes.iter().map(|own| own.cpus).sum::<u64>().to_string(),
                _ => sinfo::field(name, partition, &nodes),
            })
        });
    }
    Ok(())
}

/// A key of `sched.modify` with its value. `limit_s` is the present time limit.
fn change(key: &str, value: &str, limit_s: Option<f64>) -> Result<(&'static str, Value), String> {
    let seconds = |text| values::time_limit(text).map(|own| own.map(|limit| limit.as_secs_f64()));
    Ok(match key {
        "name" | "jobname" => ("name", value.into()),
        "comment" => ("comment", value.into()),
        "priority" => (
            "priority",
            Some(values::count(value)?)
                .filter(|own| *own > 0)
                .ok_or("use scontrol hold")?
                .into(),
        ),
        "nice" => ("priority", (-values::nice(value)?).into()),
        "starttime" => ("at", values::begin(value)?.into()),
        "arraytaskthrottle" => (
            "throttle",
            Some(values::count(value)?).filter(|own| *own > 0).into(),
        ),
        "minmemorynode" => ("memory", values::memory(value)?.into()),
        "timelimit" if !value.starts_with(['+', '-']) => ("time_limit_s", seconds(value)?.into()),
        "timelimit" | "timelimit+" | "timelimit-" => {
            let sign = if key.ends_with('-') || value.starts_with('-') {
                -1.0
            } else {
                1.0
            };
            let step = seconds(value.trim_start_matches(['+', '-']))?.unwrap_or(0.0);
            (
                "time_limit_s",
                (limit_s.ok_or("the job has no time limit")? + sign * step).into(),
            )
        }
        _ => return Err("Update of this parameter is not supported".into()),
    })
}

async fn update(words: &[String]) -> Result<()> {
    let pairs = words
        .iter()
        .map(|word| word.split_once('=').unwrap_or((word, "")));
    let (mut pairs, cluster) = (
        BTreeMap::from_iter(pairs.map(|(key, value)| (key.to_lowercase(), value))),
        Cluster::connect().await?,
    );
    if let Some(names) = pairs.remove("nodename").or_else(|| pairs.remove("node")) {
        let reason = match (
            pairs.remove("state").map(str::to_lowercase).as_deref(),
            pairs.remove("reason"),
            pairs.len(),
        ) {
            (Some("drain"), reason @ Some(_), 0) => reason,
            (Some("resume" | "undrain" | "idle"), _, 0) => None,
            _ => {
                return Err(Failure::new(
                    "expected State=DRAIN with a Reason, or State=RESUME",
                ));
            }
        };
        for name in nodes::workers(names)? {
            let node = cluster.workers.iter().rfind(|own| own.name == name);
            let node =
                node.ok_or_else(|| Failure::new(format!("Invalid node name specified: {name}")))?;
            cluster
                .jobs(node.pool)
                .drain(node.worker_id, reason)
                .await?;
        }
        return Ok(());
    }
    let ids = pairs
        .remove("jobid")
        .or_else(|| pairs.remove("job"))
        .unwrap_or_default();
    for job in selected(&cluster, &[ids.into()], true).await? {
        let jobs = cluster.jobs(job.pool);
        let limit_s = jobs.describe(job.job_id, None, 1).await?["time_limit_s"].as_f64();
        let one = |(key, value): (&String, &&str)| {
            change(key, value, limit_s)
                .map_err(|problem| Failure::new(format!("{problem}: {key}={value}")))
        };
        let changes = pairs.iter().map(one).collect::<Result<Value>>()?;
        jobs.control(job.job_id, "modify", &changes)
            .await
            .map_err(failure)?;
    }
    Ok(())
}
