//! `dbos demo`: a small application on a cluster of its own, which survives crashes and a mistake.
//!
//! This file is the script of the demo. The cluster is removed however the demo ends, except after
//! SIGKILL or a successful run with `--keep`.

mod audit;
mod comparison;
mod crashes;
mod ledger;
mod mistake;
mod own;
mod pipeline;
mod questions;
mod search_path;
mod web_shop;

use std::time::Duration;

use dbos_client::Options;
use dbos_cluster::ClusterSpec;
use dbos_cluster::up::UpOptions;
use dbos_operation::{Failure, INTERRUPTED, Interrupts, Result, db, service};
use dbos_text::escape;

use audit::Audit;
use crashes::FAILOVER_MAX;
use own::Own;
use pipeline::{CASHIERS, ORDERS_PER_SHOP, Pipeline, Progress, SHOPS};
use web_shop::WebShop;

/// The exit code of a demo whose checks have failed.
const CHECK_FAILED: u8 = 3;
/// The crashes come when this many orders are booked.
const BOOKED_BEFORE_CRASH: i64 = 800;

pub async fn run(json: bool, keep: bool) -> Result<()> {
    let mut interrupts = Interrupts::listen()?;
    let mut own = Own::new()?;
    let outcome = interrupts.during(show(&own.name)).await;
    let mut line = outcome.as_ref().ok().map(Outcome::json);
    let ended = outcome
        .and_then(|outcome| outcome.check())
        .map_err(|failure| match failure.code {
            INTERRUPTED => failure,
            _ => own.keep_logs(failure),
        });
    let is_kept = keep && ended.is_ok();
    let mut dashboard = None;
    if is_kept {
        let spec = own.keep()?;
        dashboard = dbos_cluster::dashboard::url(&spec);
        print_kept(&spec, dashboard.as_deref());
    } else if own.remove()? {
        println!("\ncluster stopped and removed");
        if ended.is_ok() {
            println!("`dbos demo --keep` leaves it running, and `dbos up` starts one of your own.");
        }
    }
    if ended.is_ok() {
        search_path::print_advice();
    }
    if let (true, Some(line)) = (json, &mut line) {
        line["kept"] = is_kept.then_some(own.name.as_str()).into();
        line["dashboard"] = dashboard.into();
        println!("{line}");
    }
    ended
}

struct Outcome {
    audit: Audit,
    failover_ms: Option<u64>,
    /// Rows that the rollback brought back; none if they differ from the deleted ones.
    restored: Option<i64>,
}

impl Outcome {
    fn json(&self) -> serde_json::Value {
        let leader_killed = true;
        let mut json = self.audit.orders.json(leader_killed, self.failover_ms);
        json["worker_killed"] = true.into();
        json["tasks"] = self.audit.tasks.into();
        json["tasks_succeeded_once"] = self.audit.tasks_once.into();
        json["files_intact"] = self.audit.files_intact.into();
        json["restored"] = self.restored.into();
        json
    }

    fn check(&self) -> Result<()> {
        let orders = &self.audit.orders;
        let problem = if self.failover_ms.is_none() {
            format!("no failover within {FAILOVER_MAX:?}; orders: {orders}")
        } else if !self.audit.is_clean() {
            format!("the tables or files do not match what was acknowledged; orders: {orders}")
        } else if self.restored.is_none() {
            "the rollback did not restore the deleted rows".to_owned()
        } else {
            return Ok(());
        };
        Err(Failure::with_code(CHECK_FAILED, problem))
    }
}

