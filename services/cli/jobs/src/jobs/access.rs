//! `dbos job share` and `dbos job run-as`.

use cli_console::exit::tell;
use cli_console::output::report;
use cli_console::table;
use dbos_client::{Params, Row, field};
use dbos_operation::{Failure, Result};
use scheduler::jobs::Jobs;
use serde_json::json;

use super::failure;

const UNIX_USERS: &str = "SELECT role_name, unix_user FROM sched.unix_user \
    WHERE $1::text IS NULL OR role_name = $1 ORDER BY role_name";

pub async fn share(jobs: &Jobs, id: i64, role: &str, shared: bool, json: bool) -> Result<()> {
    require_rules(jobs).await?;
    jobs.share(id, role, shared).await.map_err(failure)?;
    let state = if shared { "shared" } else { "not shared" };
    let result = json!({"job_id": id, "role_name": role, "shared": shared});
    report(json, result, format!("job {id} is {state} with {role}"));
    Ok(())
}

/// Lists the mappings, unless `unix_user` or `remove` asks for a change.
pub async fn run_as(
    jobs: &Jobs,
    role: Option<String>,
    unix_user: Option<String>,
    remove: bool,
    json: bool,
) -> Result<()> {
    require_rules(jobs).await?;
    let Some(role) = role.as_deref().filter(|_| remove || unix_user.is_some()) else {
        let rows = jobs.client().read_all(UNIX_USERS, &[&role]).await;
        let row = |row: &Row| {
            Ok(json!({"role_name": field::<&str>(row, 0)?, "unix_user": field::<&str>(row, 1)?}))
        };
        let rows: dbos_client::Result<Vec<_>> =
            rows.and_then(|rows| rows.iter().map(row).collect());
        return table::print(&rows.map_err(failure)?, &["role_name", "unix_user"], json);
    };
    let sql = "SELECT sched.set_unix_user($1, $2)";
    let params: Params<'_> = &[&role, &unix_user];
    let set = jobs.client().call(role, sql, params).await;
    set.map_err(failure)?;
    if let Some(user) = &unix_user
        && is_privileged(jobs, user).await
    {
        tell(format!(
            "warning: a task that runs as {user} can read a worker's credentials and, on a node's \
             machine, the cluster's keys and data; give {role} another Unix user unless you trust it \
             as an administrator"
        ));
    }
    let text = match &unix_user {
        Some(user) => format!("the jobs of {role} run as the Unix user {user}"),
        None => format!("the role {role} has no Unix user"),
    };
    report(
        json,
        json!({"role_name": role, "unix_user": unix_user}),
        text,
    );
    Ok(())
}

/// True for root, and for the Unix user of a worker of any pool.
async fn is_privileged(jobs: &Jobs, user: &str) -> bool {
    let sql = "SELECT 1 FROM sched.worker WHERE unix_user = $1 LIMIT 1";
    let workers = jobs.client().read_all(sql, &[&user]).await;
    user == "root" || workers.is_ok_and(|rows| !rows.is_empty())
}

pub async fn require_rules(jobs: &Jobs) -> Result<()> {
    let installed = scheduler::has_access_rules(jobs.client()).await;
    match installed.map_err(failure)? {
        true => Ok(()),
        false => Err(
            Failure::new("the scheduler's access rules are not installed")
                .hint("`dbos up --secure` and `dbos install --access-rules` install them"),
        ),
    }
}
