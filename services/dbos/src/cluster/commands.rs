//! The `cluster` commands but `up` and `status`.

use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::time::Duration;

use serde_json::{Value, json};

use super::args::{ClusterCommand, LogSource, Name, UpArgs};
use super::confirm::Confirmation;
use super::home::ClusterSpec;
use super::lock::Lock;
use super::{
    background, dashboard, foreground, machines, members, process, restart, rollback, security,
    status, system, up,
};
use crate::escape;
use crate::exit::{Failure, Result, written};
use crate::output::{ColumnType, Rows, spinner};

pub async fn run(command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Up(args) if args.foreground => {
            foreground::run(&args.name, start(&args)).await
        }
        ClusterCommand::Up(args) => start(&args).await,
        ClusterCommand::Init(args) => machines::init(args).await,
        ClusterCommand::Join(args) => machines::join(args).await,
        ClusterCommand::Token { args, revoke } => machines::token(args, revoke).await,
        ClusterCommand::Cert { command } => security::run(command).await,
        ClusterCommand::Status { name, json } => {
            status::print(&ClusterSpec::existing(&name.name)?, json).await
        }
        ClusterCommand::Logs { node, follow, name } => {
            logs(&ClusterSpec::existing(&name.name)?, node, follow).await
        }
        ClusterCommand::Kill { node, name } => kill(&ClusterSpec::existing(&name.name)?, node),
        ClusterCommand::Restart(args) => restart::run(args).await,
        ClusterCommand::Pause { node, name } => {
            pause(&ClusterSpec::existing(&name.name)?, node, true)
        }
        ClusterCommand::Resume { node, name } => {
            pause(&ClusterSpec::existing(&name.name)?, node, false)
        }
        ClusterCommand::Add { node, name } => add(&name, node).await,
        ClusterCommand::Remove { node, name } => remove(&name, node).await,
        ClusterCommand::Repartition(args) => super::repartition::run(&args).await,
        ClusterCommand::Check(args) => super::check::run(&args).await,
        ClusterCommand::Rollback {
            to,
            tables,
            yes,
            json,
            name,
        } => rollback::run(&ClusterSpec::existing(&name.name)?, &to, &tables, yes, json).await,
        ClusterCommand::Down(args) => system::down(args).await,
        ClusterCommand::Worker { name, data, node } => {
            background::run(&ClusterSpec::existing(&name.name)?, &data, node).await
        }
        ClusterCommand::List { name, json } => list(name.as_deref(), json),
        ClusterCommand::Destroy { name, yes, all } => match all {
            true => destroy_all(yes).await,
            false => destroy_asking(&name.name, &mut Confirmation::new(yes)).await,
        },
    }
}

async fn start(args: &UpArgs) -> Result<()> {
    let started = up::up(args).await?;
    if args.json {
        println!("{}", started_json(&started));
    } else {
        print_started(&started);
        let (url, name) = (started.spec.first_url(), &started.spec.name);
        println!("try: {}    or: dbos sql --name {name}", psql(&url));
    }
    Ok(())
}

/// The shell line that opens psql at `url`.
pub fn psql(url: &str) -> String {
    match url.contains('&') {
        true => format!("psql '{url}'"),
        false => format!("psql {url}"),
    }
}

async fn add(name: &Name, node: Option<u16>) -> Result<()> {
    let (spec, _lock) = to_change(name).await?;
    match (&spec.machine, node) {
        (None, _) => members::add(spec, node).await,
        (Some(_), None) => machines::invite(&spec, machines::TOKEN_LIFETIME, false).await,
        (Some(_), Some(_)) => Err(Failure::usage(
            "a machine gets its node id when it joins: omit the id",
        )),
    }
}

async fn remove(name: &Name, node: u16) -> Result<()> {
    let (spec, _lock) = to_change(name).await?;
    match spec.machine {
        Some(_) => machines::remove(&spec, node).await,
        None => members::remove(spec, node).await,
    }
}

/// A cluster as it is once nobody else changes it, until the lock is dropped.
pub async fn to_change(name: &Name) -> Result<(ClusterSpec, Lock)> {
    // Nothing is made for one that does not exist.
    ClusterSpec::existing(&name.name)?;
    let lock = Lock::take(&name.name).await?;
    Ok((ClusterSpec::existing(&name.name)?, lock))
}

pub fn started_json(started: &up::Started) -> Value {
    let spec = &started.spec;
    let node = |n: u16| json!({"node": n, "url": spec.url(n), "log": spec.log_path(n)});
    let nodes: Vec<Value> = spec.ids().into_iter().map(node).collect();
    json!({"name": spec.name, "created": started.created, "started": started.started, "secure": spec.secure, "nodes": nodes})
}

pub fn print_started(started: &up::Started) {
    let spec = &started.spec;
    let what = match (started.created, started.started.is_empty()) {
        (true, _) => "created and running",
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
        let paused = match process::paused(spec, node) {
            true => "   paused",
            false => "",
        };
        println!(
            "  node {node}: {}   log {}{paused}",
            spec.short_url(node),
            escape::path(&spec.log_path(node))
        );
    }
}

