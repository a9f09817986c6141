//! Sends the steps of a script over the PostgreSQL protocol, and reduces the responses to text.

use testkit::PATIENCE;
use testkit::raw::{Client, Reply, rows};

/// Splits a script into steps. A step is a line, a pipeline, or a COPY with its data.
pub fn steps(script: &str) -> Vec<Vec<&str>> {
    let mut lines = script.lines().map(str::trim).filter(|l| !l.is_empty());
    let mut steps = Vec::new();
    while let Some(first) = lines.next() {
        let last = match first {
            "\\startpipeline" => "\\endpipeline",
            _ if first.starts_with("COPY ") => "\\.",
            _ => first,
        };
        let mut step = vec![first];
        while step.last() != Some(&last) {
            step.push(lines.next().expect("the end of a step"));
        }
        steps.push(step);
    }
    steps
}

pub struct Session {
    client: Client,
    is_node: bool,
}

impl Session {
    pub fn of_node(port: u16, database: &str) -> Self {
        Self::connect(port, "dbos", database, true)
    }

    pub fn of_postgres(port: u16) -> Self {
        Self::connect(port, "postgres", "postgres", false)
    }

    fn connect(port: u16, user: &str, database: &str, is_node: bool) -> Self {
        let client = Client::connect_with(port, &[("user", user), ("database", database)]);
        client.socket.set_read_timeout(Some(2 * PATIENCE)).unwrap();
        Self { client, is_node }
    }

    pub fn run(&mut self, step: &[&str]) -> Responses {
        let replies = match step {
            [line] if line.contains(" \\bind ") => self.pipeline(step),
            [line] => {
                let (node, postgres) = line.split_once(" \\postgres ").unwrap_or((line, line));
                let sql = if self.is_node { node } else { postgres };
                self.client.query(sql).ask()
            }
            ["\\startpipeline", lines @ .., _] => self.pipeline(lines),
            [copy, data @ .., _] => self.copy(copy, data),
            [] => Vec::new(),
        };
        Responses::of(&replies)
    }

    /// Sends all lines before it reads a response.
    fn pipeline(&mut self, lines: &[&str]) -> Vec<Reply> {
        let transactions: Vec<_> = lines.split(|line| *line == "\\syncpipeline").collect();
        for statements in &transactions {
            for line in *statements {
                let (sql, values) = line.split_once(" \\bind ").unwrap_or((line, ""));
                let values = values.split(',').filter(|value| !value.is_empty());
                let values: Vec<_> = values.map(|value| Some(value.as_bytes())).collect();
                let parsed = self.client.parse("", sql);
                parsed.bind("", "", (0, 0), &values).execute("", 0);
            }
            self.client.sync();
        }
        self.client.send();
        let mut all = Vec::new();
        for statements in transactions {
            let mut replies = self.client.until_ready();
            // A deferred check fails the last statement on a node, and the Sync on PostgreSQL.
            let tags: Vec<_> = (0..replies.len())
                .filter(|n| replies[*n].kind == 'C')
                .collect();
            if tags.len() == statements.len() && replies.iter().any(|reply| reply.kind == 'E') {
                replies.remove(tags[tags.len() - 1]);
            }
            all.append(&mut replies);
        }
        all
    }

    /// A server ignores the data if it has refused the statement.
    fn copy(&mut self, sql: &str, data: &[&str]) -> Vec<Reply> {
        let data = data.join("\n") + "\n";
        self.client.query(sql).message('d', data.as_bytes());
        self.client.message('c', b"").ask()
    }
}

/// The responses to a step.
#[derive(Default)]
pub struct Responses {
    /// What is compared: each statement's sorted rows and its tag, or its SQLSTATE, the
    /// messages of `RAISE INFO`, and the transaction's status.
    pub lines: Vec<String>,
    /// SQLSTATE and message of each error.
    pub errors: Vec<(String, String)>,
}

impl Responses {
    fn of(replies: &[Reply]) -> Self {
        let (mut all, mut pending) = (Self::default(), Vec::new());
        for reply in replies {
            match reply.kind {
                'D' => pending.push(row_text(reply)),
                'C' => {
                    pending.sort();
                    all.lines.append(&mut pending);
                    all.lines.push(reply.text());
                }
                'E' => {
                    pending.clear();
                    let field = |code| reply.field(code).unwrap_or_default();
                    all.lines.push(format!("ERROR {}", field('C')));
                    all.errors.push((field('C'), field('M')));
                }
                'N' if reply.field('S').as_deref() == Some("INFO") => {
                    all.lines.extend(reply.field('M'));
                }
                'Z' => all.lines.push(format!("status {}", reply.text())),
                _ => {}
            }
        }
        all
    }
}

fn row_text(reply: &Reply) -> String {
    let text = |value: Option<Vec<u8>>| match value {
        Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        None => "NULL".to_owned(),
    };
    let values = rows(std::slice::from_ref(reply)).into_iter().flatten();
    format!("({})", values.map(text).collect::<Vec<_>>().join(", "))
}
