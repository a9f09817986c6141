//! `srun`. Inside a job it starts a step. Outside, it first submits a job for that step.

use std::cell::Cell;
use std::fs::File;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use cli_console::exit::tell;
use dbos_operation::{Failure, Result};
use scheduler::jobs::slurm;
use scheduler::jobs::spec::sbatch::{MALFORMED, Options, values};
use scheduler::jobs::spec::{Environment, JobSpec, Limits, with_user};
use scheduler::steps::{Input, Launch, Place, Step, Task, is_rank_variable};

use super::layout::{Allocation, Layout};
use crate::jobs::interactive::{Granted, with_job};

/// These would change what a step does.
const REFUSED: &str =
    "array bb bbf container container-id export-file gid nodefile test-only uid wrap";
const REFUSED_IN_JOB: &str = "begin deadline dependency hold signal";
/// What `--export=NONE` leaves of the environment.
const ALWAYS_EXPORTED: [&str; 4] = ["SLURM", "DBOS", "PGOPTIONS", "CUDA_VISIBLE_DEVICES"];

pub async fn run(options: Options) -> Result<u8> {
    let current = Allocation::current();
    let refused = REFUSED
        .split(' ')
        .chain(current.iter().flat_map(|_| REFUSED_IN_JOB.split(' ')));
    let conditional = [
        (
            "jobid",
            vec![
                current
                    .as_ref()
                    .and_then(|own| own.get("SLURM_JOB_ID"))
                    .unwrap_or_default(),
            ],
        ),
        (
            "mpi",
            vec![
                "none", "pmi", "pmi2", "pmix", "pmix_v2", "pmix_v3", "pmix_v4", "pmix_v5",
            ],
        ),
    ];
    let unmet = conditional
        .iter()
        .filter(|(name, allowed)| options.get(name).is_some_and(|own| !allowed.contains(&own)));
    if let Some(name) = refused
        .chain(unmet.map(|own| own.0))
        .find(|name| options.has(name))
    {
        return Err(Failure::new(format!(
            "this scheduler cannot honour --{name}={}",
            options.get(name).unwrap_or_default()
        )));
    } else if options.operands.is_empty() {
        return Err(Failure::new("No command given to execute."));
    }
    if let Some(allocation) = current {
        let (launch, limit) = (
            inherited(&options)?,
            options.get("time").map_or(Ok(None), values::time_limit),
        );
        let time_limit = limit.map_err(|problem| {
            Failure::with_code(
                MALFORMED,
                format!("Invalid --time specification: {problem}"),
            )
        })?;
        return start(
            &options,
            &allocation,
            Step {
                launch,
                time_limit,
                is_sandboxed: super::variable("DBOS_SANDBOX").is_some(),
                ..Step::default()
            },
        )
        .await;
    }
    in_own_job(options).await
}

async fn in_own_job(mut options: Options) -> Result<u8> {
    let (jobs, spec) = super::sbatch::prepare(&options, None).await?;
    let (task, name) = (spec.task.clone(), spec.name.clone());
    let is_sandboxed = spec.gang > Some(1) && jobs.has_sandbox_rule().await?;
    // The job has applied these, and its nodes have other names inside.
    options
        .values
        .retain(|name, _| !["nodelist", "exclude"].contains(&&**name));
    with_job(&jobs, spec, async |Granted { job_id, peers, key }| {
        let mut variables = task.env;
        variables.insert(
            "SLURM_JOB_ID".into(),
            jobs.slurm_id(job_id).await.to_string(),
        );
        variables.insert(
            "SLURM_JOB_NAME".into(),
            name.unwrap_or_else(|| task.command[0].rsplit('/').take(1).collect()),
        );
        let allocation = Allocation {
            names: slurm::node_names(&peers),
            addresses: peers.split(',').map(|peer| Some(peer.into())).collect(),
            size: [
                task.cpus.unwrap_or(1),
                task.resources.get("gpu").copied().unwrap_or(0),
            ]
            .map(|own| own as usize),
            steps_file: None,
            key,
            variables,
        };
        start(
            &options,
            &allocation,
            Step {
                launch: Launch {
                    owns_job: true,
                    ..Launch::default()
                },
                is_sandboxed,
                ..Step::default()
            },
        )
        .await
    })
    .await
}

