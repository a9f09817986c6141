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

pub async fn install(client: &Client) -> Result<()> {
    if client.kind() == ServerKind::KernelDb {
        match TRANSIENT_ROWS.migrate(client).await {
            // The next installation repeats it. During an upgrade, `dbos forget` is refused too.
            Err(error) if is_refused_for_now(error.sqlstate()) => {}
            result => drop(result?),
        }
    }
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
