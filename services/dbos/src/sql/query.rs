//! Sends SQL by the simple query protocol and collects the results.

use futures::TryStreamExt;
use kernel_db::sql::prepare::parse_many;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::output::{ColumnType, Rows};

/// One statement's result: its rows if it has columns, and the number of rows it touched.
#[derive(Default)]
pub struct Answer {
    pub rows: Rows,
    pub count: Option<u64>,
}

/// Runs statements by the simple protocol; `each` gets every result as it comes, those before an error too. `typed`: with the types
/// of its columns, if it is one statement.
pub async fn query(
    client: &Client,
    sql: &str,
    typed: bool,
    mut each: impl FnMut(Answer),
) -> Result<(), tokio_postgres::Error> {
    let types = match typed {
        true => column_types(client, sql).await,
        false => Vec::new(),
    };
    let mut messages = std::pin::pin!(client.simple_query_raw(sql).await?);
    let mut open = Answer::default();
    while let Some(message) = messages.try_next().await? {
        match message {
            SimpleQueryMessage::RowDescription(columns) => {
                open.rows.columns = columns.iter().map(|c| c.name().to_string()).collect();
                open.rows.types.clone_from(&types);
            }
            SimpleQueryMessage::Row(row) => {
                let cells = (0..row.len()).map(|i| row.get(i).map(str::to_string));
                open.rows.rows.push(cells.collect());
            }
            SimpleQueryMessage::CommandComplete(count) => {
                open.count = Some(count);
                each(std::mem::take(&mut open));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The client does not tell them of a simple query, and a script cannot be prepared: there they are unknown. So they are of a wrong
/// statement, whose error comes when it runs.
async fn column_types(client: &Client, sql: &str) -> Vec<ColumnType> {
    let one = sql.trim_end().trim_end_matches(';');
    // A script that was prepared would be an error, which ends the transaction that is open.
    if one.contains(';') && !parse_many(sql).is_ok_and(|statements| statements.len() == 1) {
        return Vec::new();
    }
    let of_column = |column: &tokio_postgres::Column| match *column.type_() {
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => ColumnType::Number,
        Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC => ColumnType::Number,
        Type::BOOL => ColumnType::Bool,
        _ => ColumnType::Text,
    };
    match client.prepare(one).await {
        Ok(statement) => statement.columns().iter().map(of_column).collect(),
        Err(_) => Vec::new(),
    }
}