/// A step inside a job gets the directory and the environment of this process.
fn inherited(options: &Options) -> Result<Launch> {
    let mut exported = JobSpec::default();
    values::export(&mut exported, options.get("export").unwrap_or("ALL")).map_err(Failure::new)?;
    let is_kept = |name: &[u8]| {
        exported.environment != Environment::Worker
            || ALWAYS_EXPORTED
                .iter()
                .any(|own| name.starts_with(own.as_bytes()))
    };
    let kept = std::env::vars_os().filter(|(name, value)| {
        let name = name.as_encoded_bytes();
        is_kept(name) && !is_rank_variable(name, value.as_encoded_bytes())
    });
    Ok(Launch {
        cwd: Some(std::path::absolute(options.get("chdir").unwrap_or("."))?),
        environment: Some(kept.collect()),
        variables: exported.task.env.into_iter().collect(),
        ..Launch::default()
    })
}

/// Where one of a task's streams goes.
#[derive(Clone)]
enum Route {
    Client,
    /// All tasks share the file, so this process opens it.
    Shared(PathBuf),
    OnNode(PathBuf),
}

/// The routes of standard input, output and error.
fn routes(
    options: &Options,
    job: &Allocation,
    step_id: u64,
    (node, rank): (usize, usize),
) -> [Route; 3] {
    let route = |pattern: Option<&str>| {
        let pattern = match pattern.map(|own| (own, own.parse::<usize>())) {
            None | Some(("all", _)) => return Route::Client,
            Some((_, Ok(only))) if only == rank => return Route::Client,
            Some(("none", _) | (_, Ok(_))) => return Route::OnNode("/dev/null".into()),
            Some((pattern, _)) => with_user(pattern),
        };
        let is_own = Cell::new(false);
        let name = slurm::expand(&pattern, |letter, width| {
            is_own.set(is_own.get() || "tnN".contains(letter));
            let text = match letter {
                'j' => job.get("SLURM_JOB_ID")?.into(),
                'J' => return Some(format!("{:0>width$}.{step_id}", job.get("SLURM_JOB_ID")?)),
                'A' => job
                    .get("SLURM_ARRAY_JOB_ID")
                    .or(job.get("SLURM_JOB_ID"))?
                    .into(),
                'a' => job
                    .get("SLURM_ARRAY_TASK_ID")
                    .unwrap_or(slurm::NO_INDEX)
                    .into(),
                's' => step_id.to_string(),
                't' => rank.to_string(),
                'n' => node.to_string(),
                'N' => return job.names.get(node).cloned(),
                'x' => return Some(job.get("SLURM_JOB_NAME")?.replace('/', "_")),
                _ => return None,
            };
            Some(format!("{text:0>width$}"))
        });
        if is_own.get() {
            Route::OnNode(name.into())
        } else {
            Route::Shared(name.into())
        }
    };
    let default = options.has("pty").then_some("0");
    let output = options.get("output").or(default);
    [
        options.get("input").or(default),
        output,
        options.get("error").or(output),
    ]
    .map(route)
}

fn appends(options: &Options, job: &Allocation) -> bool {
    options
        .get("open-mode")
        .or(job.get("SLURM_OPEN_MODE"))
        .is_some_and(|mode| mode.starts_with(['a', 'A']))
}

/// `--wait`, where 0 stands for no limit.
fn wait_for_rest(options: &Options) -> Result<Option<Duration>> {
    let seconds = options.get("wait").map_or(Ok(0), values::count);
    let seconds = seconds
        .map_err(|problem| Failure::new(format!("Invalid --wait specification: {problem}")))?;
    Ok((seconds > 0).then(|| Duration::from_secs(seconds)))
}

fn joined(items: impl Iterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.map(|own| own.to_string())).join(",")
}

