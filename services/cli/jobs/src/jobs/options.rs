//! The less common options of jobs and services.

use std::io::Read;
use std::time::Duration;

use clap::Args;
use dbos_operation::{Failure, Result};
use dbos_text::times;
use scheduler::jobs::spec::{Controls, TaskSignal};
use serde_json::{Value, json};

#[derive(Args, Clone, Debug, Default)]
pub struct ControlArgs {
    /// Start no task until `dbos job release`
    #[arg(long)]
    hold: bool,
    /// Wait this long before a failed task runs again
    #[arg(long, value_name = "DURATION", value_parser = times::duration_or_zero)]
    retry_delay: Option<Duration>,
    /// Abort the rest of an array once so many tasks have failed
    #[arg(long, value_name = "N")]
    max_failures: Option<u64>,
    /// Send the command a signal before its time limit, such as USR1@5m
    #[arg(long, value_name = "SIGNAL[@DURATION]", value_parser = TaskSignal::warning)]
    signal: Option<TaskSignal>,
    /// Let a job of higher priority stop its tasks, which then run again
    #[arg(long)]
    preemptible: bool,
    /// Publish a message on this topic when the job ends
    #[arg(long, value_name = "TOPIC")]
    notify: Option<String>,
    /// Give each member of a gang a worker of its own
    #[arg(long, requires = "gang")]
    spread: bool,
    /// Store this standard input, up to 2 MiB, and give it to each attempt
    #[arg(long, conflicts_with_all = ["input", "file"])]
    pub stdin: bool,
}

impl ControlArgs {
    pub fn added_to(&self, controls: Controls) -> Result<Controls> {
        let mut controls = Controls {
            hold: self.hold,
            retry_delay_s: self.retry_delay.map(|pause| pause.as_secs_f64()),
            max_failures: self.max_failures,
            signal: self.signal,
            preemptible: self.preemptible,
            notify: self.notify.clone(),
            spread: self.spread,
            ..controls
        };
        if self.stdin {
            let mut bytes = Vec::new();
            if std::io::stdin()
                .take(Controls::INPUT_BYTES_MAX as u64 + 1)
                .read_to_end(&mut bytes)?
                > Controls::INPUT_BYTES_MAX
            {
                let hint = "use --input FILE, or stream it with `dbos run --interactive`";
                return Err(Failure::usage("standard input is larger than 2 MiB").hint(hint));
            }
            controls.set_input(&bytes);
        }
        Ok(controls)
    }
}

#[derive(Args, Clone, Debug)]
pub struct ScaleArgs {
    /// Keep as many replicas as this SQL expression or query gives
    #[arg(long, value_name = "SQL", conflicts_with = "replicas")]
    scale_by: Option<String>,
    /// The fewest replicas [default: 0]
    #[arg(long, value_name = "N", requires = "scale_by")]
    min: Option<u16>,
    /// The most replicas [default: 10]
    #[arg(long, value_name = "N", requires = "scale_by")]
    max: Option<u16>,
    /// Stop replicas only when fewer have been needed for this long [default: 30s]
    #[arg(long, value_name = "DURATION", requires = "scale_by", value_parser = times::duration_or_zero)]
    cooldown: Option<Duration>,
}

impl ScaleArgs {
    /// The argument of `sched.autoscale_service`.
    pub fn rule(&self) -> Option<Value> {
        let (by, cooldown_s) = (
            self.scale_by.as_ref()?.trim_end().trim_end_matches(';'),
            self.cooldown.map(|own| own.as_secs_f64()),
        );
        Some(json!({"by": by, "min": self.min, "max": self.max, "cooldown_s": cooldown_s}))
    }
}
