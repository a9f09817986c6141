//! Confines tasks to some of the worker's processors, through their CPU affinity.
//!
//! A task gets the processors that the fewest of the worker's tasks have. Workers do not know each
//! other's choices, and a task may change its own affinity.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use super::protocol::context;

/// The processors that a worker may use, each with its number of tasks. Clones share them.
#[derive(Clone)]
pub struct Processors(Arc<Mutex<Vec<Processor>>>);

struct Processor {
    number: usize,
    tasks: usize,
}

/// The processors of one task, until it is dropped.
pub struct Share {
    pub numbers: Vec<usize>,
    of: Processors,
}

impl Processors {
    /// Those of this process.
    pub fn own() -> io::Result<Self> {
        let allowed = sched_getaffinity(None).map_err(io::Error::from);
        let allowed = allowed.map_err(context("cannot read the worker's CPU affinity"))?;
        let mut numbers = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu)));
        // Several workers of one machine should not all begin with the same processor.
        let first = std::process::id() as usize % numbers.len().max(1);
        numbers.rotate_left(first);
        Ok(Self::of(numbers))
    }

    fn of(numbers: Vec<usize>) -> Self {
        let idle = |number| Processor { number, tasks: 0 };
        Self(Arc::new(Mutex::new(
            numbers.into_iter().map(idle).collect(),
        )))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Processor>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes `count` processors, or all if there are fewer.
    pub(crate) fn take(&self, count: usize) -> Share {
        let mut all = self.lock();
        let mut by_use = Vec::from_iter(all.iter_mut());
        by_use.sort_by_key(|processor| processor.tasks);
        let mut numbers = Vec::new();
        for processor in by_use.into_iter().take(count) {
            processor.tasks += 1;
            numbers.push(processor.number);
        }
        Share {
            numbers,
            of: self.clone(),
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        for processor in self.of.lock().iter_mut() {
            processor.tasks -= usize::from(self.numbers.contains(&processor.number));
        }
    }
}

/// Calls `start`, whose new processes get only these processors. No numbers stand for all.
pub fn confined<T>(numbers: &[usize], start: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    if numbers.is_empty() {
        return start();
    }
    let mut wanted = CpuSet::new();
    for number in numbers {
        wanted.set(*number);
    }
    let before = sched_getaffinity(None)?;
    let confined = sched_setaffinity(None, &wanted).map_err(io::Error::from);
    confined.map_err(context(format!(
        "cannot confine the task to the processors {numbers:?}"
    )))?;
    let started = start();
    // This fails only if all of those processors have gone, and the task has started anyway.
    let _ = sched_setaffinity(None, &before);
    started
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_gets_the_least_used_processors() {
        let processors = Processors::of(vec![4, 5, 6]);
        let first = processors.take(2);
        let second = processors.take(2);
        assert_eq!(first.numbers, [4, 5]);
        assert_eq!(second.numbers, [6, 4]);
        drop(first);
        assert_eq!(processors.take(1).numbers, [5]);
        assert_eq!(processors.take(9).numbers.len(), 3);
    }
}
