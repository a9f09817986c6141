//! The thread that writes the node's trace, so that a stalled disk holds up no event loop.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use kernel_api::log_rotation::rotate_if_full;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Further lines are dropped while the disk stalls.
const QUEUED_LINES_MAX: usize = 4096;
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// A line, and a channel that closes once it is written.
type Queued = (Vec<u8>, Option<SyncSender<()>>);

#[derive(Clone)]
pub(super) struct LogWriter {
    queue: SyncSender<Queued>,
    /// An error may be the process's last line, so its writer waits for it.
    waits: bool,
}

impl LogWriter {
    /// The thread rotates the file at `path`, if there is one.
    pub fn start(out: Box<dyn Write + Send>, path: PathBuf) -> io::Result<Self> {
        let (queue, lines) = sync_channel(QUEUED_LINES_MAX);
        std::thread::Builder::new()
            .name("trace".into())
            .spawn(|| write_lines(lines, out, path))?;
        Ok(Self {
            queue,
            waits: false,
        })
    }

    /// Waits briefly until the earlier lines are written.
    pub fn drain(&self) {
        let (done, written) = sync_channel(0);
        let _ = self.queue.try_send((Vec::new(), Some(done)));
        let _ = written.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn write_lines(lines: Receiver<Queued>, mut out: Box<dyn Write + Send>, path: PathBuf) {
    for (line, _done) in lines {
        // There is nowhere to report these errors.
        let _ = rotate_if_full(&path);
        let _ = out.write_all(&line);
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.queue.try_send((line.to_vec(), None)).is_ok() && self.waits {
            self.drain();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for LogWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        Self {
            waits: *event.level() == Level::ERROR,
            ..self.clone()
        }
    }
}