async fn logs(spec: &ClusterSpec, source: LogSource, follow: bool) -> Result<()> {
    let path = match source {
        LogSource::Node(node) => spec.check_node(node).map(|()| spec.log_path(node))?,
        LogSource::Worker => spec.worker_log_path(),
        LogSource::WorkerOf(node) => background::of_node(spec, node).log_path,
    };
    let mut file = std::fs::File::open(&path)
        .map(BufReader::new)
        .map_err(|e| Failure::not_found(format!("{}: {e}", path.display())))?;
    let mut out = std::io::stdout();
    let mut line = Vec::new();
    loop {
        line.clear();
        if (&mut file).take(64 << 10).read_until(b'\n', &mut line)? > 0 {
            // The worker's log holds the output of tasks.
            written(out.write_all(escape::bytes(&line).as_bytes()))?;
            continue;
        }
        if !follow {
            return Ok(());
        }
        written(out.flush())?;
        if file.get_ref().metadata()?.len() < file.stream_position()? {
            file.seek(SeekFrom::Start(0))?;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn kill(spec: &ClusterSpec, node: u16) -> Result<()> {
    spec.check_node(node)?;
    match process::kill(spec, node)? {
        true => println!("node {node} killed"),
        false => println!("node {node} was not running"),
    }
    Ok(())
}

fn pause(spec: &ClusterSpec, node: u16, stop: bool) -> Result<()> {
    spec.check_node(node)?;
    if !process::pause(spec, node, stop)? {
        return Err(
            Failure::not_found(format!("node {node} is not running")).hint(format!(
                "`dbos cluster restart {node} --name {}` starts it",
                spec.name
            )),
        );
    }
    println!("node {node} {}", if stop { "paused" } else { "resumed" });
    Ok(())
}

fn list(name: Option<&str>, json: bool) -> Result<()> {
    let row = |spec: &ClusterSpec| {
        if let Err(disagreement) = spec.check_agreement() {
            disagreement.print();
        }
        let running = spec
            .ids()
            .into_iter()
            .filter(|n| process::running(spec, *n).is_some())
            .count();
        let cells = [
            spec.name.clone(),
            spec.ids().len().to_string(),
            running.to_string(),
            spec.current_partitions().to_string(),
            spec.replicas.to_string(),
            spec.durability(),
            spec.first_url(),
            spec.data.display().to_string(),
        ];
        cells.map(Some).to_vec()
    };
    let columns = [
        ("name", ColumnType::Text),
        ("nodes", ColumnType::Number),
        ("running", ColumnType::Number),
        ("partitions", ColumnType::Number),
        ("replicas", ColumnType::Number),
        ("durability", ColumnType::Text),
        ("url", ColumnType::Text),
        ("data", ColumnType::Text),
    ];
    if let Some(name) = name {
        return Rows::new(&columns, vec![row(&ClusterSpec::existing(name)?)]).print(json);
    }
    let mut rows = Vec::new();
    for (_, spec) in ClusterSpec::all()? {
        match spec {
            Ok(spec) => rows.push(row(&spec)),
            Err(damaged) => damaged.print(),
        }
    }
    Rows::new(&columns, rows).print(json)
}

/// One that cannot be removed keeps none of the others; it is told at the end.
async fn destroy_all(yes: bool) -> Result<()> {
    let clusters = ClusterSpec::all()?;
    if clusters.is_empty() {
        println!("nothing to destroy");
    }
    let mut result: Result<()> = Ok(());
    let mut confirmation = Confirmation::new(yes);
    for (name, _) in clusters {
        if let Err(failure) = destroy_asking(&name, &mut confirmation).await
            && let Err(earlier) = std::mem::replace(&mut result, Err(failure))
        {
            earlier.print();
        }
    }
    result
}

async fn destroy_asking(name: &str, confirmation: &mut Confirmation) -> Result<()> {
    let Some(spec) = to_destroy(name)? else {
        println!("nothing to destroy");
        return Ok(());
    };
    let what = format!(
        "cluster {name} and its data in {}",
        escape::path(&spec.data)
    );
    if !confirmation.ask(&format!("destroy {what}?"))? {
        println!("cluster {name} kept");
        return Ok(());
    }
    let _lock = Lock::take(name).await?;
    // It may have got nodes meanwhile, or be gone.
    if let Some(spec) = to_destroy(name)? {
        destroy(&spec)?;
    }
    println!("{what} destroyed");
    Ok(())
}

/// A damaged description keeps nobody from removing the cluster.
fn to_destroy(name: &str) -> Result<Option<ClusterSpec>> {
    match ClusterSpec::load(name) {
        Err(_) => ClusterSpec::of_remains(name).map(Some),
        found => found,
    }
}

/// Kills what runs and removes everything. Does nothing if the data is not this cluster's.
pub fn destroy(spec: &ClusterSpec) -> Result<()> {
    spec.owns_data()?;
    let _progress = spinner(format!("removing cluster {}", spec.name));
    dashboard::remove(spec)?;
    for worker in background::all(spec) {
        worker.kill_with_descendants()?;
    }
    for node in spec.ids() {
        process::kill(spec, node)?;
    }
    spec.remove()
}
