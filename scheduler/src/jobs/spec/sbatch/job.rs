//! The job that the options of `sbatch` or `srun` ask for.
//!
//! A job of several nodes is a gang with one member on each worker. All members reserve the same, which
//! is what the node with the most tasks needs.

use std::io::Read;
use std::path::Path;

use dbos_operation::{Failure, Result, notify};
use serde_json::json;

use super::options::{ALIASES, FLAGS, VALUED};
use super::{
    Allocation, HARMLESS, Options, PREFIX, Syntax, apply, header, hostlist, is_listed, pbs, values,
};
use crate::jobs::slurm;
use crate::jobs::spec::script::Script;
use crate::jobs::spec::{BYTES_MAX, JobSpec, Limits, Steps, directory, submission};
use crate::runner::Account;

/// The exit code of `sbatch` and `srun` for an option that they cannot read.
pub const MALFORMED: u8 = 255;

pub const SBATCH: Syntax = Syntax {
    valued: &[VALUED],
    flags: &[FLAGS, "nice"],
    aliases: &[ALIASES],
    has_command: true,
};
pub const SRUN: Syntax = Syntax {
    valued: &[VALUED, "cpu-bind jobid mpi relative wait"],
    flags: &[
        FLAGS,
        "nice exact external-launcher kill-on-bad-exit label overlap preserve-env pty quit-on-interrupt unbuffered whole",
    ],
    aliases: &[
        "E=preserve-env K=kill-on-bad-exit l=label r=relative u=unbuffered cpu_bind=cpu-bind",
        ALIASES,
    ],
    has_command: true,
};

/// The commands themselves read these.
const OTHERS: &str = "distribution exact exclusive ignore-pbs kill-on-bad-exit label mincpus mpi no-kill \
    nodes ntasks overcommit overlap parsable partition preserve-env pty quiet quit-on-interrupt \
    test-only unbuffered wait whole wrap";
const STRICT_VALUES: [&str; 8] = [
    "mem",
    "mem-per-cpu",
    "mem-per-gpu",
    "time",
    "signal",
    "begin",
    "open-mode",
    "nice",
];

/// Where a job goes.
pub struct Partition {
    pub pool: i32,
    pub name: String,
    /// The processors of each worker that the job may use, largest first.
    pub cpus: Vec<u64>,
}

pub fn unix_user() -> String {
    let name = submission::user_name().or_else(Account::own_name);
    name.unwrap_or_else(|| "dbos".into())
}

pub struct BatchScript(Script);

impl BatchScript {
    pub fn read(name: &str, source: impl Read) -> Result<Self> {
        let mut bytes = Vec::new();
        source.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        let script = Script::of(name, name.into(), &bytes)?;
        match script.readable_text().trim_start() {
            "" => Err(Failure::new("Batch script is empty!")),
            text if text.starts_with("#!") => Ok(Self(script)),
            _ => Err(Failure::new(
                "This does not look like a batch script. The first line must start with #!, as in #!/bin/sh",
            )),
        }
    }

    pub fn directives(&self) -> Result<Options> {
        let (text, mut all) = (
            self.0.readable_text().replace('\u{a0}', " "),
            Options::default(),
        );
        for (number, line) in (1..).zip(header(&text)) {
            let words = shlex::split(line.strip_prefix(PREFIX).unwrap_or_default());
            let read = words
                .ok_or_else(|| "a quote is not closed".to_owned())
                .and_then(|words| SBATCH.read(&words));
            let read = read.and_then(|own| match own.operands.first() {
                Some(word) => Err(format!("Invalid directive found in batch script: {word}")),
                None => Ok(own),
            });
            all = all.then(&read.map_err(|problem| {
                Failure::with_code(MALFORMED, format!("line {number}: {problem}"))
            })?);
        }
        Ok(all)
    }

    /// The options in the directives of other schedulers, which Slurm reads too.
    pub fn foreign_directives(&self) -> Result<Options> {
        let text = self.0.readable_text().replace('\u{a0}', " ");
        let mut options = Options::default();
        for (number, line) in (1..).zip(header(&text)) {
            let translated = match line.split_once([' ', '\t']) {
                Some(("#PBS", rest)) => shlex::split(rest)
                    .ok_or_else(|| "a quote is not closed".to_owned())
                    .and_then(|words| pbs::translate(&words, &mut options)),
                Some(("#BSUB", _)) => Err("cannot honour #BSUB".into()),
                _ => Ok(()),
            };
            translated.map_err(|problem| {
                Failure::new(format!("line {number}: {problem}"))
                    .hint("write it as #SBATCH, or skip #PBS and #BSUB lines with --ignore-pbs")
            })?;
        }
        Ok(options)
    }
}

