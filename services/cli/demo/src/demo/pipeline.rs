//! The demo's application: a graph of jobs and a service, which turn files of orders into sales.
//!
//! All of it runs as shell scripts under the cluster's workers. This module submits and watches it.

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use cli_console::output::spinner;
use dbfs::{FileSystem, NewUser, Tree};
use dbos_client::Client;
use dbos_cluster::ClusterSpec;
use dbos_operation::{Failure, Result, program};
use ipc::mq::{Broker, QueueSettings};
use scheduler::jobs::{Jobs, has_ended};
use serde_json::{Value, json};

pub const QUEUE: &str = "orders";
pub const SHOPS: [&str; 4] = ["north", "east", "south", "west"];
pub const ORDERS_PER_SHOP: u64 = 1_000;
pub const CASHIERS: i32 = 2;
/// The default user of `dbos fs`, as which the scripts write.
const USER: &str = "dbos";
const POOL: i32 = 0;

/// The longest wait for one stage. A stage takes seconds unless the machine is overloaded.
const STAGE_TIMEOUT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(250);

/// The order numbers of the shop at this index of [`SHOPS`].
pub fn orders_of(shop: usize) -> Range<u64> {
    let first = (shop as u64 + 1) * ORDERS_PER_SHOP;
    first..first + ORDERS_PER_SHOP
}

/// An order as a line of a file and as a message. `scripts/write.sh` has the same formula.
pub fn order_line(order: u64, shop: &str) -> String {
    format!("{order},{shop},{}", 100 + order * 37 % 4900)
}

pub struct Pipeline {
    pub client: Client,
    pub files: Tree,
    pub job_id: i64,
}

/// One row of `sql/progress.sql`.
pub struct Progress {
    pub state: String,
    pub tasks: i64,
    pub succeeded: i64,
    pub booked: i64,
    pub queued: i64,
    /// Healthy replicas of the service.
    pub cashiers: i64,
    /// Attempts that have lost their worker.
    pub interrupted: i64,
}

impl Pipeline {
    pub async fn start(spec: &ClusterSpec, client: Client) -> Result<Self> {
        let broker = Broker::new(client.clone());
        broker.create_queue(QUEUE, QueueSettings::default()).await?;
        let schema = include_str!("sql/schema.sql");
        client.script(schema).await?;
        let files = create_directories(&client).await?;

        let binary = program::path()?;
        let env = json!({"BINARY": binary.to_string_lossy(), "CLUSTER": spec.name});
        let jobs = Jobs::new(client.clone(), POOL);
        let cashier = json!({"command": shell(include_str!("scripts/cashier.sh")), "env": env});
        let create = "SELECT sched.create_service($1, 'cashier', $2, $3::text::jsonb)";
        let cashier = cashier.to_string();
        jobs.execute(create, &[&CASHIERS, &cashier]).await?;
        let job_id = jobs.submit(&graph(&env)).await?;
        Ok(Self {
            client,
            files,
            job_id,
        })
    }

    /// Lets the sending tasks send their last batch.
    pub async fn close_shops(&self) -> Result<()> {
        self.files
            .create("/orders/closed", dbfs::Kind::Localized, None)
            .await?;
        Ok(())
    }

    /// Shows the progress until `is_reached` holds. `goal` completes "waiting for ...".
    pub async fn wait_for(
        &self,
        goal: &str,
        is_reached: impl Fn(&Progress) -> bool,
    ) -> Result<Progress> {
        let bar = spinner(format!("waiting for {goal}"));
        let started = Instant::now();
        loop {
            let progress = self.progress().await?;
            if is_reached(&progress) {
                bar.finish_and_clear();
                return Ok(progress);
            }
            let has_failed = has_ended(&progress.state) && progress.state != "succeeded";
            if has_failed || started.elapsed() > STAGE_TIMEOUT {
                bar.finish_and_clear();
                let state = &progress.state;
                let message = format!("gave up waiting for {goal}: job {state}, {progress}");
                return Err(Failure::with_code(super::CHECK_FAILED, message));
            }
            bar.set_message(format!("waiting for {goal}: {progress}"));
            tokio::time::sleep(POLL).await;
        }
    }

    pub async fn progress(&self) -> Result<Progress> {
        let row = self.one_row(include_str!("sql/progress.sql")).await?;
        Ok(Progress {
            state: row.get("state"),
            tasks: row.get("tasks"),
            succeeded: row.get("succeeded"),
            booked: row.get("booked"),
            queued: row.get("queued"),
            cashiers: row.get("cashiers"),
            interrupted: row.get("interrupted"),
        })
    }

    /// The first row of a query whose parameter is the job's id.
    pub async fn one_row(&self, sql: &str) -> Result<tokio_postgres::Row> {
        let rows = self.client.read_all(sql, &[&self.job_id]).await?;
        let first = rows.into_iter().next();
        first.ok_or_else(|| Failure::new(format!("this query returned no row:\n{sql}")).in_lines())
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{} tasks done, {} orders booked, {} queued",
            self.succeeded, self.tasks, self.booked, self.queued
        )
    }
}

async fn create_directories(client: &Client) -> Result<Tree, dbos_client::Error> {
    let fs = FileSystem::new(client.clone());
    fs.create_user(NewUser::named(USER)).await?;
    let tree = fs.tree(USER).await?;
    for path in ["/orders", "/reports"] {
        tree.mkdir(path).await?;
    }
    Ok(tree)
}

fn shell(script: &str) -> Value {
    let text = [include_str!("scripts/prelude.sh"), script].concat();
    json!(["sh", "-c", text])
}

/// For each shop a task that writes its file and one that sends it, and then the report.
fn graph(env: &Value) -> Value {
    let (mut tasks, mut senders) = (Vec::new(), Vec::new());
    for (index, shop) in SHOPS.into_iter().enumerate() {
        let (write, send) = (format!("write-{shop}"), format!("send-{shop}"));
        let orders = orders_of(index);
        let (first, last) = (orders.start.to_string(), (orders.end - 1).to_string());
        tasks.push(json!({
            "name": write,
            "command": shell(include_str!("scripts/write.sh")),
            "env": {"SHOP": shop, "FIRST": first, "LAST": last},
        }));
        tasks.push(json!({
            "name": send,
            "command": shell(include_str!("scripts/send.sh")),
            "env": {"SHOP": shop},
            "after": [write],
        }));
        senders.push(send);
    }
    let report = shell(include_str!("scripts/report.sh"));
    tasks.push(json!({"name": "report", "command": report, "after": senders}));
    json!({"name": "orders", "user": "demo", "env": env, "retries": 3, "tasks": tasks})
}
