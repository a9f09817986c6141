//! The scheduler's SQL files and their installation.

use dbos_client::{Client, NO_MIGRATION, Result, Service, SqlFile, WAIT_FOR_CHANGE, first_field};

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
    tables: &[
        "worker",
        "task",
        "sched.pool",
        "sched.job",
        "sched.request",
        "sched.lease",
        "sched.quota",
        "sched.success",
        "sched.input",
        "sched.gang_key",
        "sched.notice",
        "sched.finisher",
        "sched.backlog",
        "sched.slurm_id",
        "sched.issued",
        "sched.task_dependency",
        "sched.task_backlog",
        "sched.refusal",
        "sched.written",
        "sched.follower",
        "sched.process",
        "sched.descriptor",
        "sched.hook",
        "sched.hook_call",
    ],
    migrations: &[
        FILES[1],
        sql!("0002_jobs.sql"),
        sql!("0003_listings.sql"),
        NO_MIGRATION,
        sql!("0005_liveness.sql"),
        sql!("0006_capacity_index.sql"),
        sql!("0007_quotas.sql"),
        sql!("0008_atomic.sql"),
        sql!("0009_controls.sql"),
        sql!("0010_output_search.sql"),
        sql!("0011_bounded_steps.sql"),
        sql!("0012_rollback.sql"),
        NO_MIGRATION,
        sql!("0014_quiet_workers.sql"),
        sql!("0015_serializable.sql"),
        sql!("0016_array_tasks.sql"),
        sql!("0017_turns_and_reviews.sql"),
        sql!("0018_restore.sql"),
        sql!("0019_refusals.sql"),
        sql!("0020_private_columns.sql"),
        sql!("0021_outputs.sql"),
        sql!("0022_processes.sql"),
        sql!("0023_hooks.sql"),
    ],
    procedures: &[
        FILES[0],
        FILES[2],
        FILES[3],
        FILES[4],
        FILES[5],
        FILES[6],
        sql!("jobs/common.sql"),
        sql!("jobs/rollback.sql"),
        sql!("jobs/restore.sql"),
        sql!("jobs/resources.sql"),
        sql!("jobs/machines.sql"),
        sql!("jobs/lanes.sql"),
        sql!("jobs/reviews.sql"),
        sql!("jobs/dependencies.sql"),
        sql!("jobs/task_dependencies.sql"),
        sql!("jobs/backlog.sql"),
        sql!("jobs/lifecycle.sql"),
        sql!("jobs/slurm_ids.sql"),
        sql!("jobs/requests.sql"),
        sql!("jobs/quotas.sql"),
        sql!("jobs/sandbox.sql"),
        sql!("jobs/graphs.sql"),
        sql!("jobs/submit.sql"),
        sql!("jobs/attempts.sql"),
        sql!("jobs/atomic.sql"),
        sql!("jobs/pipelines.sql"),
        sql!("jobs/fingerprints.sql"),
        sql!("jobs/inputs.sql"),
        sql!("jobs/stale.sql"),
        sql!("jobs/reruns.sql"),
        sql!("jobs/dispatch.sql"),
        sql!("jobs/gang_arrays.sql"),
        sql!("jobs/workers.sql"),
        sql!("jobs/refusals.sql"),
        sql!("jobs/logins.sql"),
        sql!("jobs/quiet.sql"),
        sql!("jobs/output.sql"),
        sql!("jobs/search.sql"),
        sql!("jobs/expiry.sql"),
        sql!("jobs/why.sql"),
        sql!("jobs/reports.sql"),
        sql!("jobs/services.sql"),
        sql!("jobs/cron.sql"),
        sql!("jobs/controls.sql"),
        sql!("jobs/task_controls.sql"),
        sql!("jobs/placement.sql"),
        sql!("jobs/preemption.sql"),
        sql!("jobs/duties.sql"),
        sql!("jobs/hooks.sql"),
        sql!("jobs/processes.sql"),
        sql!("jobs/old_versions.sql"),
        sql!("jobs/entry_points.sql"),
        sql!("policies/builtin.sql"),
        sql!("policies/learned.sql"),
        sql!("policies/switch.sql"),
        sql!("comments.sql"),
        sql!("jobs/comments.sql"),
        dbos_client::MIGRATION_COMMENTS,
    ],
    replaceable: &[
        ("sched_fifo", "8396a7c2fb61484ceb314423d17f8326"),
        ("sched_least_loaded", "2ad38c53e7defb74e0485121c14a8847"),
        ("sched_least_loaded", "d366e9942f74ac736ada6fc035f56988"),
        ("sched_least_loaded", "dcc34787191c40eebf675aaa522fe21c"),
        ("sched_locality", "8e5c08ccee19dacd7cc2a99a61d17dff"),
    ],
};

