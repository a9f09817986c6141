//! Runs COPY TO on a connection: sends the rows while the query produces them.
//!
//! The query's thread encodes each batch and hands it to the connection. A client that reads
//! slowly holds the query back, so the node keeps only a few batches. If the client pauses, the
//! query goes on as far as the memory for unsent results allows, and may so end in time.

use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use kernel_base::error::{Error, Result};
use kernel_base::unsent::Unsent;
use kernel_sql_syntax::utility::copy::Options;
use kernel_sql_types::Value;
use kernel_sql_types::stream::RowStream;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::Encoder;
use crate::backend::{Bound, Effect, Outcome};
use crate::queue::{Cursor, Reply};
use crate::reader::{Reader, wait};

/// The batches that wait for a client that reads, and for one that has paused.
const BACKLOG: usize = 2;
const BACKLOG_MAX: usize = 256;
/// A client that takes no batch for this long has paused.
const PAUSE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(1);

struct Unload {
    encoder: Arc<Mutex<Encoder>>,
    batches: Sender<Bytes>,
    unsent: Arc<Unsent>,
}

pub(crate) fn lock(encoder: &Mutex<Encoder>) -> MutexGuard<'_, Encoder> {
    encoder.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RowStream for Unload {
    fn begin(&self) -> Result<()> {
        if lock(&self.encoder).has_begun() {
            let message = "could not serialize access: a table changed while COPY was sending rows";
            return Err(Error::new(sqlstate::SERIALIZATION_FAILURE, message)
                .hint("run the statement again"));
        }
        Ok(())
    }

    fn send(&self, rows: Vec<Vec<Value>>) -> Result<bool> {
        let mut out = BytesMut::new();
        lock(&self.encoder).put(&mut out, rows.into_iter())?;
        let (mut batch, began) = (out.freeze(), Instant::now());
        loop {
            let backlog = BACKLOG_MAX - self.batches.capacity();
            if backlog < BACKLOG || self.batches.is_closed() {
                break;
            }
            if (backlog > BACKLOG || began.elapsed() > PAUSE)
                && let Ok(taken) = self.unsent.take(batch.len())
            {
                batch = taken
                    .into_iter()
                    .fold(batch, |batch, taken| taken.with(batch));
                break;
            }
            std::thread::sleep(POLL);
        }
        // The receiver is gone if the statement or its connection has ended.
        (self.batches.blocking_send(batch)).map_err(|_| Error::cancelled())?;
        Ok(true)
    }
}

pub(crate) async fn unload(
    reader: &mut Reader,
    query: Bound,
    options: &Options,
    text: Arc<str>,
) -> Result<()> {
    let columns = query.statement.columns.as_deref().unwrap_or_default();
    let encoder = Arc::new(Mutex::new(Encoder::new(options, columns)));
    // I11: under a session, a statement on its own is a numbered request.
    let is_plain = query.statement.effect == Effect::Reads && reader.info.session.is_none();
    let cursor = if is_plain || reader.explicit.is_some() {
        reader.enter_transaction().await?;
        let (batches, received) = channel(BACKLOG_MAX);
        let stream = Arc::new(Unload {
            encoder: Arc::clone(&encoder),
            batches,
            unsent: Arc::clone(&reader.queue.unsent),
        });
        let running = reader.start_in_explicit(query, text, Some(stream)).await?;
        let outcome = forward(reader, received, running).await;
        Cursor::done(reader.end_in_explicit(outcome)?)
    } else {
        reader.run_query(query, text).await?
    };
    let context = reader.info.context();
    reader.part.replies.push(Reply::CopyOut {
        cursor,
        encoder,
        context,
    });
    Ok(())
}

/// Passes batches to the client until the statement ends.
async fn forward(
    reader: &mut Reader,
    mut batches: Receiver<Bytes>,
    running: impl Future<Output = Result<Outcome>>,
) -> Result<Outcome> {
    let (queue, mut running) = (Rc::clone(&reader.queue), std::pin::pin!(running));
    loop {
        let next = async {
            wait(|| queue.is_idle()).await;
            batches.recv().await
        };
        tokio::select! {
            biased;
            outcome = &mut running => {
                let last = std::iter::from_fn(|| batches.try_recv().ok());
                reader.part.replies.extend(last.map(Reply::Encoded));
                return outcome;
            }
            Some(batch) = next => {
                reader.part.replies.push(Reply::Encoded(batch));
                queue.is_urgent.set(true);
                reader.flush_part().await;
            }
        }
    }
}
