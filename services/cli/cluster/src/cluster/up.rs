//! `dbos up`, `dbos down` and `dbos cluster up`.

use dbos_cluster::system::{self, Stopped, System};
use dbos_cluster::up::{Started, up};
use dbos_cluster::{ClusterSpec, foreground, process};
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::{Value, json};

use super::args::{DownArgs, UpArgs};
use super::status;
use crate::install;

/// `dbos up`.
pub async fn everything(args: &UpArgs, with_dashboard: bool) -> Result<()> {
    let start = async {
        let system = system::up(&args.options()?, with_dashboard).await?;
        if args.json {
            print_json(&system);
        } else {
            print_text(&system);
        }
        Ok(())
    };
    run(args, start).await
}

/// `dbos cluster up`.
pub async fn nodes(args: &UpArgs) -> Result<()> {
    let start = async {
        let started = up(&args.options()?).await?;
        if args.json {
            println!("{}", started_json(&started));
        } else {
            print_started(&started);
            let url = url(&started.spec);
            let name = &started.spec.name;
            println!("try: {}    or: dbos sql --name {name}", psql(&url));
        }
        Ok(())
    };
    run(args, start).await
}

async fn run(args: &UpArgs, start: impl Future<Output = Result<()>>) -> Result<()> {
    if !args.foreground {
        return start.await;
    }
    if let Some(stopped) = foreground::run(&args.name.chosen()?, start).await? {
        print_stopped(&stopped);
    }
    Ok(())
}

pub async fn down(args: &DownArgs) -> Result<()> {
    let stopped = system::down(&args.name.chosen()?).await?;
    if args.json {
        let report = json!({
            "name": stopped.spec.name,
            "nodes_stopped": stopped.nodes,
            "worker_stopped": stopped.workers > 0,
            "data": stopped.spec.data.to_string_lossy(),
        });
        println!("{report}");
    } else {
        print_stopped(&stopped);
    }
    Ok(())
}

fn print_stopped(stopped: &Stopped) {
    let Stopped {
        spec,
        nodes,
        workers,
    } = stopped;
    if *workers > 0 {
        println!("{workers} workers stopped");
    }
    let (name, data) = (&spec.name, escape::path(&spec.data));
    println!("cluster {name}: {nodes} nodes stopped; data kept in {data}");
}

/// The shell line that opens psql at `url`.
fn psql(url: &str) -> String {
    match url.contains('&') {
        true => format!("psql '{url}'"),
        false => format!("psql {url}"),
    }
}

fn started_json(started: &Started) -> Value {
    let spec = &started.spec;
    let node = |n: u16| json!({"node": n, "url": spec.url(n), "log": spec.log_path(n), "running": process::running(spec, n).is_some()});
    let nodes: Vec<Value> = spec.ids().into_iter().map(node).collect();
    json!({"name": spec.name, "created": started.created, "started": started.started, "secure": spec.secure, "nodes": nodes})
}

fn print_started(started: &Started) {
    let spec = &started.spec;
    let is_down = |node: &u16| process::running(spec, *node).is_none();
    let what = match (started.created, started.started.is_empty()) {
        (true, _) => "created and running",
        _ if spec.ids().iter().any(is_down) => "running without some nodes",
        (false, true) => "already running",
        (false, false) => "running again on its data",
    };
    println!(
        "cluster {} is {what}: {}, {} partitions, {} replicas, durability {}",
        spec.name,
        status::node_count(spec),
        spec.current_partitions(),
        spec.replicas,
        spec.durability()
    );
    status::print_security(spec);
    for node in spec.ids() {
        let state = if is_down(&node) {
            "   not running"
        } else if process::paused(spec, node) {
            "   paused"
        } else {
            ""
        };
        println!(
            "  node {node}: {}   log {}{state}",
            spec.short_url(node),
            escape::path(&spec.log_path(node))
        );
    }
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

fn print_text(system: &System) {
    let spec = &system.nodes.spec;
    let flag = spec.name_flag();
    print_started(&system.nodes);
    println!("{}", install::summary(&system.services));
    for worker in &system.workers {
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
    if let Some(url) = &system.dashboard {
        println!("\nOpen the dashboard:\n  {url}");
    }
    println!("\nConnect:\n  dbos sql{flag}\n  {}", psql(&url(spec)));
    println!("\nTry a job, a file and a message:");
    for example in examples(spec) {
        println!("  {example}");
    }
    println!("\nStop everything and keep the data:\n  dbos down{flag}");
}

fn print_json(system: &System) {
    let spec = &system.nodes.spec;
    let mut report = started_json(&system.nodes);
    report["url"] = url(spec).into();
    install::add_to(&system.services, &mut report);
    if let Some(first) = system.workers.first() {
        report["worker"] = status::worker_json(spec, Some(first.pid));
        report["worker"]["started"] = first.started.into();
    }
    report["workers"] = status::workers_json(spec);
    report["dashboard"] = json!(system.dashboard);
    report["examples"] = json!(examples(spec));
    println!("{report}");
}
