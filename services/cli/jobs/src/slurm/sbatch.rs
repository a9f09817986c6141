//! `sbatch`. The command line overrides the `SBATCH_` variables, which override the script.

use cli_console::exit::tell;
use dbos_cluster::URL_VARIABLE;
use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::sbatch::{BatchScript, Options, Partition, SBATCH, hostlist, job_of};
use scheduler::jobs::spec::{Environment, Grants, JobSpec};
use scheduler::jobs::{Jobs, failure};

use super::cluster::{Cluster, Node};
use super::variable;
use crate::jobs::job::outcome;

/// The options that a variable can give, each under its own name or under the one after `=`.
const FROM_VARIABLES: &str = "account acctg-freq array=ARRAY_INX batch bb=BURST_BUFFER cluster-constraint \
    clusters constraint container container-id core-spec cpu-freq=CPU_FREQ_REQ cpus-per-gpu delay-boot \
    distribution error exclusive export get-user-env gpu-bind gpu-freq gpus gpus-per-node gpus-per-socket \
    gpus-per-task gres gres-flags hint ignore-pbs input job-name mem=MEM_PER_NODE mem-bind mem-per-cpu \
    mem-per-gpu network no-kill no-requeue open-mode output overcommit partition power profile qos requeue \
    reservation segment=SEGMENT_SIZE signal spread-job switches=REQ_SWITCH thread-spec threads-per-core \
    time=TIMELIMIT tres-bind tres-per-task use-min-nodes wait wait-all-nodes wckey";

/// The options in sbatch(1)'s input variables.
fn from_variables() -> Options {
    let mut options = Options::default();
    if let Some(clusters) = variable("SLURM_CLUSTERS") {
        options.set("clusters", clusters);
    }
    for entry in FROM_VARIABLES.split(' ') {
        let (option, name) = entry.split_once('=').unwrap_or((entry, entry));
        let is_flag = SBATCH
            .flags
            .iter()
            .any(|list| list.split(' ').any(|flag| flag == option));
        let is_off =
            |value: &String| is_flag && ["0", "no", "off"].contains(&&*value.to_lowercase());
        let value = variable(&format!("SBATCH_{}", name.replace('-', "_").to_uppercase()));
        if let Some(value) = value.filter(|value| !is_off(value)) {
            options.set(option, value);
        }
    }
    options
}

/// A job with the pool to submit it to.
type Prepared = (Jobs, JobSpec);

pub async fn run(mut given: Options) -> Result<u8> {
    let (name, script) = match (given.get("wrap"), given.operands.first()) {
        (Some(_), Some(_)) => {
            return Err(Failure::new(
                "Script arguments not permitted with --wrap option",
            ));
        }
        (Some(line), None) => (
            "wrap",
            BatchScript::read("wrap", format!("#!/bin/sh\n{line}\n").as_bytes())?,
        ),
        (None, None) => ("sbatch", BatchScript::read("sbatch", std::io::stdin())?),
        (None, Some(path)) => {
            let file = std::fs::File::open(path)
                .map_err(|error| Failure::new(format!("Unable to open file {path}: {error}")))?;
            (&**path, BatchScript::read(path, file)?)
        }
    };
    // A worker may put its copy of the script beside this path.
    let name = name
        .strip_prefix("/dev/")
        .map_or(name.into(), |own| own.replace('/', "-"));
    given.operands = [std::path::absolute(name)?.display().to_string()]
        .into_iter()
        .chain(given.operands.into_iter().skip(1))
        .collect();
    let given = from_variables().then(&given);
    let mut options = script.directives()?;
    if !options.has("ignore-pbs") && !given.has("ignore-pbs") {
        options = options.then(&script.foreign_directives()?);
    }
    let options = options.then(&given);
    let (jobs, spec) = prepare(&options, Some(&script)).await?;
    spec.tell_of_rules(&jobs).await;
    if options.has("test-only") {
        tell("sbatch: the job is valid, and was not submitted");
        return Ok(0);
    }
    let job_id = jobs.submit(&spec.to_json()).await.map_err(failure)?;
    match jobs.slurm_id(job_id).await {
        id if options.has("parsable") => println!("{id}"),
        id if !options.has("quiet") => println!("Submitted batch job {id}"),
        _ => {}
    }
    if !options.has("wait") {
        return Ok(0);
    }
    let outcome = outcome(&jobs, job_id).await?;
    let sql = "SELECT max(exit_code) AS code FROM sched.attempt WHERE pool = $1 AND cause = 'exit' AND job_id = ANY ( \
        $2::int8 || ARRAY(SELECT gang_id FROM sched.task WHERE pool = $1 AND job_id = $2 AND gang_id IS NOT NULL))";
    let highest = jobs
        .query(sql, &[&job_id])
        .await?
        .pop()
        .and_then(|row| row["code"].as_u64());
    Ok(if outcome.exit_code == 0 {
        0
    } else {
        highest.unwrap_or(1).max(1) as u8
    })
}

