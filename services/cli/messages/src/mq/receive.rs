//! Prints the messages of a queue or a subscription.

use std::io::Write;
use std::time::Duration;

use cli_console::exit::{tell, written};
use cli_console::output::late_spinner;
use dbos_client::Class;
use dbos_operation::{Failure, Interrupts, Result, TRY_AGAIN};
use ipc::mq::{Delivery, Queue};

use super::print;

const BATCH: u64 = 100;
/// How often a draining consumer looks whether others have finished, and `peek` for new messages.
pub const POLL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The receipt or, after an acknowledgement, the id; then the topic and the payload.
    Line,
    Json,
    Raw,
}

/// When a receiver stops.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// When no message is ready, after waiting this long for the first.
    Idle(Duration),
    Drained,
    Interrupted,
}

pub struct Printer<'a> {
    pub queue: &'a Queue,
    pub format: Format,
    pub until: Until,
    pub limit: Option<u64>,
    pub lease: Option<Duration>,
    pub acknowledges: bool,
}

impl Format {
    pub fn of(as_json: bool, raw: bool) -> Self {
        match (as_json, raw) {
            (true, _) => Self::Json,
            (_, true) => Self::Raw,
            _ => Self::Line,
        }
    }
}

/// Leases the next messages. Returns none if the receiver should stop.
pub async fn next(
    queue: &Queue,
    limit: usize,
    until: Until,
    lease: Option<Duration>,
) -> Result<Vec<Delivery>> {
    let mut wait = match until {
        Until::Idle(wait) => return Ok(queue.receive(limit, wait, lease).await?),
        Until::Drained => Duration::ZERO,
        Until::Interrupted => Duration::MAX,
    };
    loop {
        match queue.receive(limit, wait, lease).await {
            Ok(received) if !received.is_empty() => return Ok(received),
            Ok(received) if queue.is_empty().await? => return Ok(received),
            Ok(_) => wait = POLL,
            // The cluster may come back, but a full subscription needs an operator.
            Err(error)
                if error.class() != Class::Request
                    && error.sqlstate() != Some(sqlstate::CONFIGURATION_LIMIT_EXCEEDED) =>
            {
                tell(format!("dbos: {error}; trying again"));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

impl Printer<'_> {
    pub async fn run(&self, interrupts: &mut Interrupts) -> Result<()> {
        let (mut left, mut until) = (self.limit.unwrap_or(u64::MAX), self.until);
        while left > 0 {
            let progress =
                matches!(until, Until::Idle(_)).then(|| late_spinner("waiting for a message"));
            let received = tokio::select! {
                biased;
                () = interrupts.recv() => return Err(Failure::interrupted()),
                received = next(self.queue, left.min(BATCH) as usize, until, self.lease) => received?,
            };
            drop(progress);
            if received.is_empty() {
                break;
            }
            self.deliver(&received).await?;
            left -= received.len() as u64;
            if let Until::Idle(wait) = &mut until {
                *wait = Duration::ZERO;
            }
        }
        match until {
            Until::Idle(_) if Some(left) == self.limit => Err(Failure::with_code(
                TRY_AGAIN,
                format!("no message is ready in {}", self.queue.name()),
            )),
            _ => Ok(()),
        }
    }

    async fn deliver(&self, received: &[Delivery]) -> Result<()> {
        let (mut printed, mut result) = (Vec::new(), Ok(()));
        for delivery in received {
            if result.is_ok() {
                result = written(self.print(delivery));
            }
            match result {
                Ok(()) => printed.push(delivery.receipt.as_str()),
                // If this fails, the lease expires.
                Err(_) => drop(self.queue.release(&delivery.receipt).await),
            }
        }
        if self.acknowledges {
            let late = self.queue.ack(&printed).await?;
            if !late.is_empty() {
                tell(format!(
                    "dbos: {} leases ended before the messages were printed; they may come again",
                    late.len()
                ));
            }
        }
        result
    }

    fn print(&self, delivery: &Delivery) -> std::io::Result<()> {
        let out = &mut std::io::stdout().lock();
        match self.format {
            Format::Json => writeln!(out, "{}", print::delivery_json(delivery))?,
            Format::Raw => {
                print::raw(out, &delivery.payload, self.limit != Some(1))?;
                if !self.acknowledges {
                    tell(&delivery.receipt);
                }
            }
            Format::Line => {
                match self.acknowledges {
                    true => write!(out, "{}\t", delivery.id)?,
                    false => write!(out, "{}\t", delivery.receipt)?,
                }
                if let Some(topic) = &delivery.topic {
                    write!(out, "{}\t", dbos_text::escape::line(topic))?;
                }
                writeln!(out, "{}", print::one_line(&delivery.payload))?;
            }
        }
        out.flush()
    }
}
