//! Runs a command for each message, and keeps the lease alive meanwhile.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use cli_console::exit::tell;
use dbos_operation::{Failure, Interrupts, Result};
use futures::future::join_all;
use ipc::mq::{Delivery, NO_LEASE, PAYLOAD_BYTES_MAX, Queue, Rejection, Reply};
use rustix::process::Signal;
use scheduler::jobs::agent::Finished;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::args::ConsumerArgs;
use super::atomic::{Atomic, Outcome};
use super::handler::Handler;
use super::losses::dead_letter_hint;
use super::receive::{Until, next};
use cli_console::TargetArgs;

/// How much later than its command a consumer may notice a signal that was sent to both.
const SIGNAL_LAG: Duration = Duration::from_millis(200);

/// How long a merge may take to report its commit, after the lease has ended.
const COMMIT_LAG: Duration = Duration::from_secs(10);

const IDS_SHOWN_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Running,
    /// No further message is received.
    Finishing,
    Killing,
}

struct Consumer<'a> {
    queue: &'a Queue,
    command: &'a [OsString],
    target: &'a TargetArgs,
    atomic: Option<Atomic>,
    until: Until,
    lease: Duration,
    as_json: bool,
    /// Deliveries that may still start.
    left: Cell<u64>,
    has_drained: Cell<bool>,
    /// The messages whose last delivery here has failed, and whether each is a dead letter. None for a
    /// consumer that has no end.
    failed: Option<RefCell<BTreeMap<i64, bool>>>,
    phase: watch::Sender<Phase>,
}

pub async fn run(
    queue: &Queue,
    target: &TargetArgs,
    args: &ConsumerArgs,
    (command, atomic): (&[OsString], Option<Atomic>),
    as_json: bool,
    interrupts: &mut Interrupts,
) -> Result<()> {
    let consumer = Consumer {
        queue,
        command,
        target,
        atomic,
        until: if args.drain {
            Until::Drained
        } else {
            Until::Interrupted
        },
        lease: args.lease.unwrap_or(queue.lease()),
        as_json,
        left: Cell::new(args.limit.unwrap_or(u64::MAX)),
        has_drained: Cell::new(false),
        failed: (args.drain || args.limit.is_some()).then(RefCell::default),
        phase: watch::Sender::new(Phase::Running),
    };
    let work = join_all((0..args.jobs).map(|_| async {
        let result = consumer.work().await;
        if result.is_err() {
            consumer.enter(Phase::Finishing);
        }
        result
    }));
    let signals = async {
        interrupts.recv().await;
        consumer.enter(Phase::Finishing);
        tokio::select! {
            () = interrupts.recv() => {}
            () = sleep(Duration::from_millis(500)) => {
                tell("waiting for the running commands; Ctrl-C again kills them");
                interrupts.recv().await;
            }
        }
        consumer.enter(Phase::Killing);
        interrupts.recv().await;
    };
    tokio::select! {
        results = work => results.into_iter().collect::<Result<()>>()?,
        () = signals => {}
    }
    match *consumer.phase.borrow() {
        Phase::Running => consumer.check_results(),
        _ => Err(Failure::interrupted()),
    }
}

