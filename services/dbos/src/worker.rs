//! `dbos worker`: takes tasks, runs them, finishes them.

use std::time::Duration;

use scheduler::{Registration, Scheduler, worker};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::args::{TargetArgs, WorkerArgs};
use crate::exit::{Failure, INTERRUPTED, Result, tell};
use crate::interrupts::Interrupts;
use crate::service::{client, failure};

/// For a worker that leaves at once to say so; others find out by its silence.
const FAREWELL: Duration = Duration::from_secs(1);
/// How long an unattended worker waits after an error before it registers again.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

pub async fn run(args: WorkerArgs) -> Result<()> {
    let scheduler = Scheduler::new(client(&args.target).await?);
    let registration = Registration {
        key: args.key,
        worker_id: args.id,
        slots: args.capacity,
        shard: args.shard,
        url: None,
    };
    let mut interrupts = Interrupts::listen()?;
    tell(format!(
        "worker {} of key {}: {} slots, until Ctrl-C",
        args.id, args.key, args.capacity
    ));
    let report = serve(&scheduler, registration, &mut interrupts).await?;
    print(report, args.json);
    Ok(())
}

/// Runs a worker that has no user to restart it: errors are logged, and only a signal ends it.
pub async fn run_unattended(target: &TargetArgs, registration: Registration) -> Result<()> {
    let scheduler = Scheduler::new(client(target).await?);
    let mut interrupts = Interrupts::listen()?;
    // `serve` consumes the signals that it sees, so a second listener remembers them.
    let mut stop = Interrupts::listen()?;
    tell(format!(
        "worker {} of key {}: {} slots, started at {}",
        registration.worker_id,
        registration.key,
        registration.slots,
        humantime::format_rfc3339_seconds(std::time::SystemTime::now())
    ));
    loop {
        match serve(&scheduler, registration.clone(), &mut interrupts).await {
            Ok(report) => {
                print(report, false);
                return Ok(());
            }
            Err(failure) if failure.code == INTERRUPTED => return Err(failure),
            Err(failure) => failure.print(),
        }
        if timeout(RESTART_PAUSE, stop.recv()).await.is_ok() {
            return Ok(());
        }
    }
}

/// Runs tasks until the first signal, and lets them finish unless a second signal arrives.
async fn serve(
    scheduler: &Scheduler,
    registration: Registration,
    interrupts: &mut Interrupts,
) -> Result<worker::Report> {
    let (key, id) = (registration.key, registration.worker_id);
    let options = worker::Options {
        on_silence: |error| {
            tell(format!(
                "dbos: no answer from the database ({error}): this worker keeps trying until it is stopped"
            ));
        },
        ..worker::Options::new(registration)
    };
    let (stop, stopped) = oneshot::channel();
    let work = worker::run(scheduler, &options, async { drop(stopped.await) });
    let twice = async {
        interrupts.recv().await;
        let _ = stop.send(());
        interrupts.recv().await;
    };
    tokio::select! {
        report = work => report.map_err(failure),
        () = twice => {
            let _ = timeout(FAREWELL, scheduler.leave(key, id)).await;
            Err(Failure::interrupted())
        }
    }
}

fn print(report: worker::Report, as_json: bool) {
    match as_json {
        true => println!(
            "{}",
            json!({"finished": report.finished, "lost": report.lost})
        ),
        false => println!(
            "{} tasks finished, {} lost to another worker",
            report.finished, report.lost
        ),
    }
}