fn honour(
    spec: &mut JobSpec,
    allocation: &mut Allocation,
    (name, value): (&str, &str),
    pool: i32,
) -> Result<(), String> {
    match name {
        "nodelist" => spec.controls.workers = hostlist::expand(value)?,
        "exclude" => spec.controls.exclude = hostlist::expand(value)?,
        "dependency" => values::dependencies(spec, value, &|number| {
            let (its_pool, job_id, index) = slurm::resolve(number);
            (its_pool == pool).then_some((job_id, index))
        })?,
        "mail-type" if value.eq_ignore_ascii_case("none") => {}
        "mail-type" => {
            notify("warning: no mail is sent; `dbos job submit --notify` publishes to a topic")
        }
        "propagate" => drop(Limits::propagated(Some(value))?),
        _ if is_listed(OTHERS, name) || is_listed(HARMLESS, name) => {}
        _ => {
            let cwd = directory(None).map_err(|failure| failure.message)?;
            if !apply(spec, allocation, (name, value), Path::new(&cwd))? {
                return Err("this scheduler cannot honour it".into());
            }
        }
    }
    Ok(())
}

/// The number of nodes, and that of all tasks if an option gives it.
fn shape(
    options: &Options,
    spec: &JobSpec,
    allocation: &Allocation,
    cpus: &[u64],
) -> Result<(u64, Option<u64>), String> {
    options
        .count("cpus-per-task")
        .and(options.count("ntasks-per-node"))?;
    let ((per_task, per_node), tasks) = (allocation.per_node(), options.count("ntasks")?);
    let named = spec.controls.workers.len() as u64;
    let (low, high) = options.nodes()?.unwrap_or((named.max(1), 256));
    let Some(tasks) = tasks else {
        return Ok((low, per_node.map(|own| own * low)));
    };
    let counts = low.min(tasks)..=high.min(tasks).min(256);
    let mut allowed =
        counts.filter(|nodes| per_node.is_none_or(|most| tasks.div_ceil(*nodes) <= most));
    let fits = |nodes: &u64| {
        options.has("overcommit")
            || cpus
                .get(*nodes as usize - 1)
                .is_some_and(|own| tasks.div_ceil(*nodes) * per_task <= *own)
    };
    let nodes = allowed.clone().find(fits).or(allowed.next());
    Ok((
        nodes.ok_or("--ntasks is more than --nodes times --ntasks-per-node")?,
        Some(tasks),
    ))
}

/// Slurm's short form of the tasks on each node, such as `2(x3),1`.
fn tasks_per_node(tasks: u64, nodes: u64) -> String {
    let runs = [
        (tasks / nodes + 1, tasks % nodes),
        (tasks / nodes, nodes - tasks % nodes),
    ];
    let texts = runs
        .into_iter()
        .filter(|run| run.1 > 0)
        .map(|(each, count)| match count {
            1 => each.to_string(),
            _ => format!("{each}(x{count})"),
        });
    Vec::from_iter(texts).join(",")
}

/// Sets what each member reserves, and the variables about it.
fn reserve(
    spec: &mut JobSpec,
    mut allocation: Allocation,
    options: &Options,
    cpus: &[u64],
) -> Result<u64, String> {
    let (nodes, tasks) = shape(options, spec, &allocation, cpus)?;
    if let Some(tasks) = tasks {
        let each = if options.has("overcommit") {
            1
        } else {
            tasks.div_ceil(nodes)
        };
        allocation.apply("ntasks", &each.to_string())?;
    }
    if let Some(gpus) = options
        .get("gpus")
        .filter(|_| !options.has("gpus-per-node"))
    {
        spec.task
            .resources
            .insert("gpu".into(), values::gpus(gpus)?.div_ceil(nodes));
    }
    allocation.complete(spec, false);
    let by_gpus = spec
        .task
        .env
        .get("SLURM_NTASKS")
        .and_then(|each| Some(each.parse::<u64>().ok()? * nodes));
    let tasks = tasks.or(by_gpus);
    for (name, tasks) in ["SLURM_NTASKS", "SLURM_NPROCS"]
        .into_iter()
        .flat_map(|name| Some((name, tasks?)))
    {
        spec.task.set_variable(name, tasks);
    }
    spec.task.set_variable(
        "SLURM_TASKS_PER_NODE",
        tasks_per_node(tasks.unwrap_or(nodes), nodes),
    );
    spec.task.cpus = spec.task.cpus.max(options.count("mincpus")?);
    if options.has("exclusive") {
        // Only a job of a worker's whole size has it alone, so it needs the largest workers.
        let whole = cpus
            .first()
            .ok_or("--exclusive needs a running worker, whose size it takes")?;
        spec.task.cpus = spec.task.cpus.max(Some(*whole));
    }
    Ok(nodes)
}

