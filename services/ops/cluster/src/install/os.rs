//! Installs the views of the schema `os`.

use dbos_client::{Client, Result, ServerKind, Service, first_field};
use dbos_operation::notify;

macro_rules! sql {
    ($name:literal) => {
        (
            concat!("services/os/sql/", $name),
            include_str!(concat!("../../../../os/sql/", $name)),
        )
    };
}

pub const VIEWS: Service = Service {
    name: "os",
    tables: &[
        "os.machines",
        "os.workers",
        "os.jobs",
        "os.tasks",
        "os.processes",
        "os.open_files",
        "os.ports",
        "os.files",
        "os.queues",
        "os.consumers",
        "os.connections",
        "os.locks",
        "os.waits",
    ],
    migrations: &[sql!("0001_schemas.sql")],
    procedures: &[
        sql!("jobs.sql"),
        sql!("processes.sql"),
        sql!("connections.sql"),
        sql!("locks.sql"),
        sql!("comments.sql"),
    ],
    replaceable: &[],
};

const TRANSIENT_ROWS: Service = Service {
    name: "transient processes",
    tables: &[],
    migrations: &[sql!("0001_transient.sql")],
    procedures: &[],
    replaceable: &[],
};

const HAS_PROCESSES: &str = "SELECT to_regclass('sched.process') IS NOT NULL";
/// A dump has the migration's record, but neither the options of tables nor this table.
const IS_NO_DUMP: &str = "SELECT to_regclass('provenance.default_capture') IS NOT NULL";

/// Marks the rows of processes as transient. An upgrade refuses that until its end, so `dbos forget`
/// repeats it.
pub async fn mark_processes(client: &Client) -> Result<()> {
    if client.kind() != ServerKind::KernelDb
        || !first_field::<bool>(&client.read_all(HAS_PROCESSES, &[]).await?)?
    {
        return Ok(());
    }
    match TRANSIENT_ROWS.enforce(client, IS_NO_DUMP).await {
        Err(error) if is_refused_for_now(error.sqlstate()) => Ok(()),
        result => result.map(drop),
    }
}

pub async fn install(client: &Client) -> Result<()> {
    mark_processes(client).await?;
    if first_field(&client.read_all(sql!("is_taken.sql").1, &[]).await?)? {
        notify(
            "note: the views of the schema os are not installed, because a user has a schema os or dbos_os; \
             rename it with ALTER SCHEMA, and run `dbos install`",
        );
        return Ok(());
    }
    VIEWS
        .enforce(client, sql!("in_force.sql").1)
        .await
        .map(drop)
}

fn is_refused_for_now(code: Option<&str>) -> bool {
    let codes = [
        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        sqlstate::INVALID_PARAMETER_VALUE,
        sqlstate::INSUFFICIENT_PRIVILEGE,
    ];
    code.is_some_and(|code| codes.contains(&code))
}
