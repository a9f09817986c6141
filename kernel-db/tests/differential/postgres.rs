//! PostgreSQL's side: a private one, removed when it goes out of scope.

use testkit::LocalPostgres;
use tokio::runtime::Runtime;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::outcome::Outcome;

/// Drops everything that statements created.
pub const RESET: &str = "DROP SCHEMA public CASCADE; CREATE SCHEMA public";

pub struct Postgres {
    runtime: Runtime,
    client: Client,
    _server: LocalPostgres,
}

impl Postgres {
    pub fn start() -> Self {
        let server = testkit::postgres(&[("timezone", "UTC")]);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let runtime = runtime.expect("a runtime");
        let client = runtime.block_on(testkit::sql::connect(&server.url()));
        Self {
            runtime,
            client,
            _server: server,
        }
    }

    pub fn reset(&mut self) {
        self.runtime
            .block_on(self.client.batch_execute(RESET))
            .expect("a fresh schema");
    }

    pub fn run(&mut self, sql: &str) -> Outcome {
        outcome_of(self.runtime.block_on(self.client.simple_query(sql)))
    }
}

/// How a simple query of one statement ended.
pub fn outcome_of(answer: Result<Vec<SimpleQueryMessage>, tokio_postgres::Error>) -> Outcome {
    let messages = match answer {
        Ok(messages) => messages,
        Err(error) => {
            let error = error.as_db_error().expect("the server lives");
            return Outcome::error(error.code().code(), error.message());
        }
    };
    let mut columns = None;
    let mut rows = Vec::new();
    let mut touched = 0;
    for message in messages {
        match message {
            SimpleQueryMessage::RowDescription(description) => {
                columns = Some(description.iter().map(|c| c.name().to_string()).collect());
            }
            SimpleQueryMessage::Row(row) => {
                rows.push(
                    (0..row.len())
                        .map(|i| row.get(i).map(str::to_string))
                        .collect(),
                );
            }
            SimpleQueryMessage::CommandComplete(count) => touched = count,
            _ => {}
        }
    }
    match columns {
        Some(columns) => Outcome::rows(columns, rows),
        None => Outcome::Touched(touched),
    }
}
