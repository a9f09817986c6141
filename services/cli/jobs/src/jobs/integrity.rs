//! Tracks whether the printed standard output is what one run of each task has written.

use std::collections::HashMap;
use std::os::fd::AsFd;

use dbos_operation::{Failure, Result};
use rustix::fs::FileType;
use scheduler::jobs::Chunk;

use super::args::OutputArgs;

/// How a worker's notice about lost standard output starts.
const TRUNCATED: &[u8] = b"output truncated";

#[derive(Default)]
pub struct Integrity {
    /// A task appears here once it has printed to standard output, or has run again.
    tasks: HashMap<i64, Attempts>,
    /// Some standard output may be missing.
    pub is_cut: bool,
    /// Standard output of an attempt was printed, and its task then ran again.
    pub is_repeated: bool,
}

struct Attempts {
    newest: i32,
    oldest_printed: i32,
}

impl Integrity {
    /// True if the chunk is the first of an attempt that follows another.
    pub fn is_new_attempt(&self, chunk: &Chunk) -> bool {
        let task = self.tasks.get(&chunk.task_index);
        chunk.attempt > task.map_or(1, |task| task.newest)
    }

    pub fn record(&mut self, chunk: &Chunk) {
        self.is_cut |= chunk.stream == "notice" && chunk.data.starts_with(TRUNCATED);
        let is_stdout = chunk.stream == "stdout";
        if !is_stdout && chunk.attempt == 1 {
            return;
        }
        let task = self.tasks.entry(chunk.task_index).or_insert(Attempts {
            newest: 1,
            oldest_printed: i32::MAX,
        });
        task.newest = task.newest.max(chunk.attempt);
        if is_stdout {
            task.oldest_printed = task.oldest_printed.min(chunk.attempt);
        }
        self.is_repeated |= task.oldest_printed < task.newest;
    }

    /// Fails if a pipe or a file has not received what one run of each task has written. With
    /// `may_repeat`, only missing output counts, as for lines of JSON, which name their attempt.
    pub fn check(&self, job_id: i64, style: OutputArgs, may_repeat: bool) -> Result<()> {
        if style.allow_inexact_output || is_device(std::io::stdout()) {
            return Ok(());
        }
        let (problem, hint) = if self.is_cut {
            (
                "was truncated",
                "submit it with --output FILE to get all of it".to_owned(),
            )
        } else if self.is_repeated && !may_repeat {
            (
                "also has the output of an earlier attempt",
                format!("`dbos job logs {job_id} --attempt N` prints one attempt"),
            )
        } else {
            return Ok(());
        };
        let failure = Failure::new(format!("the standard output of job {job_id} {problem}"));
        Err(failure.hint(format!(
            "{hint}; --allow-inexact-output accepts it as it is"
        )))
    }
}

/// True for a terminal and for /dev/null, whose data no program takes for a result.
pub fn is_device(stream: impl AsFd) -> bool {
    let status = rustix::fs::fstat(stream);
    status.is_ok_and(|status| FileType::from_raw_mode(status.st_mode) == FileType::CharacterDevice)
}