/// The first operand names the script. Without a script, the job waits for the steps of its client.
pub fn job_of(
    options: &Options,
    script: Option<&BatchScript>,
    partition: &Partition,
) -> Result<JobSpec> {
    let (mut spec, mut allocation) = (JobSpec::new(&options.operands), Allocation::default());
    for name in options.values.keys() {
        let value = options.get(name).unwrap_or_default();
        honour(&mut spec, &mut allocation, (name, value), partition.pool).map_err(|problem| {
            let code = if STRICT_VALUES.contains(&&**name) {
                MALFORMED
            } else {
                1
            };
            Failure::with_code(
                code,
                format!("Invalid --{name} specification \"{value}\": {problem}"),
            )
        })?;
    }
    let nodes = reserve(&mut spec, allocation, options, &partition.cpus).map_err(Failure::new)?;
    if nodes > 1 && options.get("no-kill").is_some_and(|value| value != "off") {
        return Err(Failure::new(
            "this scheduler cannot honour --no-kill for several nodes: a job that loses one ends",
        ));
    }
    if spec.array.is_none() {
        // As in Slurm, a job without indexes waits for the whole array.
        spec.after.append(&mut spec.controls.after_corresponding);
    }
    if nodes > 1 || script.is_none() {
        (spec.gang, spec.controls.spread) = (Some(nodes as u32), nodes > 1);
        spec.controls.steps = Some(if script.is_some() {
            Steps::Leader
        } else {
            Steps::Client
        });
    }
    let last = spec
        .array
        .as_ref()
        .and_then(|array| Some(array.ranges.last()?[1]));
    if last.is_some_and(|last| script.is_none() || last >= slurm::INDEXES as u64) {
        return Err(Failure::new(
            "Invalid job array specification: an array needs sbatch, and indexes below 10000000",
        ));
    }
    if let Some(script) = script {
        script.0.store(&mut spec.task)?;
        let default = if last.is_some() {
            "slurm-%A_%a.out"
        } else {
            "slurm-%j.out"
        };
        let stdout = spec.task.stdout.get_or_insert(default.into());
        spec.task.stderr.get_or_insert(stdout.clone());
    }
    // As Slurm's KillWait.
    spec.controls.grace_s = Some(30.0);
    spec.inherit()?;
    describe(&mut spec, options, partition);
    Ok(spec)
}

fn describe(spec: &mut JobSpec, options: &Options, partition: &Partition) {
    let task = &mut spec.task;
    for (name, value) in [
        ("SLURM_CLUSTER_NAME", Some("dbos")),
        ("SLURM_JOB_PARTITION", Some(&*partition.name)),
        ("SLURM_JOB_USER", Some(&*unix_user())),
        ("SLURM_JOB_ACCOUNT", options.get("account")),
        ("SLURM_JOB_QOS", options.get("qos")),
        ("SLURM_JOB_DEPENDENCY", options.get("dependency")),
        ("SLURM_GPUS_PER_TASK", options.get("gpus-per-task")),
        ("SLURM_OVERCOMMIT", options.get("overcommit").and(Some("1"))),
        ("SLURM_GTIDS", Some("0")),
        ("SLURM_OPEN_MODE", options.get("open-mode")),
    ] {
        value
            .into_iter()
            .for_each(|value| task.set_variable(name, value));
    }
    // The step of an interactive job brings its own.
    let limits = Limits::propagated(options.get("propagate")).ok();
    spec.controls.slurm = Some(json!({
        "limits": limits.filter(|_| task.script.is_some()),
        "stdout": task.stdout, "stderr": task.stderr, "is_batch": task.script.is_some(),
        "account": options.get("account"), "qos": options.get("qos"),
        "tasks": task.env.get("SLURM_NTASKS"), "cpus_per_task": options.get("cpus-per-task"),
    }));
}
