//! `cluster status`: what the processes are, and what the cluster's own tables say.

use serde_json::{Value, json};

use super::home::ClusterSpec;
use super::{background, dashboard, process};
use crate::db;
use crate::escape;
use crate::exit::Result;
use crate::output::{ColumnType, Rows};

const NODES: &str = "SELECT * FROM dbos.nodes ORDER BY node_id";
const PARTITIONS: &str = "SELECT * FROM dbos.partitions ORDER BY partition_id";
const REPLICAS: &str = "SELECT * FROM dbos.replicas ORDER BY partition_id, node_id";

pub async fn print(spec: &ClusterSpec, json: bool) -> Result<()> {
    if let Err(disagreement) = spec.check_agreement() {
        disagreement.print();
    }
    let tables = tables(spec).await;
    if json {
        println!("{}", as_json(spec, &tables));
        return Ok(());
    }
    println!(
        "cluster {}: {} nodes, {} partitions, {} replicas, durability {}, data {}",
        spec.name,
        spec.ids().len(),
        spec.partitions,
        spec.replicas,
        spec.durability(),
        escape::path(&spec.data)
    );
    println!("{}", processes(spec).table());
    if let Some(pid) = worker(spec) {
        let state = pid.map_or("stopped".into(), |pid| format!("pid {pid}"));
        let log = spec.worker_log_path();
        println!(
            "worker {}: {state}, log {}",
            background::ID,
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
    match tables {
        Some(tables) => tables
            .iter()
            .for_each(|(name, rows)| println!("dbos.{name}\n{}", rows.table())),
        None => println!("no node answers SQL"),
    }
    Ok(())
}

/// The pid of the background worker. The outer `None` means that the cluster never had one.
fn worker(spec: &ClusterSpec) -> Option<Option<u32>> {
    let pid = background::first(spec).pid();
    (pid.is_some() || spec.worker_log_path().exists()).then_some(pid)
}

/// The kernel's own tables, if a node answers.
async fn tables(spec: &ClusterSpec) -> Option<Vec<(&'static str, Rows)>> {
    let client = db::connect(&spec.urls()).await.ok()?;
    let mut tables = Vec::new();
    for (name, sql) in [
        ("nodes", NODES),
        ("partitions", PARTITIONS),
        ("replicas", REPLICAS),
    ] {
        tables.push((name, db::rows(&client, sql).await.ok()?));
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
        [node.to_string(), process, durability, spec.url(node), log]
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
        "partitions": spec.partitions,
        "durability": spec.durability(),
        "worker": worker(spec).map(|pid| background::as_json(spec, pid)),
        "workers": background::list_json(spec),
        "dashboard": dashboard::url(spec),
        "data": spec.data,
        "nodes": spec.ids().into_iter().map(node).collect::<Vec<_>>(),
        "answers": tables.is_some(),
    });
    for (name, rows) in tables.iter().flatten() {
        status[format!("dbos.{name}")] = Value::Array(rows.json());
    }
    status
}
