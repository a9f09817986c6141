//! `dbos up` and `dbos down`: the nodes, the three services and a background worker as one unit.
//!
//! Each step of `up` looks at what exists and does only what is missing. Running it again is
//! therefore the recovery from any interruption.

use scheduler::Scheduler;
use serde_json::json;

use super::args::{DownArgs, UpArgs};
use super::home::{ClusterSpec, check_name};
use super::lock::Lock;
use super::up::Started;
use super::{background, commands, process, up};
use crate::escape;
use crate::exit::{Failure, Result};
use crate::install::{self, Outcome};
use crate::interrupts::Interrupts;
use crate::output::spinner;
use crate::service;

pub async fn up(args: UpArgs) -> Result<()> {
    check_name(&args.name)?;
    let _lock = Lock::take(&args.name).await?;
    let mut interrupts = Interrupts::listen()?;
    ClusterSpec::remove_unfinished(&args.name, up::data_directory(&args)?)?;
    let nodes = up::up_locked(&args).await?;
    let flag = nodes.spec.name_flag();
    let (services, worker) = tokio::select! {
        started = start_services(&nodes.spec) => started.map_err(Failure::behind_changes)?,
        () = interrupts.recv() => {
            return Err(Failure::interrupted().hint(format!(
                "the nodes are running: `dbos up{flag}` continues, `dbos down{flag}` stops them"
            )));
        }
    };
    match args.json {
        true => print_json(&nodes, &services, &worker),
        false => print_text(&nodes, &services, &worker),
    }
    Ok(())
}

async fn start_services(spec: &ClusterSpec) -> Result<(Vec<Outcome>, background::Running)> {
    up::wait_serving(spec).await?;
    let progress = spinner("installing the services");
    let client = service::client(&spec.target()).await?;
    let services = install::migrate_services(&client).await?;
    progress.set_message("starting the worker");
    let worker = background::ensure_running(spec, &Scheduler::new(client)).await?;
    progress.finish_and_clear();
    Ok((services, worker))
}

/// One shell line for each service. Each can be pasted any number of times.
fn examples(spec: &ClusterSpec) -> [String; 3] {
    let flag = spec.name_flag();
    [
        format!("dbos task submit{flag} --wait 30s -- echo hello && dbos task list{flag}"),
        format!(
            "echo hello | dbos fs put{flag} --force - /dbos-hello.txt && \
             dbos fs cat{flag} /dbos-hello.txt"
        ),
        format!("dbos msg send{flag} --to 4242 hello && dbos msg receive{flag} 4242"),
    ]
}

/// The URL of the first node that is running and not paused.
fn url(spec: &ClusterSpec) -> String {
    let active = process::active_nodes(spec);
    active
        .first()
        .map_or_else(|| spec.first_url(), |node| spec.url(*node))
}

fn print_text(nodes: &Started, services: &[Outcome], worker: &background::Running) {
    let spec = &nodes.spec;
    let flag = spec.name_flag();
    commands::print_started(nodes);
    let describe = |outcome: &Outcome| match outcome.installed {
        true => format!("{} (installed now)", outcome.service),
        false => outcome.service.to_owned(),
    };
    let services: Vec<String> = services.iter().map(describe).collect();
    println!("services: {}", services.join(", "));
    println!(
        "worker {} is {}: process {}, {} slots",
        background::ID,
        match worker.started {
            true => "running",
            false => "already running",
        },
        worker.pid,
        background::SLOTS
    );
    if let Some(directory) = process::working_directory(worker.pid) {
        println!("  tasks run in {}", escape::path(&directory));
    }
    println!("  `dbos cluster logs worker{flag}` prints their output");
    println!("\nConnect:\n  dbos sql{flag}\n  psql {}", url(spec));
    println!("\nTry a task, a file and a message:");
    for example in examples(spec) {
        println!("  {example}");
    }
    println!("\nStop everything and keep the data:\n  dbos down{flag}");
}

fn print_json(nodes: &Started, services: &[Outcome], worker: &background::Running) {
    let spec = &nodes.spec;
    let service =
        |outcome: &Outcome| json!({"name": outcome.service, "installed": outcome.installed});
    let mut report = commands::started_json(nodes);
    report["url"] = url(spec).into();
    report["services"] = services.iter().map(service).collect();
    report["worker"] = background::as_json(spec, Some(worker.pid));
    report["worker"]["started"] = worker.started.into();
    report["examples"] = json!(examples(spec));
    println!("{report}");
}

/// Stops the worker while it can still report to the nodes, then stops the nodes.
pub async fn down(args: DownArgs) -> Result<()> {
    let (spec, _lock) = commands::to_change(&args.name).await?;
    let worker_stopped = background::stop(&spec)?;
    let stopped = process::stop(&spec, spec.ids().into_iter())?;
    if args.json {
        let report = json!({
            "name": spec.name,
            "nodes_stopped": stopped,
            "worker_stopped": worker_stopped,
            "data": spec.data.to_string_lossy(),
        });
        println!("{report}");
        return Ok(());
    }
    if worker_stopped {
        println!("worker {} stopped", background::ID);
    }
    println!(
        "cluster {}: {stopped} nodes stopped; data kept in {}",
        spec.name,
        escape::path(&spec.data)
    );
    Ok(())
}