impl Consumer<'_> {
    /// Fails, and names them, if messages have failed.
    fn check_results(&self) -> Result<()> {
        let mut failed = self.failed.as_ref().map(RefCell::take).unwrap_or_default();
        // The queue is empty, so another consumer has had each message that was to be retried.
        failed.retain(|_, is_dead| *is_dead || !self.has_drained.get());
        if failed.is_empty() {
            return Ok(());
        }
        let mut ids = Vec::from_iter(failed.keys().take(IDS_SHOWN_MAX).map(i64::to_string));
        if failed.len() > IDS_SHOWN_MAX {
            ids.push(format!("and {} more", failed.len() - IDS_SHOWN_MAX));
        }
        let name = self.queue.name();
        let failure = Failure::new(format!(
            "these messages of {name} have failed: {}",
            ids.join(", ")
        ));
        if failed.values().any(|is_dead| *is_dead) {
            return Err(failure.hint(dead_letter_hint(name)));
        }
        Err(failure.hint("they will be delivered again"))
    }

    fn enter(&self, phase: Phase) {
        self.phase
            .send_modify(|current| *current = phase.max(*current));
    }

    async fn reached(&self, phase: Phase) {
        let _ = self
            .phase
            .subscribe()
            .wait_for(|current| *current >= phase)
            .await;
    }

    async fn work(&self) -> Result<()> {
        while let Some(left) = self.left.get().checked_sub(1) {
            self.left.set(left);
            let received = tokio::select! {
                biased;
                () = self.reached(Phase::Finishing) => break,
                received = next(self.queue, 1, self.until, Some(self.lease)) => received?,
            };
            let Some(delivery) = received.first() else {
                self.has_drained.set(true);
                break;
            };
            self.handle(delivery).await?;
        }
        Ok(())
    }

    async fn execute(
        &self,
        delivery: &Delivery,
        is_committing: &Cell<bool>,
    ) -> std::io::Result<Outcome> {
        let queue = self.queue.name();
        if let Some(atomic) = &self.atomic {
            return atomic.handle(queue, delivery, is_committing).await;
        }
        let (status, output) = Handler::start(self.command, self.target, queue, delivery)?
            .finish()
            .await?;
        Ok(Outcome::Ended(Finished { status, output }))
    }

    async fn handle(&self, delivery: &Delivery) -> Result<()> {
        let is_committing = Cell::new(false);
        let lease = async {
            self.keep_lease(&delivery.receipt).await;
            if is_committing.get() {
                sleep(COMMIT_LAG).await;
            }
        };
        let outcome = tokio::select! {
            outcome = self.execute(delivery, &is_committing) => outcome,
            () = lease => {
                self.report(delivery, "lost", "the lease has ended, so the command was killed");
                return Ok(());
            }
            () = self.reached(Phase::Killing) => return Ok(self.queue.release(&delivery.receipt).await?),
        };
        let (problem, output) = match outcome {
            Err(error) => {
                // The message is not at fault. If this fails, the lease expires.
                let _ = self.queue.release(&delivery.receipt).await;
                let program = self.command[0].to_string_lossy();
                return Err(Failure::new(format!("cannot run {program}: {error}")));
            }
            Ok(Outcome::Committed { has_replied }) => {
                self.report(
                    delivery,
                    if has_replied {
                        "replied"
                    } else {
                        "acknowledged"
                    },
                    "",
                );
                return Ok(());
            }
            Ok(Outcome::NotMerged(why)) => (
                Some(format!("the changes were not merged: {}", why.message)),
                Vec::new(),
            ),
            Ok(Outcome::Ended(Finished { status, .. })) if self.was_stopped_too(status).await => {
                return Ok(self.queue.release(&delivery.receipt).await?);
            }
            Ok(Outcome::Ended(Finished { status, output })) => (
                (!status.success()).then(|| format!("the command ended with {status}")),
                output,
            ),
        };
        match self.settle(delivery, problem, output).await {
            Ok(()) => {}
            Err(error) if error.sqlstate() == Some(NO_LEASE) => self.report_late(delivery),
            Err(error) => self.report(delivery, "lost", &format!("{error}; it may come again")),
        }
        Ok(())
    }

    /// True if the signal that stops this consumer has also ended its command, as when systemd or a
    /// cancel signals a whole process tree. The message is then not at fault.
    async fn was_stopped_too(&self, status: ExitStatus) -> bool {
        // A shell reports its child's signal as 128 plus the number.
        let signal = status.signal().or(status.code().map(|code| code - 128));
        let stops = [Signal::TERM, Signal::INT, Signal::HUP].map(|stop| Some(stop.as_raw()));
        stops.contains(&signal)
            && timeout(SIGNAL_LAG, self.reached(Phase::Finishing))
                .await
                .is_ok()
    }

    /// Extends the lease until that fails or comes too late.
    async fn keep_lease(&self, receipt: &str) {
        let mut extended = Instant::now();
        loop {
            sleep(self.lease / 3).await;
            let asked = Instant::now();
            match timeout_at(
                extended + self.lease,
                self.queue.extend(receipt, self.lease),
            )
            .await
            {
                Ok(Ok(())) => extended = asked,
                Ok(Err(error)) if error.sqlstate() != Some(NO_LEASE) => {}
                _ => return,
            }
        }
    }

    async fn settle(
        &self,
        delivery: &Delivery,
        problem: Option<String>,
        output: Vec<u8>,
    ) -> dbos_client::Result<()> {
        let mut outcome = "acknowledged";
        if let Some(token) = delivery.reply_to() {
            let reply = match output.len() > PAYLOAD_BYTES_MAX {
                true => Reply {
                    payload: Vec::new(),
                    error: Some(format!("the reply has more than {PAYLOAD_BYTES_MAX} bytes")),
                },
                false => Reply {
                    payload: output,
                    error: problem.clone(),
                },
            };
            if self.queue.broker().reply(token, &reply).await? {
                outcome = "replied";
            }
        }
        // A requester that has got the failure as its reply decides whether to ask again.
        if let Some(problem) = problem.as_ref().filter(|_| outcome != "replied") {
            let how = Rejection {
                reason: Some(problem),
                ..Rejection::default()
            };
            match self.queue.reject(&delivery.receipt, how).await? {
                true => self.report(delivery, "dead", &format!("{problem}; it is a dead letter")),
                false => self.report(
                    delivery,
                    "retried",
                    &format!("{problem}; it will be retried"),
                ),
            }
            return Ok(());
        }
        match self.queue.ack(&[&delivery.receipt]).await?.is_empty() {
            true => self.report(delivery, outcome, problem.as_deref().unwrap_or_default()),
            false => self.report_late(delivery),
        }
        Ok(())
    }

    fn report_late(&self, delivery: &Delivery) {
        self.report(
            delivery,
            "lost",
            "the lease ended before the command; it may come again",
        );
    }

    fn report(&self, delivery: &Delivery, outcome: &str, problem: &str) {
        let Delivery { id, deliveries, .. } = delivery;
        if let Some(failed) = &self.failed {
            match outcome {
                "acknowledged" | "replied" => failed.borrow_mut().remove(id),
                _ => failed.borrow_mut().insert(*id, outcome == "dead"),
            };
        }
        if self.as_json {
            println!(
                "{}",
                json!({"id": id, "deliveries": deliveries, "outcome": outcome})
            );
        }
        if !problem.is_empty() {
            tell(format!(
                "dbos: message {id}, delivery {deliveries}: {problem}"
            ));
        }
    }
}
