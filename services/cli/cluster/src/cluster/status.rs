//! `cluster status`: what the processes are, and what the cluster's own tables say.

use std::time::Duration;

use cli_console::output::{ColumnType, Rows};
use cli_console::query;
use dbos_cluster::background::{self, KEY, SLOTS};
use dbos_cluster::{ClusterSpec, dashboard, machines, process, security};
use dbos_operation::{Result, db};
use dbos_text::escape;
use serde_json::{Value, json};

const NODES: &str = "SELECT * FROM dbos.nodes ORDER BY node_id";
const PARTITIONS: &str = "SELECT * FROM dbos.partitions ORDER BY partition_id";
const REPLICAS: &str = "SELECT * FROM dbos.replicas ORDER BY partition_id, node_id";
/// The name under which [`tables`] returns the warnings, which are no table of the kernel.
const WARNINGS: &str = "warnings";
/// A partition without a leader would hold up the warnings, and the status must not wait for that.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn print(spec: &ClusterSpec, json: bool) -> Result<()> {
    if let Err(disagreement) = spec.check_agreement() {
        disagreement.report();
    }
    let tables = tables(spec).await;
    if tables.is_some() {
        machines::refresh(spec).await;
    }
    let partitions = tables
        .iter()
        .flatten()
        .find(|(name, _)| *name == "partitions");
    spec.note_partitions(partitions.map_or(0, |(_, rows)| rows.rows.len()));
    if json {
        println!("{}", as_json(spec, &tables));
        return Ok(());
    }
    println!(
        "cluster {}: {}, {} partitions, {} replicas, durability {}, data {}",
        spec.name,
        node_count(spec),
        spec.current_partitions(),
        spec.replicas,
        spec.durability(),
        escape::path(&spec.data)
    );
    print_security(spec);
    println!("{}", processes(spec).table());
    if let Some(pid) = worker(spec) {
        let state = pid.map_or("stopped".into(), |pid| format!("pid {pid}"));
        let log = spec.worker_log_path();
        println!(
            "worker {}: {state}, log {}",
            background::id(spec),
            escape::path(&log)
        );
        for node in spec.ids().into_iter().skip(1) {
            let pid = background::of_node(spec, node).pid();
            let state = pid.map_or("stopped".into(), |pid| format!("pid {pid}"));
            println!("worker of node {node}: {state}");
        }
    }
    if let Some(url) = dashboard::url(spec) {
        println!("dashboard: {url}");
    }
    if tables.is_none() {
        println!("no node answers SQL");
    }
    for (name, rows) in tables.iter().flatten() {
        if *name == WARNINGS {
            warnings(rows).for_each(|text| println!("warning: {}", escape::line(text)));
        } else if *name == "problems" {
            crate::problems::print(rows, &spec.name_flag());
        } else {
            println!("dbos.{name}\n{}", rows.table());
        }
    }
    Ok(())
}

fn warnings(rows: &Rows) -> impl Iterator<Item = &String> {
    rows.rows.iter().flatten().flatten()
}

/// The number of nodes, for a heading.
pub fn node_count(spec: &ClusterSpec) -> String {
    match spec.machine {
        Some(_) => format!("{} machines", spec.others().len() + 1),
        None => format!("{} nodes", spec.ids().len()),
    }
}

pub fn print_security(spec: &ClusterSpec) {
    if spec.secure {
        let end = certificates_expire(spec);
        let state = end.map_or("are damaged".into(), |end| format!("expire at {end}"));
        println!("TLS and logins are required; this machine's certificates {state}");
    } else if spec.admits_local_users() {
        println!("every Unix user of this machine may connect as a superuser");
    }
}

fn certificates_expire(spec: &ClusterSpec) -> Option<String> {
    let end = security::expiry(spec).filter(|_| spec.secure)?;
    Some(humantime::format_rfc3339_seconds(end).to_string())
}