/// Refuses a job that the partition's nodes could never run. Without any node, the job waits for one.
pub async fn prepare(options: &Options, script: Option<&BatchScript>) -> Result<Prepared> {
    let cluster = Cluster::read(options.has("partition") || options.has("exclude")).await?;
    let mut known = super::ids::with_computed_dependencies(&cluster, options).await?;
    super::nodes::name_workers(&cluster, &mut known)?;
    let (jobs, mut spec) = job_on(&cluster, &known, script)?;
    if let Some(text) = options.get("dependency") {
        spec.task
            .env
            .insert("SLURM_JOB_DEPENDENCY".into(), text.into());
    }
    spec.add_mounts(jobs.client());
    spec.omit_password(&jobs).await?;
    Ok((jobs, spec))
}

/// As [`prepare`], for options with computed ids and with the names of workers.
fn job_on(cluster: &Cluster, options: &Options, script: Option<&BatchScript>) -> Result<Prepared> {
    let Some(partition) = cluster.chosen(options).first().copied() else {
        let message = format!(
            "invalid partition specified: {}",
            options.get("partition").unwrap_or_default()
        );
        return Err(Failure::new(message)
            .hint("`sinfo` lists them; UPDATE sched.pool SET names = '{main,gpu}' adds names"));
    };
    let all = cluster.nodes(partition.pool);
    let lists = |option, node: &Node| {
        Some(
            hostlist::expand(options.get(option)?)
                .ok()?
                .contains(&node.name),
        )
    };
    let mut nodes = Vec::from_iter(all.iter().filter(|own| {
        lists("nodelist", own) != Some(false) && lists("exclude", own) != Some(true)
    }));
    nodes.retain(|own| {
        options
            .get("constraint")
            .unwrap_or_default()
            .split_terminator(['&', ','])
            .all(|label| own.labels.iter().any(|has| has == label))
    });
    nodes.sort_by_key(|own| std::cmp::Reverse(own.cpus));
    let cpus = nodes.iter().map(|own| own.cpus).collect();
    let mut spec = job_of(
        options,
        script,
        &Partition {
            pool: partition.pool,
            name: partition.name(),
            cpus,
        },
    )?;
    let (task, count) = (&mut spec.task, spec.gang.unwrap_or(1) as usize);
    let (cpus, memory) = (task.cpus.unwrap_or(1), task.memory.unwrap_or(0));
    let labels = task.constraints.clone().unwrap_or_default();
    nodes.retain(|own| {
        own.cpus >= cpus
            && labels.iter().all(|label| own.labels.contains(label))
            && own.memory >= memory
            && task
                .resources
                .iter()
                .all(|(name, need)| own.resources.get(name).unwrap_or(&0) >= need)
    });
    if nodes.len() < count && !all.is_empty() {
        let (memory, found) = (super::format::memory(memory), nodes.len());
        let failure = Failure::new(format!(
            "Requested node configuration is not available: the job needs {count} nodes with {cpus} cpus, {memory} of memory, and its gres and features; {found} nodes have that"
        ));
        if labels.is_empty() {
            return Err(failure);
        }
        return Err(failure.hint(format!(
            "a worker offers features and types with `dbos worker --label {}`",
            labels.join(",")
        )));
    }
    task.sandbox = variable("DBOS_SANDBOX").map(|_| Grants::default());
    // Without the access rules, others may read the job.
    if let Environment::Given(inherited) = &mut spec.environment
        && let Some(url) = inherited.get_mut(URL_VARIABLE)
        && url.contains([':', '='])
    {
        *url = dbos_client::without_password(url);
    }
    Ok((cluster.jobs(partition.pool), spec))
}