fn places(options: &Options, job: &Allocation, layout: &Layout) -> Vec<Place> {
    let place = |(at, (node, ranks, gpus)): (usize, &(usize, Vec<usize>, Vec<usize>))| {
        let task = |(local, rank): (usize, &usize)| {
            let [input, stdout, stderr] =
                routes(options, job, layout.step_id, (*node, *rank)).map(|route| match route {
                    Route::OnNode(path) => Some(path),
                    Route::Client | Route::Shared(_) => None,
                });
            let mut variables = vec![
                ("SLURM_PROCID", rank.to_string()),
                ("SLURM_LOCALID", local.to_string()),
                ("SLURM_NODEID", at.to_string()),
                ("SLURM_GTIDS", joined(ranks.iter())),
            ];
            variables.extend(
                (job.names.len() > 1).then(|| ("SLURMD_NODENAME", job.names[*node].clone())),
            );
            let own = layout
                .gpus_per_task
                .map_or(&gpus[..], |each| &gpus[local * each..][..each]);
            Task {
                rank: *rank,
                variables: variables
                    .into_iter()
                    .map(|(name, value)| (name.into(), value))
                    .collect(),
                gpus: (!own.is_empty()).then(|| own.to_vec()),
                input: input.map_or(Input::Client, Input::File),
                files: [stdout, stderr],
                appends: appends(options, job),
            }
        };
        Place {
            name: job.names[*node].clone(),
            address: job.addresses[*node].clone(),
            tasks: ranks.iter().enumerate().map(task).collect(),
        }
    };
    layout.nodes.iter().enumerate().map(place).collect()
}

fn step_variables(options: &Options, step_id: u64, places: &[Place]) -> Vec<(String, String)> {
    let counts = Vec::from_iter(places.iter().map(|place| place.tasks.len()));
    let runs = counts.chunk_by(|a, b| a == b).map(|run| match run {
        [only] => only.to_string(),
        _ => format!("{}(x{})", run[0], run.len()),
    });
    let all = [
        ("STEP_ID STEPID", Some(step_id.to_string())),
        (
            "STEP_NUM_TASKS NTASKS NPROCS",
            Some(counts.iter().sum::<usize>().to_string()),
        ),
        ("STEP_NUM_NODES NNODES", Some(places.len().to_string())),
        ("STEP_TASKS_PER_NODE TASKS_PER_NODE", Some(joined(runs))),
        (
            "STEP_NODELIST",
            Some(joined(places.iter().map(|place| &place.name))),
        ),
        (
            "CPUS_PER_TASK",
            options.get("cpus-per-task").map(Into::into),
        ),
    ];
    let named = all
        .iter()
        .flat_map(|(names, value)| names.split(' ').map(move |name| (name, value)));
    let kept = named.filter(|(name, _)| !options.has("preserve-env") || !name.starts_with('N'));
    kept.filter_map(|(name, value)| Some((format!("SLURM_{name}"), value.clone()?)))
        .collect()
}

async fn start(options: &Options, job: &Allocation, mut step: Step) -> Result<u8> {
    step.launch.limits = Limits::propagated(options.get("propagate"))
        .map_err(|problem| Failure::new(format!("Invalid --propagate specification: {problem}")))?;
    let layout = job.lay_out(options).await?;
    step.places = places(options, job, &layout);
    step.launch
        .variables
        .extend(step_variables(options, layout.step_id, &step.places));
    (step.launch.command, step.launch.has_terminal) =
        (options.operands.clone(), options.has("pty"));
    let mut files = [None, None, None];
    for (stream, route) in routes(options, job, layout.step_id, (0, 0))
        .into_iter()
        .enumerate()
    {
        let Route::Shared(path) = route else { continue };
        let opened = File::options()
            .read(stream == 0)
            .append(stream > 0)
            .create(stream > 0)
            .open(&path);
        let file = files[stream].insert(opened.map_err(|error| Failure::of_file(&path, &error))?);
        if stream > 0 && !appends(options, job) && file.metadata()?.is_file() {
            file.set_len(0)?;
        }
    }
    let [input, stdout, stderr] = files;
    let step = Step {
        key: job.key.clone(),
        input,
        outputs: [stdout, stderr],
        labels: options.has("label"),
        is_unbuffered: options.has("unbuffered"),
        has_pmi: options.get("mpi") != Some("none"),
        needs_pmix: options
            .get("mpi")
            .is_some_and(|kind| kind.starts_with("pmix")),
        wait_for_rest: wait_for_rest(options)?,
        ends_at_failure: options
            .get("kill-on-bad-exit")
            .is_some_and(|own| own != "0"),
        ..step
    };
    let failed = |node: &str, rank, status: ExitStatus| {
        let how = status.code().map_or_else(
            || format!("Ended by {status}"),
            |code| format!("Exited with exit code {code}"),
        );
        tell(format!("srun: error: {node}: task {rank}: {how}"));
    };
    Ok(step.run(&failed).await?)
}
