//! Runs scripts on one connection and prints their results.

use std::ops::Range;
use std::pin::pin;
use std::time::Instant;

use cli_console::exit::tell;
use cli_console::output::late_spinner;
use cli_console::query::{self, query};
use dbos_operation::{Failure, Result, db};
use indicatif::ProgressBar;
use kernel_sql_syntax::control::Kind;
use kernel_sql_syntax::lexer;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::batch::Batch;
use super::print::Format;
use super::script::{Action, Script};
use super::transaction::{State, Transaction};
use super::{SqlArgs, backslash, complete};

pub struct Session {
    client: Client,
    format: Format,
    autocommit: bool,
    /// Print the duration of each query.
    timing: bool,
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
        Ok(Self {
            client: db::connect_for_user(&args.target, args.database().as_deref()).await?,
            format: Format::of(args),
            autocommit: args.autocommit,
            timing: false,
            transaction: Transaction::default(),
        })
    }

    /// The names that the shell completes. None if the server does not return them.
    pub async fn names(&self) -> Option<Vec<String>> {
        let rows = query::rows(&self.client, complete::NAMES).await.ok()?;
        Some(rows.rows.into_iter().flatten().flatten().collect())
    }

    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs a script up to its first error.
    pub async fn run(&mut self, script: &Script<'_>) -> Result<()> {
        if script.watch.is_some() && script.last_statement().is_none() {
            return Err(Failure::new(r"\watch needs a statement before it"));
        }
        let mut run = Run {
            script,
            progress: late_spinner("running"),
            ctrl_c: signal(SignalKind::interrupt())?,
            results: 0,
        };
        self.transaction.query_ended(0);
        self.transaction.first = 0;
        let mut ended = self.run_steps(&mut run).await;
        run.progress.finish_and_clear();
        if ended.is_ok() {
            ended = self.watch(&mut run).await;
        }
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

    /// Repeats the last statement if the script ends with `\watch`. Ctrl-C ends the wait.
    async fn watch(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (Some(watch), Some(step)) = (run.script.watch, run.script.last_statement()) else {
            return Ok(());
        };
        for _ in 1..watch.count {
            tokio::select! {
                () = tokio::time::sleep(watch.interval) => {}
                _ = run.ctrl_c.recv() => break,
            }
            self.run_batch(run, step..step + 1).await?;
        }
        Ok(())
    }

    /// Applies each `\timing` among `steps`. Returns true if timing is on for one of the queries.
    fn apply_timing(&mut self, script: &Script<'_>, steps: Range<usize>) -> bool {
        let mut is_timed = false;
        for step in &script.steps[steps] {
            match step.action {
                Action::Timing(on) => {
                    self.timing = on.unwrap_or(!self.timing);
                    let state = if self.timing { "on" } else { "off" };
                    self.format.remark(&format!("Timing is {state}."));
                }
                _ => is_timed |= self.timing,
            }
        }
        is_timed
    }

    /// Sends steps as one query. Ctrl-C cancels it at the server. A second Ctrl-C stops waiting.
    async fn run_batch(&mut self, run: &mut Run<'_>, steps: Range<usize>) -> Result<()> {
        let (script, format) = (run.script, self.format);
        let (is_timed, started) = (self.apply_timing(script, steps.clone()), Instant::now());
        let batch = Batch::new(script, steps.clone());
        if batch.sql.is_empty() && !steps.is_empty() {
            run.progress.suspend(|| print_help(script, steps, format));
            return Ok(());
        }
        let (mut results, mut next, mut cancelled) = (0, steps.start, false);
        let is_typed = format == Format::Json && lexer::statements(&batch.sql).len() == 1;
        let ended = {
            let mut query = pin!(query(&self.client, &batch.sql, is_typed, |answer| {
                let step = batch.step(results);
                results += 1;
                run.progress.suspend(|| {
                    let Some(step) = step else {
                        return format.print(&answer, None);
                    };
                    print_help(script, next..step, format);
                    next = step + 1;
                    format.print(&answer, Some(&script.steps[step].action));
                    record(&mut self.transaction, step, script.steps[step].kind());
                });
            }));
            tokio::select! {
                ended = &mut query => ended,
                _ = run.ctrl_c.recv() => {
                    tell("canceling");
                    cancelled = true;
                    // If the request fails, the query's own result still tells the outcome.
                    let _ = dbos_client::cancel(&self.client.cancel_token()).await;
                    tokio::select! {
                        ended = query => ended,
                        _ = run.ctrl_c.recv() => return Err(Failure::interrupted()),
                    }
                }
            }
        };
        run.results += results;
        if is_timed {
            let time = format!("Time: {:.3} ms", started.elapsed().as_secs_f64() * 1e3);
            run.progress.suspend(|| format.remark(&time));
        }
        if let Err(error) = ended {
            let failure = batch.failure(&error, results, &mut self.transaction);
            let too_large = error.code() == Some(&SqlState::PROGRAM_LIMIT_EXCEEDED);
            return Err(match too_large && steps.len() > 1 {
                true => failure.hint("--autocommit runs each statement as its own transaction"),
                false => failure,
            });
        }
        print_help(script, next..steps.end, format);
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

fn record(transaction: &mut Transaction, step: usize, kind: Kind) {
    if transaction.state == State::Aborted && matches!(kind, Kind::Commit { .. }) {
        tell("WARNING:  the transaction was rolled back, because one of its statements failed");
    }
    transaction.succeeded(step, kind);
}

/// Prints the help for each `\?` among `steps`.
fn print_help(script: &Script<'_>, steps: Range<usize>, format: Format) {
    for step in &script.steps[steps] {
        if matches!(step.action, Action::Help) {
            format.remark(backslash::HELP);
        }
    }
}
