//! `dbos replay`: records calls of stored functions, and runs them again without any effect.

mod args;
mod print;

use std::path::Path;

use cli_console::output::{ColumnType, Rows, late_spinner};
use dbos_operation::{Failure, Result, db, source};
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

pub use args::ReplayArgs;
use args::ReplayCommand;

const END_OF_TIME: &str = "infinity";

pub async fn run(args: ReplayArgs) -> Result<()> {
    let given = [
        args.command.is_some(),
        args.transaction.is_some(),
        args.from.is_some(),
    ];
    if given.iter().filter(|is_given| **is_given).count() != 1 {
        return Err(
            Failure::usage("give one of a transaction id, --from and a subcommand")
                .hint("`dbos replay calls` lists the transaction ids of recorded calls"),
        );
    }
    let script = args.with.as_deref().map(read_script).transpose()?;
    let client = db::connect_to_database(&args.target, args.database.as_deref()).await?;
    let functions = select(&client, include_str!("sql/functions.sql"), &[]).await;
    let functions = functions.map_err(|failure| failure.hint("replay needs a DBOS cluster"))?;
    match (&args.command, args.transaction, &args.from) {
        (Some(ReplayCommand::Record { function }), ..) => {
            switch(&client, function, true, args.json).await
        }
        (Some(ReplayCommand::Stop { function }), ..) => {
            switch(&client, function, false, args.json).await
        }
        (Some(ReplayCommand::Calls { from, to, limit }), ..) => {
            let (from, to) = period(&client, from, to.as_deref()).await?;
            let sql = include_str!("sql/calls.sql");
            select(&client, sql, &[&from, &to, &limit.to_string()])
                .await?
                .print(args.json)
        }
        (None, Some(id), _) => {
            let sql = include_str!("sql/transaction.sql");
            print::calls(&select(&client, sql, &[&id.to_string()]).await?, args.json)
        }
        (None, None, Some(from)) => {
            let (from, to) = period(&client, from, args.to.as_deref()).await?;
            let (sql, script) = (include_str!("sql/period.sql"), script.unwrap_or_default());
            print::period(
                select(&client, sql, &[&from, &to, &script]).await?,
                args.json,
            )
        }
        _ => functions.print(args.json),
    }
}

fn read_script(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    Ok(source::decode(&bytes, Some(path.display().to_string()))?.text)
}

/// All parameters and columns are text.
async fn select(client: &Client, sql: &str, params: &[&(dyn ToSql + Sync)]) -> Result<Rows> {
    let _progress = late_spinner("reading the recorded calls");
    let statement = client.prepare(sql).await?;
    let found = client.query(&statement, params).await?;
    let columns = statement.columns().iter();
    let columns: Vec<_> = columns.map(|own| (own.name(), ColumnType::Text)).collect();
    let cells = |row: &tokio_postgres::Row| (0..row.len()).map(|at| row.get(at)).collect();
    Ok(Rows::new(&columns, found.iter().map(cells).collect()))
}

async fn value(client: &Client, sql: &str, given: &str) -> Result<String> {
    let rows = select(client, sql, &[&given]).await?.rows;
    let first = rows.into_iter().flatten().flatten().next();
    first.ok_or_else(|| Failure::usage(format!("cannot interpret {given:?}")))
}

async fn period(client: &Client, from: &str, to: Option<&str>) -> Result<(String, String)> {
    let sql = include_str!("sql/moment.sql");
    let from = dbos_text::times::past_utc(from).map_err(Failure::usage)?;
    let to = dbos_text::times::past_utc(to.unwrap_or(END_OF_TIME)).map_err(Failure::usage)?;
    Ok((
        value(client, sql, &from).await?,
        value(client, sql, &to).await?,
    ))
}

async fn switch(client: &Client, function: &str, is_on: bool, json: bool) -> Result<()> {
    let signature = value(client, include_str!("sql/function.sql"), function).await?;
    let statement = format!("ALTER ROUTINE {signature} SET dbos.record = {is_on}");
    client.batch_execute(&statement).await?;
    let columns = [
        ("function", ColumnType::Text),
        ("recorded", ColumnType::Bool),
    ];
    let flag = if is_on { "t" } else { "f" };
    Rows::new(&columns, vec![vec![Some(signature), Some(flag.into())]]).print(json)
}
