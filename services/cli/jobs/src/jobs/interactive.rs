//! A job that exists for one step of this process: `dbos run --interactive`, and `srun` outside a job.

use std::io::IsTerminal;
use std::time::Duration;

use dbos_client::{Params, field};
use dbos_operation::{Failure, Interrupts, Result};
use scheduler::jobs::spec::{JobSpec, Steps};
use scheduler::jobs::{Jobs, has_ended};
use scheduler::steps::{Launch, Place, Step, Task};

use super::job::{outcome, patiently, wait_for_end};
use super::logs::{Printer, Reader};

const ALLOCATION: &str = "SELECT * FROM sched.allocation($1, sched.proof($1), $2)";
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long a step may go on printing after its job has ended, and how long a job may outlast a step
/// that has failed.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// A running job whose members wait for steps.
pub struct Granted {
    pub job_id: i64,
    /// `host:port` of each member, with commas.
    pub peers: String,
    pub key: String,
}

pub async fn run(jobs: &Jobs, mut spec: JobSpec, mut printer: Printer) -> Result<()> {
    (spec.gang, spec.controls.steps) = (Some(1), Some(Steps::Client));
    let launch = Launch {
        command: spec.task.command.clone(),
        has_terminal: std::io::stdin().is_terminal() && std::io::stdout().is_terminal(),
        owns_job: true,
        ..Launch::default()
    };
    let is_sandboxed = spec.task.sandbox.is_some();
    let mut started = None;
    let code = with_job(jobs, spec, async |Granted { job_id, peers, key }| {
        started = Some(job_id);
        let places = vec![Place {
            name: peers.clone(),
            address: Some(peers),
            tasks: vec![Task::default()],
        }];
        Ok(Step {
            launch,
            places,
            key,
            ..Step::default()
        }
        .run(&|_, _, _| {})
        .await?)
    });
    let code = code.await;
    // The log has what the sandbox has refused, and the branch of a review.
    if let Some(job_id) = started.filter(|_| is_sandboxed) {
        Reader::new(job_id).drain(jobs, &mut printer).await?;
        printer.finish()?;
    }
    match code? {
        0 => Ok(()),
        code => Err(Failure::with_code(
            code,
            format!("the command failed: exit code {code}"),
        )),
    }
}

/// Submits the job, and runs `step` in it. The job has ended when this returns the step's exit code.
pub async fn with_job(
    jobs: &Jobs,
    mut spec: JobSpec,
    step: impl AsyncFnOnce(Granted) -> Result<u8>,
) -> Result<u8> {
    if std::env::var_os("DBOS_SANDBOX").is_some() {
        return Err(Failure::new("a sandboxed task starts no interactive job"));
    }
    spec.task.requeue = Some(false);
    let mut interrupts = Interrupts::listen()?;
    let job_id = spec.submit(jobs).await?;
    let work = async {
        let granted = tokio::select! {
            granted = await_start(jobs, job_id) => granted?,
            never = super::run::explain_wait(jobs, job_id) => match never {},
            () = interrupts.recv() => return Err(Failure::interrupted()),
        };
        step(granted).await
    };
    let ended = async {
        wait_for_end(jobs, job_id).await?;
        tokio::time::sleep(LAST_WORDS).await;
        Err(Failure::new("the job has ended"))
    };
    let result = tokio::select! { biased; result = work => result, result = ended => result };
    let is_interrupted = result
        .as_ref()
        .is_err_and(|own| own.code == dbos_operation::INTERRUPTED);
    if result.is_err()
        && (is_interrupted || !has_ended(&patiently(|| jobs.wait(job_id, LAST_WORDS)).await?))
    {
        patiently(|| jobs.cancel(job_id)).await?;
        return result;
    }
    let outcome = outcome(jobs, job_id).await?;
    match result {
        // The scheduler has stopped it, as at its time limit.
        Ok(code) if outcome.exit_code != 0 && !outcome.message.contains("exit code") => {
            Err(Failure::with_code(code.max(1), outcome.message))
        }
        Ok(code) => Ok(code),
        Err(failure) => Err(Failure::with_code(
            outcome.exit_code.max(1),
            format!("{}; {}", failure.message, outcome.message),
        )),
    }
}

async fn await_start(jobs: &Jobs, job_id: i64) -> Result<Granted> {
    let params: Params<'_> = &[&job_id];
    // It registers only if the job does not start at once.
    let mut changes = jobs.watch_state(job_id);
    loop {
        if let Some(row) = patiently(|| jobs.execute(ALLOCATION, params)).await?.pop() {
            return Ok(Granted {
                job_id,
                peers: field(&row, 0)?,
                key: field(&row, 1)?,
            });
        }
        // The call above reports an error that lasts, and waits for a database that is away.
        if changes.next().await.is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}
