//! `dbos bench sched --trace`: replays a trace through each policy, and compares the results.

mod args;
mod file;
mod print;

use std::path::Path;
use std::time::{Duration, Instant};

use bench::Pool;
use bench::trace::{Outcome, Replay, Settings, TABLE};
use cli_console::exit::tell;
use cli_console::output::spinner;
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;

pub use self::args::TraceArgs;
use super::args::BenchArgs;
use super::{connect, scheduler_failure, target};

/// Without a terminal, progress is a line on standard error at this interval.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub async fn run(args: &BenchArgs, path: &Path) -> Result<()> {
    let all = args::settings(args)?;
    let plot = args.replay.plot.as_deref();
    plot.map(args::check_plot).transpose()?;
    let mut trace = file::read(path)?;
    let jobs_max = args.replay.jobs.map_or(usize::MAX, |jobs| jobs as usize);
    trace.jobs.truncate(jobs_max);
    let name = path.file_name().unwrap_or_default().to_string_lossy();

    let mut interrupts = Interrupts::listen()?;
    let target = target(args)?;
    let client = connect(&target).await?;
    let replay = Replay::install(&client, &trace).await;
    let replay = replay.map_err(scheduler_failure)?;
    replay.check(&all).await.map_err(scheduler_failure)?;

    // A private PostgreSQL ends with this command, and so does its table.
    let mut table = (args.target.as_deref() != Some("local-postgres")).then_some(TABLE);
    let mut outcomes = Vec::new();
    let replay_each = async {
        for (number, settings) in (1..).zip(&all) {
            let title = format!("replaying {} ({number} of {})", settings.policy, all.len());
            let pool = Pool::create(&client).await.map_err(scheduler_failure)?;
            let work = replay_with_progress(&replay, &pool, settings, &title, trace.jobs.len());
            let outcome = interrupts.during(work).await;
            let removed = pool.remove().await.map_err(scheduler_failure);
            let outcome = outcomes.push_mut(outcome?);
            // An interrupt waits for this, so that it leaves no policy with a part of its rows.
            if let Err(error) = replay.store(&name, outcome).await {
                table = None;
                let policy = &settings.policy;
                let message = format!("cannot store the rows of {policy} in {TABLE}: {error:#}");
                return Err(Failure::new(message));
            }
            removed?;
        }
        Ok(())
    };
    let ended = replay_each.await;

    // The policies that have finished keep their results, also if a later one has failed.
    if outcomes.is_empty() {
        return ended;
    }
    let plotted = plot.map_or(Ok(()), |path| {
        let svg = bench::trace::plot(&outcomes);
        std::fs::write(path, svg).map_err(|error| Failure::of_file(path, &error))
    });
    if args.json {
        print::json_lines(&name, &outcomes, table);
    } else {
        print::comparison(&name, &outcomes, table)?;
    }
    ended.and(plotted)
}

async fn replay_with_progress(
    replay: &Replay<'_>,
    pool: &Pool,
    settings: &Settings,
    title: &str,
    jobs: usize,
) -> Result<Outcome> {
    // The spinner clears its line when it is dropped.
    let spinner = spinner(title);
    let mut logged = Instant::now();
    let show = |started: usize| {
        let line = format!("{title}: {started} of {jobs} jobs have started");
        if !spinner.is_hidden() {
            spinner.set_message(escape::line(&line));
        } else if logged.elapsed() >= LOG_INTERVAL {
            tell(line);
            logged = Instant::now();
        }
    };
    let outcome = replay.run(pool, settings, show).await;
    outcome.map_err(scheduler_failure)
}
