//! The scheduler's SQL files and their installation.

use dbos_client::{Client, Result, Service, SqlFile, WAIT_FOR_CHANGE};

macro_rules! sql {
    ($name:literal) => {
        (
            concat!("scheduler/sql/", $name),
            include_str!(concat!("../sql/", $name)),
        )
    };
}

/// The SQL files of the paper's task scheduler, in the order in which they are installed.
pub const FILES: [SqlFile; 7] = [
    WAIT_FOR_CHANGE,
    sql!("0001_tables.sql"),
    sql!("fifo.sql"),
    sql!("least_loaded.sql"),
    sql!("locality.sql"),
    sql!("workers.sql"),
    sql!("tasks.sql"),
];

/// The service's migrations and procedures.
pub const SERVICE: Service = Service {
    name: "scheduler",
    tables: &["worker", "task", "sched.pool", "sched.job"],
    migrations: &[FILES[1], sql!("0002_jobs.sql"), sql!("0003_listings.sql")],
    procedures: &[
        FILES[0],
        FILES[2],
        FILES[3],
        FILES[4],
        FILES[5],
        FILES[6],
        sql!("jobs/common.sql"),
        sql!("jobs/resources.sql"),
        sql!("jobs/lifecycle.sql"),
        sql!("jobs/submit.sql"),
        sql!("jobs/attempts.sql"),
        sql!("jobs/dispatch.sql"),
        sql!("jobs/workers.sql"),
        sql!("jobs/output.sql"),
        sql!("jobs/expiry.sql"),
        sql!("jobs/why.sql"),
        sql!("jobs/reports.sql"),
        sql!("jobs/services.sql"),
        sql!("jobs/cron.sql"),
        sql!("policies/builtin.sql"),
        sql!("policies/learned.sql"),
        sql!("policies/switch.sql"),
    ],
    replaceable: &[
        ("sched_fifo", "8396a7c2fb61484ceb314423d17f8326"),
        ("sched_least_loaded", "2ad38c53e7defb74e0485121c14a8847"),
        ("sched_locality", "8e5c08ccee19dacd7cc2a99a61d17dff"),
    ],
};

/// Brings the tables up to date and restores all procedures.
pub async fn install(client: &Client) -> Result<()> {
    SERVICE.install(client).await
}

/// As [`install`], but a policy that the user has replaced stays.
pub async fn install_missing(client: &Client) -> Result<()> {
    SERVICE.migrate(client).await.map(drop)
}
