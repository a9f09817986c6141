//! `dbos up` and `dbos down`: the nodes, the services, the workers and the dashboard as one unit.
//!
//! Each step of `up` looks at what exists and does only what is missing. Running it again is
//! therefore the recovery from any interruption.

use scheduler::Scheduler;
use serde_json::json;

use super::args::{DownArgs, UpArgs};
use super::home::{ClusterSpec, check_name};
use super::lock::Lock;
use super::up::Started;
use super::{background, commands, dashboard, foreground, process, security, up};
use crate::escape;
use crate::exit::{Failure, Result};
use crate::install::{self, Installation};
use crate::interrupts::Interrupts;
use crate::output::spinner;
use crate::service;

pub async fn up(args: UpArgs, with_dashboard: bool) -> Result<()> {
    match args.foreground {
        true => foreground::run(&args.name, start(&args, with_dashboard)).await,
        false => start(&args, with_dashboard).await,
    }
}

async fn start(args: &UpArgs, with_dashboard: bool) -> Result<()> {
    check_name(&args.name)?;
    let _lock = Lock::take(&args.name).await?;
    let mut interrupts = Interrupts::listen()?;
    ClusterSpec::remove_unfinished(&args.name, up::data_directory(args)?)?;
    let nodes = up::up_locked(args).await?;
    let flag = nodes.spec.name_flag();
    let (services, workers) = tokio::select! {
        started = start_services(&nodes.spec) => started.map_err(Failure::behind_changes)?,
        () = interrupts.recv() => {
            return Err(Failure::interrupted().hint(format!(
                "the nodes are running: `dbos up{flag}` continues, `dbos down{flag}` stops them"
            )));
        }
    };
    // The cluster is usable without the dashboard, so its failure is only reported.
    let dashboard = match with_dashboard {
        true => dashboard::ensure_running(&nodes.spec)
            .await
            .inspect_err(Failure::print)
            .ok(),
        false => None,
    };
    match args.json {
        true => print_json(&nodes, &services, &workers, dashboard),
        false => print_text(&nodes, &services, &workers, dashboard),
    }
    Ok(())
}

/// Installs the services, and starts the background processes that are not running.
pub async fn start_services(
    spec: &ClusterSpec,
) -> Result<(Installation, Vec<background::Running>)> {
    up::wait_serving(spec).await?;
    let progress = spinner("installing the services");
    let client = service::client(&spec.target()).await?;
    let services = install::migrate_services(&client, spec.secure).await?;
    if spec.secure {
        security::set_up(&client).await?;
    }
    progress.set_message("starting the workers");
    let workers = background::ensure_running(spec, &Scheduler::new(client)).await?;
    progress.finish_and_clear();
    Ok((services, workers))
}

/// One shell line for each service. Each can be pasted any number of times.
fn examples(spec: &ClusterSpec) -> [String; 3] {
    let flag = spec.name_flag();
    [
        format!("dbos run{flag} -- echo hello && dbos job list{flag}"),
        format!(
            "echo hello | dbos fs put{flag} --force - /dbos-hello.txt && \
             dbos fs cat{flag} /dbos-hello.txt"
        ),
        format!(
            "dbos queue create{flag} hello && dbos queue send{flag} hello hi && \
             dbos queue receive{flag} --ack hello"
        ),
    ]
}

/// The URL of the first node that is running and not paused.
fn url(spec: &ClusterSpec) -> String {
    let active = process::active_nodes(spec);
    active
        .first()
        .map_or_else(|| spec.first_url(), |node| spec.url(*node))
}

fn print_text(
    nodes: &Started,
    services: &Installation,
    workers: &[background::Running],
    dashboard: Option<String>,
) {
    let spec = &nodes.spec;
    let flag = spec.name_flag();
    commands::print_started(nodes);
    println!("{}", services.summary());
    for worker in workers {
        let state = if worker.started {
            "running"
        } else {
            "already running"
        };
        println!(
            "worker of node {} is {state}: process {}",
            worker.node, worker.pid
        );
    }
    if let Some(url) = dashboard {
        println!("\nOpen the dashboard:\n  {url}");
    }
    println!(
        "\nConnect:\n  dbos sql{flag}\n  {}",
        commands::psql(&url(spec))
    );
    println!("\nTry a job, a file and a message:");
    for example in examples(spec) {
        println!("  {example}");
    }
    println!("\nStop everything and keep the data:\n  dbos down{flag}");
}

fn print_json(
    nodes: &Started,
    services: &Installation,
    workers: &[background::Running],
    dashboard: Option<String>,
) {
    let spec = &nodes.spec;
    let mut report = commands::started_json(nodes);
    report["url"] = url(spec).into();
    services.add_to(&mut report);
    if let Some(first) = workers.first() {
        report["worker"] = background::as_json(spec, Some(first.pid));
        report["worker"]["started"] = first.started.into();
    }
    report["workers"] = background::list_json(spec);
    report["dashboard"] = dashboard.into();
    report["examples"] = json!(examples(spec));
    println!("{report}");
}

/// Stops the workers while they can still report to the nodes, then stops the nodes.
pub async fn down(args: DownArgs) -> Result<()> {
    let (spec, _lock) = commands::to_change(&args.name).await?;
    dashboard::stop(&spec)?;
    let workers_stopped = background::stop(&spec)?;
    super::mounts::warn(&spec).await;
    let stopped = process::stop(&spec, spec.ids().into_iter())?;
    if args.json {
        let report = json!({
            "name": spec.name,
            "nodes_stopped": stopped,
            "worker_stopped": workers_stopped > 0,
            "data": spec.data.to_string_lossy(),
        });
        println!("{report}");
        return Ok(());
    }
    if workers_stopped > 0 {
        println!("{workers_stopped} workers stopped");
    }
    println!(
        "cluster {}: {stopped} nodes stopped; data kept in {}",
        spec.name,
        escape::path(&spec.data)
    );
    Ok(())
}
