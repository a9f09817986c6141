//! `dbos job sandbox`.

use clap::Args;
use cli_console::{GrantArgs, table};
use dbos_client::field;
use dbos_operation::{Failure, Result};
use scheduler::jobs::Jobs;
use scheduler::jobs::spec::Grants;
use serde_json::{Value, json};

use super::access::require_rules;
use super::failure;

const POOL_RULES: &str = "SELECT (sandbox || jsonb_build_object('pool', pool))::text \
    FROM sched.pool WHERE sandbox IS NOT NULL ORDER BY pool";
const ROLE_RULES: &str = "SELECT (grants || jsonb_build_object('role_name', role_name))::text \
    FROM sched.sandbox_role ORDER BY role_name";

#[derive(Args)]
pub struct RuleArgs {
    /// The role, or public for all roles without a Unix user [default: everyone in the pool]
    role: Option<String>,
    /// Require the sandbox. It replaces an earlier rule
    #[arg(long)]
    require: bool,
    /// Remove the rule
    #[arg(long, conflicts_with = "require")]
    remove: bool,
    #[command(flatten)]
    grants: GrantArgs,
}

/// Makes the change that `args` asks for, and lists all rules.
pub async fn rules(jobs: &Jobs, args: RuleArgs, json: bool) -> Result<()> {
    let (client, grants) = (jobs.client(), args.grants.with_root(None)?);
    if !args.require && grants != Grants::default() {
        return Err(Failure::usage("the --allow options need --require"));
    }
    let (grants, pool) = (args.require.then(|| json!(grants).to_string()), jobs.pool());
    match args.role.as_deref() {
        _ if !args.require && !args.remove => {}
        Some(role) => {
            require_rules(jobs).await?;
            let sql = "SELECT sched.set_role_sandbox($1, $2::text::jsonb)";
            client
                .call(role, sql, &[&role, &grants])
                .await
                .map_err(failure)?;
        }
        None => {
            let sql = "SELECT sched.set_pool_sandbox($1, $2::text::jsonb)";
            client
                .call(pool, sql, &[&pool, &grants])
                .await
                .map_err(failure)?;
        }
    }
    let has_roles = scheduler::has_access_rules(client).await?;
    let mut rules: Vec<Value> = Vec::new();
    for sql in [POOL_RULES]
        .into_iter()
        .chain(has_roles.then_some(ROLE_RULES))
    {
        for row in client.read_all(sql, &[]).await.map_err(failure)?.iter() {
            rules.extend(serde_json::from_str::<Value>(field(row, 0)?));
        }
    }
    table::print(
        &rules,
        &[
            "pool",
            "role_name",
            "allow_read",
            "allow_write",
            "allow_network",
            "allow_host",
        ],
        json,
    )
}