async fn show(name: &str) -> Result<Outcome> {
    println!("DBOS keeps jobs, files and messages in the tables of one replicated SQL database.");
    heading("1. Start a cluster");
    let spec = start_cluster(name).await?;

    heading("2. Run an application");
    let (pipeline, web_shop) = start_application(&spec).await?;

    heading("3. Crash a database node and a worker");
    let (node, failover_ms) = crashes::kill_leader(&spec, &pipeline, &web_shop).await?;
    crashes::kill_worker(&spec, &pipeline).await?;
    crashes::recover(&spec, node).await?;
    let ledger = web_shop.close().await?;
    pipeline.close_shops().await?;
    let is_done = |now: &Progress| now.state == "succeeded" && now.cashiers == i64::from(CASHIERS);
    let end = pipeline.wait_for("the job", is_done).await?;
    println!("the job has succeeded: {end}");

    heading("4. Check that nothing was lost or doubled");
    let audit = Audit::take(&pipeline, ledger, end.tasks).await?;
    audit.print();

    heading("5. Ask the operating system, in SQL");
    let sql = db::connect(&spec.urls()).await?;
    questions::ask_all(&sql).await?;

    heading("6. Undo a mistake");
    mistake::make_in_branch(&spec, &sql).await?;
    let restored = mistake::make_and_undo(&spec, &sql).await?;

    heading("7. Measure it beside PostgreSQL");
    comparison::run(&spec).await;
    Ok(Outcome {
        audit,
        failover_ms,
        restored,
    })
}

async fn start_cluster(name: &str) -> Result<ClusterSpec> {
    println!("Three nodes hold four partitions, with three copies each. Commits are durable.");
    let up = UpOptions {
        name: name.into(),
        nodes: Some(3),
        partitions: Some(4),
        replicas: Some(3),
        demo: true,
        ..UpOptions::default()
    };
    let spec = dbos_cluster::up::up_locked(&up).await?.spec;
    for node in spec.ids() {
        let log = escape::path(&spec.log_path(node));
        println!("node {node}: psql {}   (log {log})", spec.url(node));
    }
    dbos_cluster::system::start_services(&spec).await?;
    println!(
        "the scheduler, the file system and the queues are installed; three workers are ready"
    );
    match dbos_cluster::dashboard::ensure_running(&spec).await {
        Ok(url) => println!("watch it in the dashboard: {url}"),
        Err(failure) => failure.report(),
    }
    Ok(spec)
}

/// Returns when the application is in the middle of its work.
async fn start_application(spec: &ClusterSpec) -> Result<(Pipeline, WebShop)> {
    let shops = SHOPS.len();
    println!("A job of shell scripts takes {ORDERS_PER_SHOP} orders from each of {shops} shops.");
    println!("A supervised service with {CASHIERS} replicas books them.\n");
    println!("  task write-SHOP  ->  file /orders/SHOP.csv  ->  task send-SHOP  ->  queue orders");
    println!("  queue orders     ->  service cashier        ->  table shop.sale");
    println!("  table shop.sale  ->  task report            ->  file /reports/total.json\n");
    println!("Meanwhile this program sends orders of its own, and notes which are acknowledged.");
    let options = Options {
        application_name: "dbos-demo".into(),
        deadline: FAILOVER_MAX + Duration::from_secs(10),
        ..Options::default()
    };
    let client = service::client_with(&spec.target(), options).await?;
    let pipeline = Pipeline::start(spec, client.clone()).await?;
    let web_shop = WebShop::open(client).await?;
    let is_busy = |now: &Progress| now.booked >= BOOKED_BEFORE_CRASH && now.succeeded > 0;
    let progress = pipeline.wait_for("the first sales", is_busy).await?;
    println!("job {} is running: {progress}", pipeline.job_id);
    Ok((pipeline, web_shop))
}

fn print_kept(spec: &ClusterSpec, dashboard: Option<&str>) {
    let (name, flag) = (&spec.name, spec.name_flag());
    heading(&format!("The cluster {name} keeps running"));
    if let Some(url) = dashboard {
        println!("Open the dashboard:\n  {url}\n");
    }
    println!("Connect:\n  dbos sql{flag}\n  psql {}", spec.first_url());
    println!("\nSend an order, which the service will book:");
    println!("  dbos queue send{flag} orders 1,home,250");
    println!("\nStop it and delete its data:\n  dbos cluster destroy{flag} --yes");
}

fn heading(text: &str) {
    println!("\n== {text}");
}
