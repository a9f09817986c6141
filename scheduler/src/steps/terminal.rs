//! The client's own terminal and standard input.

use std::io::{Read, stdin};

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcgetwinsize, tcsetattr};
use tokio::sync::mpsc;

use super::wire::CHUNK_BYTES;

/// While it exists, all keys go to the task, Ctrl-C too.
pub struct RawMode(Termios);

impl RawMode {
    pub fn enter() -> Option<Self> {
        let saved = tcgetattr(stdin()).ok()?;
        let mut raw = saved.clone();
        raw.make_raw();
        tcsetattr(stdin(), OptionalActions::Now, &raw)
            .ok()
            .map(|()| Self(saved))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = tcsetattr(stdin(), OptionalActions::Drain, &self.0);
    }
}

/// Rows and columns.
pub fn size() -> [u16; 2] {
    tcgetwinsize(stdin()).map_or([24, 80], |size| [size.ws_row, size.ws_col])
}

/// Chunks of `source`, and at last an empty one. A client in the background leaves the terminal alone.
pub fn chunks(
    source: Option<std::fs::File>,
    is_wanted: bool,
) -> mpsc::Receiver<std::io::Result<Vec<u8>>> {
    let (sender, receiver) = mpsc::channel(1);
    let is_background = tcgetpgrp(stdin()).is_ok_and(|group| group != rustix::process::getpgrp());
    let mut source: Box<dyn Read + Send> = match source {
        Some(file) => Box::new(file),
        None if is_wanted && !is_background => Box::new(stdin()),
        None => Box::new(std::io::empty()),
    };
    std::thread::spawn(move || {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let read = source
                .read(&mut chunk)
                .map(|length| chunk[..length].to_vec());
            let has_more = read.as_ref().is_ok_and(|bytes| !bytes.is_empty());
            if sender.blocking_send(read).is_err() || !has_more {
                return;
            }
        }
    });
    receiver
}
