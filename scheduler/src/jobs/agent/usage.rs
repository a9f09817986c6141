//! Samples the worker and its running attempts in each round.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;

use serde_json::Value;

use super::Options;
use super::attempt::Context;
use super::order::AttemptId;
use super::running::Attempts;
use crate::usage::{self, Connections, Meter, Recorder};

struct Meters {
    name: String,
    worker: Meter,
    tasks: HashMap<AttemptId, Meter>,
}

impl Meters {
    fn read(&mut self, attempts: &Attempts) -> Vec<Value> {
        let (open, mut samples) = (Connections::read(), Vec::new());
        if let Some(used) = self.worker.read(&open) {
            samples.extend([
                used.sample("worker", 0, &self.name),
                used.sample("pool", 0, ""),
            ]);
        }
        let running = attempts.lasting();
        self.tasks.retain(|id, _| running.contains_key(id));
        for (id, attempt) in running {
            let meter = self
                .tasks
                .entry(id)
                .or_insert_with(|| Meter::of_task(attempt.runner, attempt.started));
            if let Some(used) = meter.read(&open).filter(|_| attempts.is_running(id)) {
                samples.push(used.sample("task", id.job_id, &id.task_index.to_string()));
                samples.push(used.sample("job", id.job_id, ""));
            }
        }
        samples
    }
}

pub async fn run(context: &Arc<Context>, options: &Options) -> Infallible {
    let mut meters = Meters {
        name: options.offer.name.clone().unwrap_or_default(),
        worker: Meter::of_process(std::process::id() as i32),
        tasks: HashMap::new(),
    };
    let mut round = None;
    let mut recorder = Recorder::default();
    let jobs = &context.jobs;
    loop {
        let shared = Arc::clone(context);
        let read = tokio::task::spawn_blocking(move || (meters.read(&shared.attempts), meters));
        let Ok((samples, returned)) = read.await else {
            match std::future::pending::<Infallible>().await {}
        };
        meters = returned;
        if let Some(end_s) = round
            && let Err(error) = recorder.add(jobs, end_s, samples, jobs.is_quiet()).await
        {
            tracing::debug!(%error, "cannot record the worker's use of resources");
        }
        round = Some(usage::next_round(jobs).await);
    }
}
