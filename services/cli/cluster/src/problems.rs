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
        let flags = match args.target.cluster()? {
            Some(spec) => spec.name_flag(),
            None => args.target.flags(),
        };
        print(&rows, &flags);
    }
    Ok(())
}

/// Takes the result of [`QUERY`], and the flags that select its cluster.
pub fn print(problems: &Rows, flags: &str) {
    if problems.rows.is_empty() {
        println!("no problems");
    }
    for row in &problems.rows {
        let [cause, fix] = [0, 1].map(|at| escape::line(row[at].as_deref().unwrap_or_default()));
        println!("problem: {cause}\n    fix: {}", with_flags(&fix, flags));
    }
}

/// Adds the flags to the commands in a fix, which would otherwise act on another cluster.
fn with_flags(fix: &str, flags: &str) -> String {
    let complete = |span: &str| {
        let mut words = span.split(' ');
        let is_command = words.next() == Some("dbos");
        // These take no URL, and run on a machine of the cluster.
        let is_local = matches!(words.next(), Some("up" | "down" | "cluster"));
        if !is_command || (is_local && flags.starts_with(" --target")) {
            return span.to_owned();
        }
        let (command, rest) = span.split_at(span.find(" -- ").unwrap_or(span.len()));
        format!("{command}{flags}{rest}")
    };
    Vec::from_iter(fix.split('`').map(complete)).join("`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_a_fix_select_its_cluster() {
        let fix = "set `zone`, and run `dbos up` or `dbos run -- true`";
        assert_eq!(with_flags(fix, ""), fix);
        assert_eq!(
            with_flags(fix, " --name lab"),
            "set `zone`, and run `dbos up --name lab` or `dbos run --name lab -- true`"
        );
        assert_eq!(
            with_flags(fix, " --target u"),
            "set `zone`, and run `dbos up` or `dbos run --target u -- true`"
        );
    }
}
