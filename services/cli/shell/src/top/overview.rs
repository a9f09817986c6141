//! Reads the parts of the overview. A part that fails does not hide the others.

use std::collections::{BTreeMap, HashMap};

use chrono::{DateTime, Local};
use dbos_operation::{Result, db};
use serde_json::{Value, json};
use tokio_postgres::error::SqlState;

use super::connection::{Connection, QueryError};

const PARTS: [(&str, &str); 7] = [
    ("nodes", include_str!("sql/nodes.sql")),
    ("partitions", include_str!("sql/partitions.sql")),
    ("load", include_str!("sql/load.sql")),
    ("procedures", include_str!("sql/procedures.sql")),
    ("hot_keys", include_str!("sql/hot_keys.sql")),
    ("events", include_str!("sql/events.sql")),
    ("jobs", include_str!("sql/jobs.sql")),
];

pub struct Overview {
    pub read_at: DateTime<Local>,
    /// The rows of each part that could be read, as JSON objects.
    pub parts: BTreeMap<&'static str, Vec<Value>>,
    pub errors: BTreeMap<&'static str, String>,
    /// Why it could not be refreshed.
    pub stale: Option<String>,
}

impl Overview {
    /// Fails if no node responds, or if the server is not a DBOS node.
    pub async fn read(connection: &mut Connection) -> Result<Self> {
        let mut overview = Self {
            read_at: Local::now(),
            parts: BTreeMap::new(),
            errors: BTreeMap::new(),
            stale: None,
        };
        for (name, sql) in PARTS {
            match connection.rows(sql).await {
                Ok(rows) => drop(overview.parts.insert(name, rows.json())),
                Err(QueryError::Lost(failure)) => return Err(failure),
                Err(QueryError::Refused(error)) => match (name, is_missing(&error)) {
                    // The scheduler is not installed.
                    ("jobs", true) => {}
                    ("nodes", true) => return Err(db::failure(&error)),
                    _ => drop(overview.errors.insert(name, db::describe(&error))),
                },
            }
        }
        let address = |node: &Value| node["sql_address"].as_str()?.parse().ok();
        let addresses: Vec<_> = overview.rows("nodes").iter().filter_map(address).collect();
        connection.learn(&addresses);
        Ok(overview)
    }

    pub fn rows(&self, part: &str) -> &[Value] {
        self.parts.get(part).map(Vec::as_slice).unwrap_or_default()
    }

    /// Adds `calls_per_s` to the procedures, and puts the busiest first.
    pub fn with_rates_since(mut self, earlier: &Self) -> Self {
        let key = |row: &Value| format!("{} {}", row["database_name"], row["procedure_name"]);
        let number = |value: &Value| value.as_f64().unwrap_or(0.0);
        let seconds = (self.read_at - earlier.read_at).num_milliseconds().max(1) as f64 / 1000.0;
        // The sums jump when a node goes or comes back.
        let is_comparable = self.live_nodes() == earlier.live_nodes();
        let before = earlier.parts.get("procedures").filter(|_| is_comparable);
        let (Some(before), Some(rows)) = (before, self.parts.get_mut("procedures")) else {
            return self;
        };
        let before = before.iter().map(|row| (key(row), number(&row["calls"])));
        let before: HashMap<String, f64> = before.collect();
        for row in rows.iter_mut() {
            let calls = number(&row["calls"]) - before.get(&key(row)).unwrap_or(&0.0);
            row["calls_per_s"] = (calls.max(0.0) / seconds).into();
        }
        rows.sort_by(|a, b| number(&b["calls_per_s"]).total_cmp(&number(&a["calls_per_s"])));
        self
    }

    pub fn live_nodes(&self) -> Vec<&Value> {
        let alive = self.rows("nodes").iter().filter(|n| n["alive"] == true);
        alive.map(|node| &node["node_id"]).collect()
    }

    pub fn to_json(&self) -> Value {
        let mut object = json!({"at": self.read_at.to_rfc3339(), "errors": self.errors});
        for (name, _) in PARTS {
            object[name] = json!(self.parts.get(name));
        }
        object
    }
}

fn is_missing(error: &tokio_postgres::Error) -> bool {
    let codes = [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME];
    error.code().is_some_and(|code| codes.contains(code))
}
