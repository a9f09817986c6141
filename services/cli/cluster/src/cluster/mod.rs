//! `dbos cluster`.

pub mod args;
mod cert;
pub(crate) mod check;
mod machines;
mod recover;
mod repartition;
mod restart;
pub mod rollback;
mod status;
pub mod up;

use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::time::Duration;

use cli_console::confirm;
use cli_console::exit::written;
use cli_console::output::{ColumnType, Rows, report};
use dbos_cluster::{ClusterSpec, Lock, absence, background, members, process, supervisor, system};
use dbos_operation::{Failure, Result};
use dbos_text::escape;

use args::{ClusterCommand, LogSource, Name};

pub async fn run(
    command: ClusterCommand,
    replicas: &dyn dbos_cluster::recover::Replicas,
) -> Result<()> {
    match command {
        ClusterCommand::Up(args) => up::nodes(&args).await,
        ClusterCommand::Init(args) => machines::init(args).await,
        ClusterCommand::Join(args) => machines::join(args).await,
        ClusterCommand::Token { args, revoke } => machines::token(args, revoke).await,
        ClusterCommand::Cert { command } => cert::run(command).await,
        ClusterCommand::Status { name, json } => status::print(&name.cluster()?, json).await,
        ClusterCommand::Logs { node, follow, name } => logs(&name.cluster()?, node, follow).await,
        ClusterCommand::Kill { node, name } => kill(&name.cluster()?, node),
        ClusterCommand::Restart(args) => restart::run(args).await,
        ClusterCommand::Pause { node, name } => pause(&name.cluster()?, node, true),
        ClusterCommand::Resume { node, name } => pause(&name.cluster()?, node, false),
        ClusterCommand::Add { node, zone, name } => add(&name, node, zone).await,
        ClusterCommand::Remove { node, name } => remove(&name, node).await,
        ClusterCommand::Replace { node, json, name } => replace(&name, node, json).await,
        ClusterCommand::Repartition(args) => repartition::run(&args).await,
        ClusterCommand::Recover(args) => recover::run(&args, replicas).await,
        ClusterCommand::Check(args) => check::run(&args).await,
        ClusterCommand::Rollback {
            to,
            tables,
            restore_access,
            yes,
            json,
            name,
        } => rollback::run(&name.cluster()?, &to, &tables, restore_access, yes, json).await,
        ClusterCommand::Down(args) => up::down(&args).await,
        ClusterCommand::Supervise { name, data } => supervisor::run(&name.chosen()?, &data).await,
        ClusterCommand::Worker { name, data, node } => {
            let spec = name.cluster()?;
            let totals = dbos_worker::run_in_background(&spec, &data, node).await?;
            println!("{totals}");
            Ok(())
        }
        ClusterCommand::List { name, json } => list(name.as_deref(), json),
        ClusterCommand::Destroy { yes, all, .. } if all => destroy_all(yes).await,
        ClusterCommand::Destroy { name, yes, .. } => destroy(&name.chosen()?, yes).await,
    }
}

async fn add(name: &Name, node: Option<u16>, zone: Option<String>) -> Result<()> {
    let (mut spec, _lock) = ClusterSpec::locked(&name.chosen()?).await?;
    match (&spec.machine, node) {
        (None, _) => {
            let node = node.unwrap_or_else(|| spec.next_id());
            let watched = spec.clone();
            absence::explain(&watched, None, members::add(&mut spec, node, zone)).await?;
            println!("node {node} is added: {}", spec.short_url(node));
            Ok(())
        }
        (Some(_), _) if zone.is_some() => Err(Failure::usage(
            "a machine names its zone when it joins: pass --zone to `dbos cluster join`",
        )),
        (Some(_), None) => machines::invite(&spec, machines::TOKEN_LIFETIME, false).await,
        (Some(_), Some(_)) => Err(Failure::usage(
            "a machine gets its node id when it joins: omit the id",
        )),
    }
}

async fn remove(name: &Name, node: u16) -> Result<()> {
    let (spec, _lock) = ClusterSpec::locked(&name.chosen()?).await?;
    if spec.machine.is_some() {
        return absence::explain(&spec, Some(node), machines::remove(&spec, node)).await;
    }
    absence::explain(&spec, Some(node), members::remove(spec.clone(), node)).await?;
    println!("node {node} is removed");
    Ok(())
}

async fn replace(name: &Name, node: u16, as_json: bool) -> Result<()> {
    let (spec, _lock) = ClusterSpec::locked(&name.chosen()?).await?;
    if spec.machine.is_some() {
        let flag = spec.name_flag();
        return Err(Failure::usage("on several machines, a new node joins by itself").hint(format!(
            "`dbos cluster add{flag}` prints the command for a new or emptied machine. Then run \
             `dbos cluster rm {node}{flag}`"
        )));
    }
    let replaced = members::replace(spec.clone(), node);
    let successor = absence::explain(&spec, Some(node), replaced).await?;
    let text = match successor {
        Some(successor) => format!("node {successor} has replaced node {node}"),
        None => format!("node {node} is removed"),
    };
    report(
        as_json,
        serde_json::json!({"removed": node, "added": successor}),
        text,
    );
    Ok(())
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
            disagreement.report();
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
            Err(damaged) => damaged.report(),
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
    for (name, _) in clusters {
        if let Err(failure) = destroy(&name, yes).await
            && let Err(earlier) = std::mem::replace(&mut result, Err(failure))
        {
            earlier.report();
        }
    }
    result
}

async fn destroy(name: &str, yes: bool) -> Result<()> {
    let Some(spec) = to_destroy(name)? else {
        println!("nothing to destroy: there is no cluster {name}");
        return Ok(());
    };
    let data = escape::path(&spec.data);
    if !yes {
        let action = format!("destroy it and its data in {data}");
        confirm(&spec.target(), &action)?;
    }
    let _lock = Lock::take(name).await?;
    // It may have got nodes meanwhile, or be gone.
    if let Some(spec) = to_destroy(name)? {
        system::destroy(&spec)?;
    }
    println!("cluster {name} and its data in {data} destroyed");
    Ok(())
}

/// A damaged description keeps nobody from removing the cluster.
fn to_destroy(name: &str) -> Result<Option<ClusterSpec>> {
    match ClusterSpec::load(name) {
        Err(_) => ClusterSpec::of_remains(name).map(Some),
        found => found,
    }
}
