//! Runs scripts on one connection and prints their results.

use std::ops::Range;
use std::pin::pin;

use indicatif::ProgressBar;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use super::backslash;
use super::batch::Batch;
use super::query::{Answer, query};
use super::script::{Action, Script};
use super::transaction::{Kind, State, Transaction};
use crate::args::SqlArgs;
use crate::exit::{Failure, Result, tell};
use crate::output::late_spinner;
use crate::{db, escape};

pub struct Session {
    client: Client,
    json: bool,
    autocommit: bool,
    /// The server was given by URL and has not yet been asked what it is.
    may_be_postgresql: bool,
    pub transaction: Transaction,
}

/// The state of one script while it runs.
struct Run<'a> {
    script: &'a Script<'a>,
    progress: ProgressBar,
    ctrl_c: Signal,
    /// Results received so far.
    results: usize,
}

impl Session {
    pub async fn connect(args: &SqlArgs) -> Result<Self> {
        let client = db::connect_to(&args.target).await?;
        let mut transaction = Transaction::default();
        transaction.schema_changes_commit = true;
        Ok(Self {
            client,
            json: args.json,
            autocommit: args.autocommit,
            may_be_postgresql: args.target.target.is_some(),
            transaction,
        })
    }

    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs a script up to its first error.
    pub async fn run(&mut self, script: &Script<'_>) -> Result<()> {
        let changes_schema = script.steps.iter().any(|step| step.kind() == Kind::Schema);
        let idle = self.transaction.state == State::Idle;
        if self.may_be_postgresql && changes_schema && script.steps.len() > 1 && idle {
            self.transaction.schema_changes_commit = is_dbos(&self.client).await;
            self.may_be_postgresql = false;
        }
        let mut run = Run {
            script,
            progress: late_spinner("running"),
            ctrl_c: signal(SignalKind::interrupt())?,
            results: 0,
        };
        self.transaction.query_ended(0);
        self.transaction.first = 0;
        let ended = self.run_steps(&mut run).await;
        run.progress.finish_and_clear();
        // Statements that had a result may have been committed, so a retry is not safe.
        ended.map_err(|failure| match run.results {
            0 => failure,
            _ => failure.behind_changes(),
        })
    }

    async fn run_steps(&mut self, run: &mut Run<'_>) -> Result<()> {
        let count = run.script.steps.len();
        if !self.autocommit {
            return self.run_batch(run, 0..count).await;
        }
        for step in 0..count {
            let message = format!("running statement {} of {count}", step + 1);
            run.progress.set_message(message);
            self.run_batch(run, step..step + 1).await?;
        }
        Ok(())
    }

    /// Sends steps as one query. Ctrl-C cancels it at the server. A second Ctrl-C stops waiting.
    async fn run_batch(&mut self, run: &mut Run<'_>, steps: Range<usize>) -> Result<()> {
        let (script, json) = (run.script, self.json);
        let batch = Batch::new(script, steps.clone());
        if batch.sql.is_empty() && !steps.is_empty() {
            run.progress.suspend(|| print_help(script, steps, json));
            return Ok(());
        }
        let (mut results, mut next, mut cancelled) = (0, steps.start, false);
        let ended = {
            let mut query = pin!(query(&self.client, &batch.sql, json, |answer| {
                let step = batch.step(results);
                results += 1;
                run.progress.suspend(|| {
                    let Some(step) = step else {
                        return print(&answer, None, json);
                    };
                    print_help(script, next..step, json);
                    next = step + 1;
                    print(&answer, Some(&script.steps[step].action), json);
                    record(&mut self.transaction, step, script.steps[step].kind());
                });
            }));
            tokio::select! {
                ended = &mut query => ended,
                _ = run.ctrl_c.recv() => {
                    tell("canceling");
                    cancelled = true;
                    // If the request fails, the query's own result still tells the outcome.
                    let _ = self.client.cancel_token().cancel_query(NoTls).await;
                    tokio::select! {
                        ended = query => ended,
                        _ = run.ctrl_c.recv() => return Err(Failure::interrupted()),
                    }
                }
            }
        };
        run.results += results;
        if let Err(error) = ended {
            let failure = batch.failure(&error, results, &mut self.transaction);
            let too_large = error.code() == Some(&SqlState::PROGRAM_LIMIT_EXCEEDED);
            return Err(match too_large && steps.len() > 1 {
                true => failure.hint("--autocommit runs each statement as its own transaction"),
                false => failure,
            });
        }
        print_help(script, next..steps.end, json);
        self.transaction.query_ended(steps.end);
        if cancelled && steps.end < script.steps.len() {
            let line = script.line(steps.end);
            return Err(
                Failure::interrupted().hint(format!("the script stopped before line {line}"))
            );
        }
        Ok(())
    }
}

async fn is_dbos(client: &Client) -> bool {
    let mut found = false;
    let asked = query(client, "SELECT version()", false, |answer| {
        let mut cells = answer.rows.rows.iter().flatten().flatten();
        found = cells.any(|version| version.contains("DBOS"));
    });
    asked.await.is_ok() && found
}

fn record(transaction: &mut Transaction, step: usize, kind: Kind) {
    if transaction.state == State::Aborted && matches!(kind, Kind::Commit { .. }) {
        tell("WARNING:  the transaction was rolled back, because one of its statements failed");
    }
    transaction.succeeded(step, kind);
}

/// Prints the help for each `\?` among `steps`. It must not mix with JSON on standard output.
fn print_help(script: &Script<'_>, steps: Range<usize>, json: bool) {
    for step in &script.steps[steps] {
        match step.action {
            Action::Help if json => tell(backslash::HELP),
            Action::Help => println!("{}", backslash::HELP),
            _ => {}
        }
    }
}

fn print(answer: &Answer, action: Option<&Action>, json: bool) {
    let rows = &answer.rows;
    if json {
        if !rows.rows.is_empty() && rows.json_keys() != rows.columns {
            tell(format!(
                "WARNING:  columns share a name, so their JSON keys are {}; name them with AS",
                rows.json_keys().join(", ")
            ));
        }
        rows.json().iter().for_each(|row| println!("{row}"));
        return;
    }
    if rows.columns.is_empty() {
        println!("ok, {} rows", answer.count.unwrap_or(0));
        return;
    }
    if let Some(Action::Catalog(query)) = action {
        if query.optional && rows.rows.is_empty() {
            return;
        }
        println!("{}", escape::line(&query.title));
    }
    println!("{}", rows.table());
    match rows.rows.len() {
        1 => println!("(1 row)"),
        count => println!("({count} rows)"),
    }
}
