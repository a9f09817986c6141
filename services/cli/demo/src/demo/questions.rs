//! Shows SQL statements with their results.

use cli_console::query;
use dbos_operation::Result;
use tokio_postgres::Client;

/// Each paragraph of `sql/questions.sql` is a question in a comment, followed by its query.
pub async fn ask_all(client: &Client) -> Result<()> {
    let paragraphs = include_str!("sql/questions.sql").split("\n\n");
    for (question, sql) in paragraphs.filter_map(|paragraph| paragraph.split_once('\n')) {
        println!("\n{}", question.trim_start_matches("-- "));
        show(client, sql).await?;
    }
    Ok(())
}

/// Prints a statement, runs it, and prints its rows if it has any.
pub async fn show(client: &Client, sql: &str) -> Result<()> {
    for line in sql.lines() {
        println!("    {line}");
    }
    let rows = query::rows(client, sql).await?;
    if !rows.columns.is_empty() {
        println!("{}", rows.table());
    }
    Ok(())
}
