//! `dbos quota`: the quotas of the kernel and of the scheduler, as one list.

use clap::{Args, Subcommand};
use cli_console::table;
use dbos_client::ServerKind;
use dbos_operation::{Failure, Result, db};
use dbos_text::{times, units};
use serde_json::{Value, json};
use tokio_postgres::Client;

use crate::PoolArgs;

/// Whether the server has quotas of jobs, and owners of jobs.
const PARTS: &str =
    "SELECT to_regclass('sched.quota') IS NOT NULL, to_regclass('sched.caller') IS NOT NULL";
const OF_KERNEL: &str = "SELECT role_name, quota, NULL::int4, limit_value, used FROM dbos.quotas";
const OF_JOBS: &str = "SELECT role_name, quota, pool, limit_value, used FROM sched.quotas";

#[derive(Args)]
pub struct QuotaArgs {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    pool: PoolArgs,
}

#[derive(Subcommand)]
enum Command {
    /// Show the quotas that are set, and their use. This is the default
    List {
        /// Only this role, also with the use of what has no limit
        role: Option<String>,
    },
    /// Set quotas of a role; `none` removes one
    Set {
        /// The role. Without the access rules, the quotas of jobs apply to a job's user name
        role: String,
        #[command(flatten)]
        limits: Limits,
    },
}

#[derive(Args)]
#[group(required = true)]
struct Limits {
    /// Open connections on each node
    #[arg(long, value_name = "N", value_parser = number)]
    connections: Option<Limit>,
    /// Memory of all its running statements on each node, such as 512M
    #[arg(long, value_name = "SIZE", value_parser = size)]
    statement_memory: Option<Limit>,
    /// The longest time of one statement, such as 10m
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    statement_timeout: Option<Limit>,
    /// Bytes of its tables, files, queues and topics, such as 10G
    #[arg(long, value_name = "SIZE", value_parser = size)]
    storage: Option<Limit>,
    /// Processors of its running tasks in the pool
    #[arg(long, value_name = "N", value_parser = number)]
    cpus: Option<Limit>,
    /// Its jobs in the pool that have not started
    #[arg(long, value_name = "N", value_parser = number)]
    waiting_jobs: Option<Limit>,
    /// The highest priority of its jobs in the pool
    #[arg(long, value_name = "N", value_parser = number, allow_negative_numbers = true)]
    priority: Option<Limit>,
}

#[derive(Clone, Copy)]
struct Limit(Option<i64>);

fn number(text: &str) -> Result<Limit, &'static str> {
    let parsed = (text != "none").then(|| text.parse()).transpose();
    parsed
        .map(Limit)
        .map_err(|_| "expected a whole number, or none")
}

fn size(text: &str) -> Result<Limit, String> {
    let parsed = (text != "none").then(|| units::size(text)).transpose()?;
    Ok(Limit(parsed.map(|bytes| bytes as i64)))
}

fn milliseconds(text: &str) -> Result<Limit, String> {
    let parsed = (text != "none")
        .then(|| times::duration(text))
        .transpose()?;
    Ok(Limit(parsed.map(|time| time.as_millis() as i64)))
}

#[derive(Clone, Copy)]
struct Server {
    is_kernel: bool,
    has_jobs: bool,
    has_owners: bool,
}

pub async fn run(args: QuotaArgs) -> Result<()> {
    let mut client = db::connect_to(&args.pool.target).await?;
    let parts = client.query_one(PARTS, &[]).await?;
    let server = Server {
        is_kernel: db::server_kind(&client).await? == ServerKind::KernelDb,
        has_jobs: parts.get(0),
        has_owners: parts.get(1),
    };
    let role = match args.command {
        None => None,
        Some(Command::List { role }) => role,
        Some(Command::Set { role, limits }) => {
            set(&mut client, server, (&role, args.pool.pool), &limits).await?;
            Some(role)
        }
    };
    list(&client, server, role.as_deref(), args.pool.json).await
}

/// Sets all limits, or none.
async fn set(
    client: &mut Client,
    server: Server,
    (role, pool): (&str, i32),
    limits: &Limits,
) -> Result<()> {
    let given = |(name, limit): (&'static str, Option<Limit>)| Some((name, limit?.0));
    let of_kernel = [
        ("connections", limits.connections),
        ("statement_memory", limits.statement_memory),
        ("statement_timeout", limits.statement_timeout),
        ("storage", limits.storage),
    ];
    let of_jobs = [
        ("cpus", limits.cpus),
        ("waiting_jobs", limits.waiting_jobs),
        ("priority", limits.priority),
    ];
    let transaction = client.transaction().await?;
    for (name, limit) in of_kernel.into_iter().filter_map(given) {
        if !server.is_kernel {
            return Err(Failure::new(format!("this server has no quota {name}"))
                .hint("PostgreSQL has only the quotas of jobs"));
        }
        let limit = limit.map_or("NONE".into(), |limit| limit.to_string());
        let role = role.replace('"', "\"\"");
        transaction
            .batch_execute(&format!("ALTER ROLE \"{role}\" QUOTA {name} {limit}"))
            .await?;
    }
    for (name, limit) in of_jobs.into_iter().filter_map(given) {
        if !server.has_jobs {
            return Err(Failure::new("the scheduler has no quotas here")
                .hint(dbos_operation::service::NOT_INSTALLED));
        } else if server.has_owners && limit.is_some() {
            transaction
                .execute("SELECT sched.require_role($1)", &[&role])
                .await?;
        }
        transaction
            .execute(
                "SELECT sched.set_quota($1, $2, $3, $4)",
                &[&pool, &role, &name, &limit],
            )
            .await?;
    }
    Ok(transaction.commit().await?)
}

async fn list(client: &Client, server: Server, role: Option<&str>, json: bool) -> Result<()> {
    let mut quotas = Vec::new();
    for source in [
        server.is_kernel.then_some(OF_KERNEL),
        server.has_jobs.then_some(OF_JOBS),
    ]
    .into_iter()
    .flatten()
    {
        let sql = format!(
            "{source} WHERE coalesce(role_name = $1, limit_value IS NOT NULL) ORDER BY 3, 2"
        );
        for row in client.query(&sql, &[&role]).await? {
            let (role, quota, pool): (&str, &str, Option<i32>) =
                (row.get(0), row.get(1), row.get(2));
            let shown = |column: usize| {
                let number = json!(row.get::<_, Option<i64>>(column));
                match quota {
                    _ if json || number.is_null() => number,
                    "statement_memory" | "storage" => Value::from(table::cell("memory", &number)),
                    "statement_timeout" => Value::from(format!("{number} ms")),
                    _ => number,
                }
            };
            quotas.push(json!({"role_name": role, "quota": quota, "pool": pool, "limit": shown(3), "used": shown(4)}));
        }
    }
    quotas.sort_by(|a, b| a["role_name"].as_str().cmp(&b["role_name"].as_str()));
    table::print(
        &quotas,
        &["role_name", "quota", "pool", "limit", "used"],
        json,
    )
}
