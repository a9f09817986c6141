//! Stores the output of an attempt in `sched.output`.

use std::collections::VecDeque;
use std::os::fd::AsFd;
use std::time::Duration;

use dbos_client::{Params, Result};
use tokio::io::AsyncReadExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::attempt::Context;
use super::order::AttemptId;
use crate::runner::Pipes;

/// An attempt keeps its first and its last bytes.
const HEAD_BYTES: usize = 15 << 20;
const TAIL_BYTES: usize = 1 << 20;
/// The oldest output of a job, or of a replica, is dropped above these sizes.
const JOB_BYTES_MAX: i64 = 1 << 30;
const REPLICA_BYTES_MAX: i64 = 16 << 20;
const CHUNK_BYTES: usize = 64 << 10;
const BATCH_BYTES: usize = 256 << 10;
const BATCH_CHUNKS: usize = 256;
/// How long output waits for more before it is stored.
const DELAY: Duration = Duration::from_millis(50);

type Piece = (&'static str, Vec<u8>);

/// The output of one attempt on its way to the database.
pub struct Log<'a> {
    context: &'a Context,
    id: AttemptId,
    is_service: bool,
    /// The job's owner, until the database has been told that this role may read the output.
    pub reader: Option<String>,
    batch: Vec<Piece>,
    batch_bytes: usize,
    next_chunk: i64,
    head_bytes: usize,
    tail: VecDeque<Piece>,
    tail_bytes: usize,
    dropped_bytes: usize,
    has_dropped_stdout: bool,
}

impl<'a> Log<'a> {
    pub fn new(context: &'a Context, id: AttemptId, is_service: bool) -> Self {
        Self {
            context,
            id,
            is_service,
            reader: None,
            batch: Vec::new(),
            batch_bytes: 0,
            next_chunk: 0,
            head_bytes: 0,
            tail: VecDeque::new(),
            tail_bytes: 0,
            dropped_bytes: 0,
            has_dropped_stdout: false,
        }
    }

    /// Reads the pipes until `ended` fires and they are empty. A slow database slows the task.
    pub async fn collect(&mut self, pipes: &mut Pipes, mut ended: oneshot::Receiver<()>) {
        let mut stdout = Vec::with_capacity(CHUNK_BYTES);
        let mut stderr = Vec::with_capacity(CHUNK_BYTES);
        let mut due = Instant::now();
        loop {
            let was_empty = self.batch.is_empty();
            tokio::select! {
                _ = &mut ended => break,
                () = sleep_until(due), if !was_empty => self.store().await,
                Ok(1..) = pipes.stdout.read_buf(&mut stdout) => self.add("stdout", &stdout),
                Ok(1..) = pipes.stderr.read_buf(&mut stderr) => self.add("stderr", &stderr),
            }
            stdout.clear();
            stderr.clear();
            if was_empty {
                due = Instant::now() + DELAY;
            }
            if self.is_batch_full() {
                self.store().await;
                // A service has no total limit, so its rate is limited instead.
                if self.is_service {
                    sleep(DELAY).await;
                }
            }
        }
        // tokio may not have seen the last writes yet, so these reads go to the pipes directly.
        let mut buffer = [0; 4096];
        for (stream, pipe) in [
            ("stdout", pipes.stdout.as_fd()),
            ("stderr", pipes.stderr.as_fd()),
        ] {
            while let Ok(length @ 1..) = rustix::io::read(pipe, &mut buffer) {
                self.add(stream, &buffer[..length]);
            }
        }
    }

    /// Stores all that is left.
    pub async fn finish(mut self) {
        if self.dropped_bytes > 0 {
            let dropped = self.dropped_bytes;
            // `dbos run` fails on a notice that starts with "output truncated".
            let what = if self.has_dropped_stdout {
                "output"
            } else {
                "standard error"
            };
            self.notice(&format!(
                "{what} truncated: {dropped} bytes were dropped here"
            ));
        }
        while let Some((stream, data)) = self.tail.pop_front() {
            self.push(stream, &data);
            if self.is_batch_full() {
                self.store().await;
            }
        }
        self.store().await;
        // If that failed, it has left a notice.
        self.store().await;
    }

    pub fn notice(&mut self, text: &str) {
        self.batch.push(("notice", format!("{text}\n").into()));
    }

    fn add(&mut self, stream: &'static str, data: &[u8]) {
        if self.is_service || self.head_bytes < HEAD_BYTES {
            self.head_bytes += data.len();
            self.push(stream, data);
            if !self.is_service && self.head_bytes >= HEAD_BYTES {
                self.notice("output has reached 15 MiB: its last 1 MiB follows when the task ends");
            }
            return;
        }
        self.tail.push_back((stream, data.to_vec()));
        self.tail_bytes += data.len();
        while self.tail_bytes > TAIL_BYTES
            && let Some((stream, oldest)) = self.tail.pop_front()
        {
            self.has_dropped_stdout |= stream == "stdout";
            self.tail_bytes -= oldest.len();
            self.dropped_bytes += oldest.len();
        }
    }

    fn push(&mut self, stream: &'static str, data: &[u8]) {
        self.batch_bytes += data.len();
        match self.batch.last_mut() {
            Some((last, chunk)) if *last == stream && chunk.len() + data.len() <= CHUNK_BYTES => {
                chunk.extend_from_slice(data);
            }
            _ => self.batch.push((stream, data.to_vec())),
        }
    }

    fn is_batch_full(&self) -> bool {
        self.batch_bytes >= BATCH_BYTES || self.batch.len() >= BATCH_CHUNKS
    }

    async fn admit_reader(&self) -> Result<()> {
        let (jobs, Some(reader)) = (&self.context.jobs, &self.reader) else {
            return Ok(());
        };
        let sql = "SELECT sched.add_output_reader($1, $2, $3)";
        let params: Params<'_> = &[&self.id.job_id, &jobs.pool(), reader];
        let admit = || jobs.client().call(self.id.job_id, sql, params);
        self.context.while_leased(admit).await.map(drop)
    }

    /// Retries for as long as the worker's lease lasts.
    async fn store(&mut self) {
        if self.batch.is_empty() {
            return;
        }
        let (streams, data): (Vec<_>, Vec<_>) = self.batch.drain(..).unzip();
        let (jobs, id) = (&self.context.jobs, self.id);
        let keep = if self.is_service {
            REPLICA_BYTES_MAX
        } else {
            JOB_BYTES_MAX
        };
        let sql = "SELECT sched.append_output($1, $2, $3, $4, $5, $6, $7, $8)";
        let params: Params<'_> = &[
            &id.job_id,
            &jobs.pool(),
            &id.task_index,
            &id.attempt,
            &self.next_chunk,
            &streams,
            &data,
            &keep,
        ];
        let append = || jobs.client().call(id.job_id, sql, params);
        let stored = match self.admit_reader().await {
            Ok(()) => self.context.while_leased(append).await.map(drop),
            failed => failed,
        };
        let lost = stored.err();
        match &lost {
            Some(error) => tracing::warn!(%error, id.job_id, "cannot store a task's output"),
            None => self.reader = None,
        }
        self.next_chunk += data.len() as i64;
        self.batch_bytes = 0;
        if let Some(error) = lost.filter(|_| streams != ["notice"]) {
            self.notice(&format!(
                "output truncated: it could not be stored: {error}"
            ));
        }
    }
}
