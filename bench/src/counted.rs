//! Runs an exact number of operations, for measurements that divide a count by that number.
//!
//! The setup, each series of operations and the final check are separate steps. The caller reads
//! its counters between them, so no count includes the setup.

use std::time::Duration;

use anyhow::{Context, ensure};

use crate::load::{self, Load};
use crate::run::{Prepared, connect, prepare};
use crate::{Options, Target};

/// A benchmark that is set up on its target. Use it inside one `LocalSet`.
pub struct Counted {
    prepared: Prepared,
    load: Load,
    /// Operations of all series so far.
    done: u64,
}

impl Counted {
    /// Sets up a closed loop. `options.duration` bounds the time of each series.
    pub async fn prepare(target: &Target, options: &Options) -> anyhow::Result<Self> {
        let load = Load {
            in_flight: options.in_flight.unwrap_or(1),
            rate: None,
            busy_waits: false,
            warm_up: Duration::ZERO,
            duration: options.duration,
            operations_max: None,
        };
        let client = connect(target, options).await?;
        let prepared = prepare(target, options, &load, client, &|_| ()).await;
        Ok(Self {
            prepared: prepared.context("setting up the benchmark")?,
            load,
            done: 0,
        })
    }

    /// Runs one series. It fails unless all `operations` succeed in time.
    pub async fn run(&mut self, operations: u64) -> anyhow::Result<()> {
        let (operation, first) = (self.prepared.operation.clone(), self.done);
        let load = Load {
            operations_max: Some(operations),
            ..self.load
        };
        let measured = load::run(load, move |n| operation(first + n), |_, _| ()).await;
        ensure!(measured.errors == 0, "{}", measured.first_errors.join("; "));
        ensure!(
            measured.acknowledged == operations,
            "only {} of {operations} operations ended within {:?}",
            measured.acknowledged,
            load.duration
        );
        self.done += operations;
        Ok(())
    }

    /// Checks that the target stores what it has acknowledged.
    pub async fn finish(mut self) -> anyhow::Result<()> {
        drop(self.prepared.responders.take());
        (self.prepared.check)(self.done).await
    }
}
