//! What this machine's disk and loopback can do: the bounds for parallel files.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use crate::action::{Action, Outcome};
use crate::figures::runs;

const CHUNK: usize = 1 << 20;
/// As many as a parallel file has.
const FILE_CHUNKS: u64 = 16;

/// How a writer of the disk's probe writes its file.
#[derive(Clone, Copy)]
pub enum Writes {
    /// It overwrites the file again and again, and syncs after each pass: the disk's bandwidth.
    Passes,
    /// It appends, and syncs after each MiB, as a node does with the blocks of a parallel file.
    Appends,
}

impl Writes {
    fn chunks_per_sync(self) -> u64 {
        match self {
            Self::Passes => FILE_CHUNKS,
            Self::Appends => 1,
        }
    }
}

/// The MiB/s of `x` writers, each with its own file.
pub fn disk(x: f64, writes: Writes, duration: Duration) -> Action {
    Box::new(move |systems| {
        let (folder, start) = (systems.folder(), Instant::now());
        let written: std::io::Result<u64> = std::thread::scope(|scope| {
            let write = |number| {
                let path = folder.join(format!("probe-{number}"));
                scope.spawn(move || write_until(&path, writes, start + duration))
            };
            let writers: Vec<_> = (0..x as u32).map(write).collect();
            let join = |writer: ScopedJoinHandle<'_, _>| {
                let ended = writer.join();
                ended.unwrap_or_else(|_| Err(std::io::Error::other("a writer panicked")))
            };
            writers.into_iter().map(join).sum()
        });
        let version = format!(
            "written and fdatasync every {} MiB",
            writes.chunks_per_sync()
        );
        Ok(outcome(x, written?, start.elapsed(), &version))
    })
}

/// Returns how many chunks have reached the disk.
fn write_until(path: &Path, writes: Writes, end: Instant) -> std::io::Result<u64> {
    let (mut file, data) = (File::create(path)?, vec![7; CHUNK]);
    let mut chunks = 0;
    while Instant::now() < end {
        if let Writes::Passes = writes {
            file.rewind()?;
        }
        for _ in 0..writes.chunks_per_sync() {
            file.write_all(&data)?;
        }
        file.sync_data()?;
        chunks += writes.chunks_per_sync();
    }
    std::fs::remove_file(path)?;
    Ok(chunks)
}

/// One TCP connection over loopback, 1 MiB at a time, MiB/s.
pub fn loopback(x: f64, duration: Duration) -> Action {
    Box::new(move |_| {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut sender = TcpStream::connect(listener.local_addr()?)?;
        let (mut receiver, _) = listener.accept()?;
        let reader = std::thread::spawn(move || -> std::io::Result<u64> {
            let (mut total, mut data) = (0, vec![0; CHUNK]);
            loop {
                match receiver.read(&mut data)? {
                    0 => return Ok(total),
                    n => total += n as u64,
                }
            }
        });
        let (start, data) = (Instant::now(), vec![7; CHUNK]);
        while start.elapsed() < duration {
            sender.write_all(&data)?;
        }
        drop(sender);
        let received = reader
            .join()
            .map_err(|_| anyhow::anyhow!("the reader panicked"))??;
        Ok(outcome(
            x,
            received / CHUNK as u64,
            start.elapsed(),
            "one TCP connection",
        ))
    })
}

fn outcome(x: f64, chunks: u64, elapsed: Duration, version: &str) -> Outcome {
    let rate = chunks as f64 / elapsed.as_secs_f64();
    runs::outcome(chunks, [(x, rate)], version)
}
