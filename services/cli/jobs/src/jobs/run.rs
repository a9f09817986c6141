//! `dbos run`: submits a job, prints its output, and exits with its code.

use std::convert::Infallible;
use std::time::Duration;

use cli_console::exit::tell;
use dbos_operation::{Failure, Interrupts, Result};
use scheduler::jobs::Jobs;
use serde_json::json;

use super::args::RunArgs;
use super::integrity::is_device;
use super::job::{patiently, submit};
use super::logs::{Printer, Reader};
use super::{connect, failure, open};

/// A job that has not started by then is explained.
const EXPLAIN_AFTER: Duration = Duration::from_secs(2);

pub async fn run(args: RunArgs) -> Result<()> {
    if std::env::var_os("DBOS_BRANCH").is_some() {
        let hint = "use `dbos job submit`: the job starts after the merge";
        return Err(Failure::new("cannot wait for a job in a branch (0A000)").hint(hint));
    }
    let spec = args.job.spec()?;
    if args.interactive {
        return super::interactive::run(
            &connect(&args.pool).await?,
            spec,
            Printer::new(args.style, false),
        )
        .await;
    }
    let has_warned = warn_of_input();
    let jobs = open(&args.pool).await?;
    let mut interrupts = Interrupts::listen()?;
    let job_id = submit(&jobs, spec).await?;
    let mut printer = Printer::new(args.style, args.pool.json);
    let mut reader = Reader::new(job_id);
    let followed = tokio::select! {
        outcome = reader.follow(&jobs, &mut printer) => outcome,
        () = interrupts.recv() => Err(Failure::interrupted()),
        never = explain_wait(&jobs, job_id) => match never {},
    };
    let outcome = match followed {
        Ok(outcome) => outcome,
        // A job must not outlive an interrupt or the reader of its output.
        Err(cause) => {
            let cancel = async {
                patiently(|| jobs.cancel(job_id)).await?;
                super::job::wait_for_end(&jobs, job_id).await?;
                reader.drain(&jobs, &mut printer).await
            };
            let hint = tokio::select! {
                cancelled = cancel => match cancelled {
                    Ok(()) => format!("job {job_id} was cancelled"),
                    Err(_) => format!("`dbos job show {job_id}` shows the job"),
                },
                () = interrupts.recv() => format!("job {job_id} may still be running"),
            };
            return Err(cause.hint(hint));
        }
    };
    printer.finish()?;
    // A slow writer may have sent its input only now.
    if !has_warned {
        warn_of_input();
    }
    if args.pool.json {
        let (state, code) = (&outcome.state, outcome.exit_code);
        let mut result = json!({"job_id": job_id, "state": state, "exit_code": code});
        if args.job.batch.review {
            let sql =
                "SELECT ARRAY(SELECT branch FROM sched.success WHERE pool = $1 AND job_id = $2)";
            result["branches"] = json!(jobs.call::<Vec<String>>(sql, &[&job_id]).await?);
        }
        println!("{result}");
    }
    match outcome.exit_code {
        0 => reader.integrity.check(job_id, args.style, args.pool.json),
        code => Err(Failure::with_code(code, outcome.message)),
    }
}

/// Returns true if it has warned. It reads nothing, because the input may belong to a loop around
/// this command.
fn warn_of_input() -> bool {
    let stdin = std::io::stdin();
    let has_data = !is_device(&stdin) && rustix::io::ioctl_fionread(&stdin).is_ok_and(|n| n > 0);
    if has_data {
        tell(
            "warning: the job does not get this standard input; pass --stdin, --interactive or --input FILE, or add </dev/null",
        );
    }
    has_data
}

pub async fn explain_wait(jobs: &Jobs, job_id: i64) -> Infallible {
    tokio::time::sleep(EXPLAIN_AFTER).await;
    let sql = "SELECT w.explanation FROM sched.job j, sched.why($1, $2) w \
               WHERE j.pool = $1 AND j.job_id = $2 AND j.started_at IS NULL LIMIT 1";
    let rows = jobs.query(sql, &[&job_id]).await.map_err(failure);
    if let Some(reason) = rows
        .iter()
        .flatten()
        .find_map(|row| row["explanation"].as_str())
    {
        tell(format!("dbos: job {job_id} is pending: {reason}"));
    }
    std::future::pending().await
}
