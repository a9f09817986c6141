//! The web shop: a client that sends one order after another, and records what it is told about each.
//!
//! It never pauses for long, so its first success after a leader's death times the failover.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use dbos_client::Client;
use dbos_operation::{Failure, Result};
use ipc::mq::{Broker, Queue, SendOptions};
use tokio::task::JoinHandle;

use super::ledger::Ledger;
use super::pipeline::{QUEUE, order_line};

pub const NAME: &str = "web";
/// Above the numbers of all other shops.
const FIRST_ORDER: u64 = 100_000;
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
struct Shared {
    ledger: RefCell<Ledger>,
    is_closed: Cell<bool>,
    killed_at: Cell<Option<Instant>>,
    failover: Cell<Option<Duration>>,
}

pub struct WebShop {
    shared: Rc<Shared>,
    sender: JoinHandle<()>,
}

impl WebShop {
    pub async fn open(client: Client) -> Result<Self> {
        let queue = Broker::new(client).open(QUEUE).await?;
        let shared = Rc::<Shared>::default();
        let sender = tokio::task::spawn_local(send_orders(queue, Rc::clone(&shared)));
        Ok(Self { shared, sender })
    }

    /// The time from `killed_at` to the first acknowledgement of a send that began after it.
    pub async fn time_failover(&self, killed_at: Instant, timeout: Duration) -> Option<Duration> {
        self.shared.killed_at.set(Some(killed_at));
        while self.shared.failover.get().is_none() && killed_at.elapsed() < timeout {
            tokio::time::sleep(PAUSE).await;
        }
        self.shared.failover.get()
    }

    /// Waits for the last send, and returns the record of all.
    pub async fn close(self) -> Result<Ledger> {
        self.shared.is_closed.set(true);
        self.sender.await.map_err(Failure::new)?;
        Ok(self.shared.ledger.take())
    }
}

async fn send_orders(queue: Queue, shared: Rc<Shared>) {
    let options = SendOptions::default();
    for order in (FIRST_ORDER..).take_while(|_| !shared.is_closed.get()) {
        let (line, killed_at) = (order_line(order, NAME), shared.killed_at.get());
        match queue.send(&[line.as_bytes()], &options).await {
            Ok(_) => {
                shared.ledger.borrow_mut().acknowledged(order);
                let failover = shared.failover.get();
                shared
                    .failover
                    .set(failover.or(killed_at.map(|at| at.elapsed())));
            }
            Err(error) if error.is_unknown() => shared.ledger.borrow_mut().unknown(order),
            // A refused order must not be booked.
            Err(error) => tracing::debug!("order {order}: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
