//! `dbos provenance who`, `upstream`, `downstream` and `leak`.

use std::time::Duration;

use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::ColumnType::{self, Number, Text};
use cli_console::output::{Rows, waiting};
use dbos_client::{Client, Options, Params, first_field};
use dbos_operation::service;
use dbos_operation::{Failure, Result};
use dbos_text::times::{self, sql_interval as interval};
use provenance::statements;

use super::capture::query;

/// A node's first question indexes all retained events, which takes longer than a client usually waits.
const TIME_LIMIT: Duration = Duration::from_secs(3600);

const EDGE: [(&str, ColumnType); 5] = [
    ("depth", Number),
    ("source", Text),
    ("kind", Text),
    ("target", Text),
    ("at", Text),
];

#[derive(Args)]
pub struct Question {
    /// /PATH, job:ID, message:QUEUE/ID or row:TABLE:KEY; --help lists more
    ///
    /// A file is /PATH in your tree, or file:USER:/PATH. A job is job:ID or job:POOL/ID. A message is
    /// message:QUEUE/ID or message:topic:TOPIC/OFFSET. A row is row:TABLE:KEY, where KEY is the
    /// primary key's values separated by commas, or a JSON object.
    ///
    /// Also table:NAME, queue:NAME, workflow:ID, mount:ID, user:NAME and transaction:ID.
    subject: String,
    /// Use only the events from this time on: a time such as '2026-01-31 12:00+01', or a
    /// duration such as 10m for so long ago
    #[arg(
        long,
        value_name = "TIME",
        default_value = "-infinity",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    since: String,
    /// Answer from the recorded events, even if reads or events of the period are missing
    #[arg(long)]
    partial: bool,
}

#[derive(Args)]
pub struct Search {
    #[command(flatten)]
    question: Question,
    /// A write depends on its actor's reads of at most this long before [default: no limit for a
    /// job or with `leak`, otherwise 5s]
    #[arg(long, value_name = "DURATION", value_parser = times::span)]
    within: Option<Duration>,
    /// Follow at most this many reads and writes in a row
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(i32).range(1..=1000))]
    depth: i32,
}

#[derive(Args)]
pub struct Leak {
    #[command(flatten)]
    search: Search,
    /// Where the data may have gone, named as the subject is
    destination: String,
}

/// A question with its connection.
struct Asked {
    client: Client,
    subject: String,
    since: String,
    partial: bool,
}

impl Asked {
    async fn new(target: &TargetArgs, question: &Question) -> Result<Self> {
        let options = Options {
            deadline: TIME_LIMIT,
            ..service::options()
        };
        let client = service::client_for_names(target, options).await?;
        let ago = times::age(&question.since);
        let since = times::past_utc(&question.since).map_err(Failure::usage)?;
        let params: Params = &[&ago.map(interval), &ago.is_none().then_some(since)];
        let rows = client.read_all(statements::SINCE, params).await;
        let since = rows.and_then(|rows| first_field(&rows)).map_err(|error| {
            Failure::from(error).hint(
                "--since takes a duration such as 10m, or a time such as '2030-01-31 12:00+00'",
            )
        })?;
        let subject = node(&client, &question.subject).await?;
        Ok(Self {
            client,
            subject,
            since,
            partial: question.partial,
        })
    }

    /// Runs a question whose parameters are the subject, the start of the period, `--partial`, and `more`.
    async fn answer(
        &self,
        sql: &str,
        more: Params<'_>,
        columns: &[(&str, ColumnType)],
    ) -> Result<Rows> {
        let first: Params = &[&self.subject, &self.since, &self.partial];
        let params = [first, more].concat();
        let rows = query(&self.client, sql, &params, columns);
        let rows = waiting("reading the events", rows).await;
        if !has_rows(&rows) {
            self.require_known(&self.subject).await?;
        }
        rows
    }

    /// An empty answer about a misspelt name must not look like an all-clear.
    async fn require_known(&self, subject: &str) -> Result<()> {
        let params: Params = &[&subject, &self.since];
        self.client
            .read_all(statements::REQUIRE_KNOWN, params)
            .await?;
        Ok(())
    }
}

fn has_rows(answer: &Result<Rows>) -> bool {
    answer.as_ref().is_ok_and(|own| !own.rows.is_empty())
}

/// A bare path is in the tree that `dbos fs` uses without `--user`.
async fn node(client: &Client, subject: &str) -> Result<String> {
    if !subject.starts_with('/') {
        return Ok(subject.to_owned());
    }
    let user = cli_files::Actor::new(client, None).await?.user;
    Ok(format!("file:{user}:{subject}"))
}

fn print(rows: &Rows, json: bool, if_empty: &str) -> Result<()> {
    if rows.rows.is_empty() && !json {
        println!("{}", dbos_text::escape::line(if_empty));
        return Ok(());
    }
    rows.print(json)
}

pub async fn who(target: &TargetArgs, question: Question, json: bool) -> Result<()> {
    let columns = [
        ("actor", Text),
        ("user_name", Text),
        ("action", Text),
        ("object", Text),
        ("transactions", Number),
        ("first_at", Text),
        ("last_at", Text),
    ];
    let asked = Asked::new(target, &question).await?;
    asked
        .answer(statements::WHO, &[], &columns)
        .await?
        .print(json)
}

pub async fn upstream(target: &TargetArgs, search: Search, json: bool) -> Result<()> {
    let if_empty = "the recorded events show nothing upstream";
    closure(target, statements::UPSTREAM, search, json, if_empty).await
}

pub async fn downstream(target: &TargetArgs, search: Search, json: bool) -> Result<()> {
    let if_empty = "the recorded events show nothing downstream";
    closure(target, statements::DOWNSTREAM, search, json, if_empty).await
}

async fn closure(
    target: &TargetArgs,
    sql: &str,
    search: Search,
    json: bool,
    if_empty: &str,
) -> Result<()> {
    let asked = Asked::new(target, &search.question).await?;
    let (within, depth) = (search.within.map(interval), search.depth);
    let edges = asked.answer(sql, &[&within, &depth], &EDGE).await?;
    print(&edges, json, if_empty)?;
    let last = edges.rows.last();
    if last.is_some_and(|edge| edge[0] == Some(depth.to_string())) && !asked.partial {
        let failure = Failure::new(format!("the search stopped at depth {depth}"));
        return Err(failure.hint("--depth raises the limit, and --partial accepts this answer"));
    }
    Ok(())
}

pub async fn leak(target: &TargetArgs, leak: Leak, json: bool) -> Result<()> {
    let asked = Asked::new(target, &leak.search.question).await?;
    let destination = node(&asked.client, &leak.destination).await?;
    let within = leak.search.within.map(interval);
    let more: Params = &[&within, &leak.search.depth, &destination];
    let path = asked.answer(statements::LEAK, more, &EDGE).await;
    if !has_rows(&path) {
        asked.require_known(&destination).await?;
    }
    print(&path?, json, "the recorded events show no path")
}
