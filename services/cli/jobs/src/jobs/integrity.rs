//! Tracks whether the printed standard output is what one run of each task has written.

use std::collections::HashMap;

use scheduler::jobs::Chunk;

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
}
