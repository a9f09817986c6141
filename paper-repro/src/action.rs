//! What a point of an experiment does when it is its turn.

use std::cell::RefCell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bench::{Kind, Options, Run};
use hdrhistogram::Histogram;

use crate::affinity::Pinned;
use crate::record::{Cache, Row, Timed};
use crate::systems::{System, Systems};

/// Beyond its measured time and this, a run has hung: filling tables takes part of it.
const PATIENCE: Duration = Duration::from_secs(180);
/// What an open loop offers is finished, counted and deleted, however late. Every system does more than this of it a second.
const SLOWEST_PER_S: f64 = 2000.0;

/// Runs in which nothing ended are done again with four times the time, up to this.
pub const LONGEST: Duration = Duration::from_secs(10);

/// What a run gave.
pub struct Outcome {
    pub rows: Vec<Row>,
    pub version: String,
    /// Microseconds.
    pub latency: Option<Histogram<u64>>,
    pub errors: Vec<String>,
}

impl Outcome {
    pub fn of_run(run: Run, rows: Vec<Row>, errors: Vec<String>) -> Self {
        Self {
            rows,
            version: run.report.target_version,
            latency: Some(run.latency),
            errors,
        }
    }
}

/// `FnMut` is not needed: a point may be run again and again.
pub type Action = Box<dyn Fn(&mut Systems) -> anyhow::Result<Outcome>>;

/// One run of the load generator.
#[derive(Clone, Debug)]
pub struct Load {
    pub system: System,
    pub kind: Kind,
    pub connections: u32,
    pub in_flight: u32,
    /// Operations per second; `None` is the closed loop.
    pub rate: Option<f64>,
    pub duration: Duration,
}

impl Load {
    /// The row gets this x.
    pub fn action(self, x: f64) -> Action {
        Box::new(move |systems| {
            let (mut run, mut errors) = self.run(systems, &OnceLock::new())?;
            let mut longer = self.clone();
            // Nothing ended within the time: it was too short for this load on this machine.
            while run.latency.is_empty() && run.report.errors == 0 && longer.duration < LONGEST {
                longer.duration *= 4;
                (run, errors) = longer.run(systems, &OnceLock::new())?;
            }
            let rows = vec![row_of(&run, x)];
            Ok(Outcome::of_run(run, rows, errors))
        })
    }

    /// Runs the load, and `beside` on another thread once the load has begun. `beside` gets the
    /// start of the run's time line, and a flag that is set when the load has ended.
    pub fn run_beside<T: Send>(
        &self,
        systems: &mut Systems,
        beside: impl FnOnce(Instant, &AtomicBool) -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<(Run, Vec<String>, T)> {
        let (began, over) = (OnceLock::new(), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                loop {
                    if let Some(start) = began.get() {
                        return beside(*start, &over);
                    }
                    ensure!(
                        !over.load(Ordering::SeqCst),
                        "the load ended within its first second"
                    );
                    std::thread::sleep(Duration::from_millis(5));
                }
            });
            let ran = self.run(systems, &began);
            over.store(true, Ordering::SeqCst);
            let result = thread
                .join()
                .ok()
                .context("the thread beside the load panicked");
            let (run, errors) = ran?;
            Ok((run, errors, result??))
        })
    }

    /// A run that takes longer has hung.
    fn hung_after(&self) -> Duration {
        let offered = self.rate.unwrap_or(0.0) * self.duration.as_secs_f64();
        let stored = match self.kind {
            Kind::Workflow(spec) => spec.stored,
            _ => 0,
        };
        self.duration * 2
            + PATIENCE
            + Duration::from_secs_f64((offered + f64::from(stored)) / SLOWEST_PER_S)
    }

    /// The run, and its first errors. `began` is set, about a second late, to the start of the run's time line.
    pub fn run(
        &self,
        systems: &mut Systems,
        began: &OnceLock<Instant>,
    ) -> anyhow::Result<(Run, Vec<String>)> {
        let options = Options {
            kind: self.kind.clone(),
            connections: self.connections,
            in_flight: Some(self.in_flight),
            rate: self.rate,
            duration: self.duration,
        };
        let _joined = systems.join_network(&self.system)?;
        let target = systems.target(&self.system)?;
        let pinned = target
            .has_own_cores
            .then(Pinned::as_generator)
            .transpose()?;
        let errors = RefCell::new(Vec::new());
        let show = |line: String| {
            if let Some(errors_of_run) = line.strip_prefix("errors: ") {
                errors.borrow_mut().push(errors_of_run.to_string());
            } else {
                // The first line of progress comes after one second.
                began.get_or_init(|| Instant::now() - Duration::from_secs(1));
            }
        };
        let run = block_on(async {
            let measure = bench::measure(target, &options, self.in_flight, &show);
            tokio::time::timeout(self.hung_after(), measure).await
        })?;
        let mut run =
            run.map_err(|_| anyhow::anyhow!("timed out after {:?}", self.hung_after()))??;
        if let Some((processors, pinned)) = run.report.processors.as_mut().zip(pinned) {
            // The generator has divided the whole machine's time by its own processors.
            processors.busy *= pinned.share;
        }
        Ok((run, errors.into_inner()))
    }
}

/// A run as one line.
fn row_of(run: &Run, x: f64) -> Row {
    let report = &run.report;
    // Only what is durable depends on the disk.
    let durable = report.durability.as_deref() == Some("fsync");
    let both = |times: bench::BeforeAfter| times.before.zip(times.after).filter(|_| durable);
    Row {
        x,
        count: run.latency.len(),
        errors: report.errors,
        value: report.throughput_per_s,
        latency: (!run.latency.is_empty()).then(|| (&run.latency).into()),
        start_delay_p99: report.start_delay_us.map(|delay| delay.p99),
        fdatasync: both(report.fdatasync_p50_us),
        fdatasync_p99: both(report.fdatasync_p99_us),
        processors: report.processors.clone(),
        cache: report.cache.map(|cache| Cache {
            hits: cache.hit.map(timed),
            misses: cache.miss.map(timed),
        }),
        ..Row::default()
    }
}

fn timed(operations: bench::Timed) -> Timed {
    Timed {
        count: operations.operations,
        p50_ns: operations.latency_ns.p50,
        p99_ns: operations.latency_ns.p99,
    }
}

/// On this thread, as the load generators need it.
pub fn block_on<F: Future>(work: F) -> anyhow::Result<F::Output> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    Ok(runtime.block_on(tokio::task::LocalSet::new().run_until(work)))
}

#[cfg(test)]
mod tests {
    use bench::sched::{Policy, Spec};

    use super::*;
    use crate::systems::Durability::Fsync;

    #[test]
    fn an_overloaded_system_has_time_to_finish_what_was_offered() {
        let load = |rate| Load {
            system: System::three(Fsync),
            kind: Kind::Sched(Spec::new(Policy::Fifo)),
            connections: 4,
            in_flight: 1024,
            rate,
            duration: Duration::from_secs(15),
        };
        let more = load(Some(80_000.0)).hung_after() - load(None).hung_after();
        assert_eq!(more, Duration::from_secs(600));
    }
}
