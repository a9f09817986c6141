//! The server. Each turn makes one write to the log, and one to each connection that gets frames.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::try_join;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::OwnedWriteHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use super::{STORE, append_frame, read_frame, split};

/// The log then starts over, as a node reuses its log files.
const LOG_BYTES_MAX: u64 = 64 << 20;

/// What has arrived since the last turn. The clients' closed loops bound it.
#[derive(Default)]
struct Batch {
    log: Vec<u8>,
    writes: u64,
    /// The frames to send, by mailbox.
    outgoing: BTreeMap<i64, Vec<u8>>,
    /// A new connection replaces an earlier one of its mailbox.
    connected: Vec<(i64, OwnedWriteHalf)>,
}

#[derive(Default)]
struct Inbox {
    batch: RefCell<Batch>,
    arrived: Notify,
}

pub(super) async fn serve(
    listener: std::net::TcpListener,
    log: File,
    logged_writes: Arc<AtomicU64>,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let inbox = Rc::new(Inbox::default());
    let turns = log_and_send(&inbox, &log, &logged_writes);
    try_join(accept(&listener, &inbox), turns).await.map(drop)
}

async fn accept(listener: &TcpListener, inbox: &Rc<Inbox>) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        // The task ends with an error when its client closes the connection.
        tokio::task::spawn_local(receive(stream, Rc::clone(inbox)));
    }
}

async fn receive(stream: TcpStream, inbox: Rc<Inbox>) -> io::Result<()> {
    let (mut reader, writer) = split(stream)?;
    let sender = reader.read_i64().await?;
    {
        let mut batch = inbox.batch.borrow_mut();
        batch.connected.push((sender, writer));
        append_frame(batch.outgoing.entry(sender).or_default(), sender, &[]);
    }
    let mut body = Vec::new();
    loop {
        inbox.arrived.notify_one();
        let receiver = read_frame(&mut reader, &mut body).await?;
        let mut batch = inbox.batch.borrow_mut();
        append_frame(&mut batch.log, receiver, &body);
        if receiver == STORE {
            batch.writes += 1;
            append_frame(batch.outgoing.entry(sender).or_default(), STORE, &[]);
        } else {
            append_frame(batch.outgoing.entry(receiver).or_default(), sender, &body);
        }
    }
}

async fn log_and_send(inbox: &Inbox, log: &File, logged_writes: &AtomicU64) -> io::Result<()> {
    let mut writers = BTreeMap::new();
    let mut offset = 0;
    loop {
        inbox.arrived.notified().await;
        let batch = inbox.batch.take();
        writers.extend(batch.connected);
        log.write_all_at(&batch.log, offset)?;
        offset = (offset + batch.log.len() as u64) % LOG_BYTES_MAX;
        logged_writes.fetch_add(batch.writes, Ordering::SeqCst);
        for (mailbox, frames) in batch.outgoing {
            // A client that misses its frames fails its own run.
            if let Some(writer) = writers.get_mut(&mailbox)
                && writer.write_all(&frames).await.is_err()
            {
                writers.remove(&mailbox);
            }
        }
    }
}
