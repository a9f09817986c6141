//! `dbos history sql` and the port of `dbos history serve`.

mod command;
mod corrections;
mod live;
mod local_users;
mod port;
mod purpose;
mod secure;
mod tls;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::fixture::Fixture;

const SERVE: [&str; 4] = ["serve", "--json", "--port", "0"];

/// A cluster with the tables of `tables.sql`.
fn with_tables() -> Fixture {
    let fixture = Fixture::start();
    fixture.kernel(include_str!("tables.sql"));
    fixture
}

#[track_caller]
fn csv(fixture: &Fixture, sql: &str) -> String {
    fixture.history(&["sql", "--csv", "--exact", "-c", sql])
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in: {text}");
}

/// A running `dbos-history serve`.
struct Server {
    child: Child,
    port: u16,
}

impl Server {
    fn start(command: &mut Command) -> Self {
        let mut server = Self {
            child: command.stdout(Stdio::piped()).spawn().unwrap(),
            port: 0,
        };
        let mut lines = BufReader::new(server.child.stdout.as_mut().unwrap()).lines();
        let ready: Value = lines.next().unwrap().unwrap().parse().unwrap();
        server.port = ready["port"].as_u64().unwrap() as u16;
        server
    }

    fn url(&self, login: &str) -> String {
        format!("postgres://{login}@127.0.0.1:{}/dbos", self.port)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