/// The pid of the background worker. The outer `None` means that the cluster never had one.
fn worker(spec: &ClusterSpec) -> Option<Option<u32>> {
    let pid = background::first(spec).pid();
    (pid.is_some() || spec.worker_log_path().exists()).then_some(pid)
}

/// The kernel's own tables, if a node answers.
async fn tables(spec: &ClusterSpec) -> Option<Vec<(&'static str, Rows)>> {
    let urls = spec.urls();
    let client = db::log_in(&urls).await.inspect_err(|error| {
        // A node that is down needs no explanation, but one that refuses does.
        if error.sqlstate().is_some() {
            db::not_connected(&urls, error).report();
        }
    });
    let client = client.ok()?;
    let mut tables = Vec::new();
    for (name, sql) in [
        ("nodes", NODES),
        ("partitions", PARTITIONS),
        ("replicas", REPLICAS),
    ] {
        tables.push((name, query::rows(&client, sql).await.ok()?));
    }
    for (name, sql) in [
        ("problems", crate::problems::QUERY),
        (WARNINGS, provenance::statements::LAGGING_CONSUMERS),
    ] {
        if let Ok(Ok(rows)) =
            tokio::time::timeout(WARNINGS_TIMEOUT, query::rows(&client, sql)).await
        {
            tables.push((name, rows));
        }
    }
    Some(tables)
}

fn processes(spec: &ClusterSpec) -> Rows {
    let columns = ["node", "process", "durability", "connection string", "log"]
        .map(|name| (name, ColumnType::Text));
    let row = |node: u16| {
        let process = match process::running(spec, node) {
            Some(pid) if process::paused(spec, node) => format!("pid {pid}, paused"),
            Some(pid) => format!("pid {pid}"),
            None => "stopped".into(),
        };
        let log = spec.log_path(node).display().to_string();
        let durability = format!("{:?}", spec.node_durability(node)).to_lowercase();
        [
            node.to_string(),
            process,
            durability,
            spec.short_url(node),
            log,
        ]
        .map(Some)
        .to_vec()
    };
    Rows::new(&columns, spec.ids().into_iter().map(row).collect())
}

fn as_json(spec: &ClusterSpec, tables: &Option<Vec<(&'static str, Rows)>>) -> Value {
    let node = |node: u16| {
        json!({
            "node": node,
            "url": spec.url(node),
            "pid": process::running(spec, node),
            "paused": process::paused(spec, node),
            "durability": spec.node_durability(node),
            "log": spec.log_path(node),
            "data": spec.node_dir(node),
        })
    };
    let mut status = json!({
        "name": spec.name,
        "replicas": spec.replicas,
        "partitions": spec.current_partitions(),
        "durability": spec.durability(),
        "secure": spec.secure,
        "allow_local_users": spec.admits_local_users(),
        "certificates_expire": certificates_expire(spec),
        "machine": spec.machine,
        "worker": worker(spec).map(|pid| worker_json(spec, pid)),
        "workers": workers_json(spec),
        "dashboard": dashboard::url(spec),
        "data": spec.data,
        "nodes": spec.ids().into_iter().map(node).collect::<Vec<_>>(),
        "answers": tables.is_some(),
    });
    for (name, rows) in tables.iter().flatten() {
        if *name == WARNINGS {
            status[WARNINGS] = json!(warnings(rows).collect::<Vec<_>>());
        } else {
            status[format!("dbos.{name}")] = Value::Array(rows.json());
        }
    }
    status
}

pub fn worker_json(spec: &ClusterSpec, pid: Option<u32>) -> Value {
    let log = spec.worker_log_path();
    json!({"id": background::id(spec), "key": KEY, "slots": SLOTS, "pid": pid, "log": log.to_string_lossy()})
}

/// The worker of each node, for JSON output.
pub fn workers_json(spec: &ClusterSpec) -> Value {
    let describe = |node: u16| {
        let daemon = background::of_node(spec, node);
        json!({"node": node, "pid": daemon.pid(), "log": daemon.log_path.to_string_lossy()})
    };
    spec.ids().into_iter().map(describe).collect()
}