/// The optional access rules, which need [`SERVICE`]. Reloading that service's procedures closes
/// the scheduler to all but administrators until these are reloaded too. The functions of this
/// module see to that.
pub const ACCESS: Service = Service {
    name: "scheduler_access",
    tables: &[
        "sched.caller",
        "sched.job_owner",
        "sched.job_reader",
        "sched.output_reader",
        "sched.unix_user",
        "sched.sandbox_role",
    ],
    migrations: &[
        sql!("access/0001_tables.sql"),
        sql!("access/0002_policies.sql"),
        sql!("access/0003_role_ids.sql"),
        sql!("access/0004_sandbox.sql"),
        sql!("access/0005_atomic.sql"),
        sql!("access/0006_controls.sql"),
        sql!("access/0007_bounded_steps.sql"),
        sql!("access/0008_quota_roles.sql"),
        sql!("access/0009_rollback.sql"),
        sql!("access/0010_hooks.sql"),
        sql!("access/0011_array_tasks.sql"),
        sql!("access/0012_private_variables.sql"),
        sql!("access/0013_private_rows.sql"),
        sql!("access/0014_outputs.sql"),
        sql!("access/0015_processes.sql"),
    ],
    procedures: &[
        sql!("access/workers.sql"),
        sql!("access/gates.sql"),
        sql!("access/users.sql"),
        sql!("access/quotas.sql"),
        sql!("access/rollback.sql"),
        sql!("access/privileges.sql"),
        sql!("access/comments.sql"),
    ],
    replaceable: &[],
};

/// Brings the tables up to date and restores all procedures. Access rules stay in force.
pub async fn install(client: &Client) -> Result<()> {
    if !has_access_rules(client).await? {
        return SERVICE.install(client).await;
    }
    install_missing(client).await?;
    load_together(client, &[SERVICE.procedures, ACCESS.procedures]).await
}

/// As [`install`], but a policy that the user has replaced stays.
pub async fn install_missing(client: &Client) -> Result<()> {
    SERVICE.migrate(client).await?;
    if has_access_rules(client).await? {
        install_access(client).await?;
    }
    Ok(())
}

/// Installs [`ACCESS`], or restores what a reinstallation of [`SERVICE`] has undone. It needs a
/// superuser. Returns false if the rules were in force.
pub async fn install_access(client: &Client) -> Result<bool> {
    let in_force = include_str!("../sql/access/in_force.sql");
    ACCESS.enforce(client, in_force).await
}

/// True if [`ACCESS`] has been installed.
pub async fn has_access_rules(client: &Client) -> Result<bool> {
    let sql = "SELECT count(*) > 0 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
               WHERE n.nspname = 'sched' AND c.relname IN ('caller', 'unix_user')";
    first_field(&client.read_all(sql, &[]).await?)
}

/// Runs the files in one transaction.
async fn load_together(client: &Client, lists: &[&[SqlFile]]) -> Result<()> {
    let texts: Vec<&str> = lists.concat().into_iter().map(|(_, sql)| sql).collect();
    Service::load(client, &texts.join("\n")).await
}
