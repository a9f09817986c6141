//! `dbos provenance enable`, `disable` and `status`.

use clap::Args;
use cli_console::output::ColumnType::{self, Bool, Number, Text};
use cli_console::output::{Rows, report};
use dbos_client::{Client, Params, Row, field, first_field};
use dbos_operation::{Failure, Result};
use provenance::statements;
use serde_json::{Value, json};

#[derive(Args)]
pub struct EnableArgs {
    /// The table, as SQL names it
    table: String,
    /// What to record: the keys of written rows, also their data, also the keys of read rows, or
    /// also their data
    #[arg(long, default_value = "write_data", value_parser = ["writes", "write_data", "reads", "read_data"])]
    level: String,
    /// Leave these columns out of the events; "" for none [default: as before]
    #[arg(long, value_name = "COLUMN[,COLUMN]")]
    omit: Option<String>,
}

/// A table and what is recorded of it.
pub struct Table {
    /// With its schema, and quoted for SQL.
    pub name: String,
    pub level: Option<String>,
    omitted: Vec<String>,
}

impl Table {
    pub async fn find(client: &Client, name: &str) -> Result<Self> {
        match client.read_all(statements::TABLE, &[&name]).await?.first() {
            Some(row) => Self::from_row(row),
            None => Err(Failure::not_found(format!("no such table: {name}"))
                .hint("name it as in SQL, with double quotes around capitals and spaces")),
        }
    }

    fn from_row(row: &Row) -> Result<Self> {
        Ok(Self {
            name: field(row, 0)?,
            level: field(row, 1)?,
            omitted: field(row, 2)?,
        })
    }

    fn to_json(&self) -> Value {
        json!({"table": self.name, "level": self.level, "omitted": self.omitted})
    }

    fn print(&self, json: bool) {
        let mut state = match &self.level {
            Some(level) => format!("captured at level {level}"),
            None => "not captured".to_owned(),
        };
        if !self.omitted.is_empty() {
            state += &format!(", without {}", self.omitted.join(", "));
        }
        report(json, self.to_json(), format!("{} is {state}", self.name));
    }
}

pub async fn enable(client: &Client, args: EnableArgs, json: bool) -> Result<()> {
    let table = Table::find(client, &args.table).await?;
    let params: Params = &[&table.name, &args.level, &args.omit];
    let statement: String = first_field(&client.read_all(statements::ENABLE, params).await?)?;
    alter(client, &table, &statement, json).await
}

pub async fn disable(client: &Client, name: &str, json: bool) -> Result<()> {
    let table = Table::find(client, name).await?;
    let statement = format!("ALTER TABLE {} RESET (dbos.provenance)", table.name);
    alter(client, &table, &statement, json).await
}

async fn alter(client: &Client, table: &Table, statement: &str, json: bool) -> Result<()> {
    client.script(statement).await?;
    Table::find(client, &table.name).await?.print(json);
    Ok(())
}

/// Runs a query whose columns are all text.
pub async fn query(
    client: &Client,
    sql: &str,
    params: Params<'_>,
    columns: &[(&str, ColumnType)],
) -> Result<Rows> {
    let rows = client.read_all(sql, params).await?;
    let cells = |row: &Row| (0..columns.len()).map(|n| field(row, n)).collect();
    let rows: dbos_client::Result<_> = rows.iter().map(cells).collect();
    Ok(Rows::new(columns, rows?))
}

pub async fn consumers(client: &Client) -> Result<Rows> {
    let columns = [
        ("consumer", Text),
        ("partition_id", Number),
        ("position", Number),
        ("behind", Number),
    ];
    query(client, statements::CONSUMERS, &[], &columns).await
}

pub async fn status(client: &Client, json: bool) -> Result<()> {
    let rows = client.read_all(statements::TABLES, &[]).await?;
    let tables: Vec<Table> = rows.iter().map(Table::from_row).collect::<Result<_>>()?;
    let columns = [
        ("partition_id", Number),
        ("first_position", Number),
        ("last_position", Number),
        ("oldest_at", Text),
        ("bytes", Number),
        ("is_full", Bool),
    ];
    let partitions = query(client, statements::PARTITIONS, &[], &columns).await?;
    let consumers = consumers(client).await?;
    if json {
        let tables: Value = tables.iter().map(Table::to_json).collect();
        let (partitions, consumers) = (partitions.json(), consumers.json());
        let status = json!({"tables": tables, "partitions": partitions, "consumers": consumers});
        println!("{status}");
        return Ok(());
    }
    let cells = |table: Table| {
        vec![
            Some(table.name),
            table.level,
            Some(table.omitted.join(", ")),
        ]
    };
    let columns = [("table", Text), ("level", Text), ("omitted", Text)];
    let tables = Rows::new(&columns, tables.into_iter().map(cells).collect());
    let parts = [
        ("captured tables", tables),
        ("retained events", partitions),
        ("consumers", consumers),
    ];
    for (title, rows) in parts {
        match rows.rows.is_empty() {
            true => println!("no {title}"),
            false => println!("{title}:\n{}", rows.table()),
        }
    }
    Ok(())
}
