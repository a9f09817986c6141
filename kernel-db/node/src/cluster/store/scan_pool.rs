//! The threads that run the slices of scans: one for each processor. They serve the roles in turn.

use std::sync::{Condvar, LazyLock, Mutex, PoisonError};

use kernel_host::resources::{RoundRobin, lock};

type Job = Box<dyn FnOnce() + Send>;

/// It holds at most one job for each partition of each scan.
static QUEUE: Mutex<RoundRobin<Job>> = Mutex::new(RoundRobin::new());
static QUEUED: Condvar = Condvar::new();

static THREADS: LazyLock<usize> = LazyLock::new(|| {
    let start = |_: &usize| {
        let started = std::thread::Builder::new().name("scan".into()).spawn(serve);
        started
            .inspect_err(|error| tracing::warn!("cannot start a scan thread: {error}"))
            .is_ok()
    };
    (0..std::thread::available_parallelism().map_or(1, usize::from))
        .filter(start)
        .count()
});

/// Queues a job, which must not panic. If the pool has no thread, the job is dropped.
pub(super) fn submit(role: u32, job: impl FnOnce() + Send + 'static) {
    if *THREADS > 0 {
        lock(&QUEUE).push(role, Box::new(job));
        QUEUED.notify_one();
    }
}

fn serve() {
    loop {
        let queue = QUEUED.wait_while(lock(&QUEUE), |queue| queue.peek().is_none());
        let job = queue.unwrap_or_else(PoisonError::into_inner).pop();
        job.into_iter().for_each(|job| job());
    }
}
