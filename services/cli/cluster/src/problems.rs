//! `dbos status`: the rows of `dbos.problems`.

use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::Rows;
use cli_console::query;
use dbos_operation::{Result, db};
use dbos_text::escape;
use serde_json::json;

pub const QUERY: &str = "SELECT cause, fix, kind, subject, node_id, since FROM dbos.problems";

#[derive(Args)]
pub struct StatusArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Print one line of JSON: problems, with the columns of dbos.problems
    #[arg(long)]
    json: bool,
}

pub async fn run(args: StatusArgs) -> Result<()> {
    let rows = query::rows(&db::connect_to(&args.target).await?, QUERY).await?;
    if args.json {
        println!("{}", json!({"problems": rows.json()}));
    } else {
        print(&rows);
    }
    Ok(())
}

/// Takes the result of [`QUERY`].
pub fn print(problems: &Rows) {
    if problems.rows.is_empty() {
        println!("no problems");
    }
    for row in &problems.rows {
        let [cause, fix] = [0, 1].map(|at| escape::line(row[at].as_deref().unwrap_or_default()));
        println!("problem: {cause}\n    fix: {fix}");
    }
}
