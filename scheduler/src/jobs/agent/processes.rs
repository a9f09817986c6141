//! Stores the changes of the running attempts' processes in each round.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use dbos_client::Result;
use dbos_operation::machine;
use serde::Serialize;
use tokio::time::{MissedTickBehavior, interval};

use super::attempt::Context;
use super::order::AttemptId;
use crate::jobs::Jobs;
use crate::processes::{Key, ProcessTree, Round, Row};

const ROUND: Duration = Duration::from_secs(2);
/// Bounds the time for which one call occupies the pool's partition.
const CHANGES_PER_CALL: usize = 64;
const STORE: &str = "SELECT sched.store_processes($1, $2, $3::text::jsonb)";
const SET_HOSTNAME: &str = "SELECT sched.set_hostname($1, $2, $3)";
const SWEEP: &str = "SELECT sched.sweep_processes($1)";

/// An element of the changes that `sched.store_processes` takes.
#[derive(Serialize)]
struct Change {
    #[serde(flatten)]
    id: AttemptId,
    #[serde(flatten)]
    key: Key,
    #[serde(flatten)]
    row: Option<Row>,
    is_gone: bool,
}

#[derive(Default)]
struct Observer {
    trees: HashMap<AttemptId, ProcessTree>,
    /// What the database has. A row is `None` while the outcome of its change is unknown.
    stored: HashMap<AttemptId, BTreeMap<Key, Option<Row>>>,
    /// The last round has not stored all of its changes.
    is_behind: bool,
}

impl Observer {
    /// It may block.
    fn changes(&mut self, context: &Context) -> Vec<Change> {
        let running = context.attempts.lasting();
        let host = context.runners.host.as_ref();
        let mut round =
            Round::new(host.and_then(|host| Some((host.fingerprint()?, host.database()))));
        let mut current = HashMap::new();
        self.trees.retain(|id, _| running.contains_key(id));
        for (id, attempt) in running {
            let tree = self.trees.entry(id);
            let tree =
                tree.or_insert_with(|| ProcessTree::new(attempt.runner, attempt.sandbox_files));
            if (tree.refresh(&mut round) || self.is_behind) && context.attempts.is_running(id) {
                current.insert(id, tree.rows());
            }
        }
        let ended = self.stored.keys().filter(|id| !self.trees.contains_key(id));
        current.extend(ended.map(|id| (*id, BTreeMap::new())));
        let mut changes = Vec::new();
        for (id, rows) in current {
            let stored = self.stored.entry(id).or_default();
            let change = |key: &Key, row: Option<&Row>| Change {
                id,
                key: *key,
                row: row.cloned(),
                is_gone: row.is_none(),
            };
            let gone = stored.keys().filter(|key| !rows.contains_key(key));
            changes.extend(gone.map(|key| change(key, None)));
            let is_new =
                |(key, row): &(&Key, &Row)| stored.get(key).and_then(Option::as_ref) != Some(row);
            changes.extend(
                rows.iter()
                    .filter(is_new)
                    .map(|(key, row)| change(key, Some(row))),
            );
        }
        changes
    }

    async fn store(&mut self, jobs: &Jobs, worker_id: i32, changes: &[Change]) -> Result<()> {
        self.is_behind = true;
        for part in changes.chunks(CHANGES_PER_CALL) {
            for change in part {
                self.stored
                    .entry(change.id)
                    .or_default()
                    .insert(change.key, None);
            }
            let json = serde_json::json!(part).to_string();
            jobs.execute_alone(STORE, &[&worker_id, &json]).await?;
            for change in part {
                let stored = self.stored.entry(change.id).or_default();
                match &change.row {
                    Some(row) => stored.insert(change.key, Some(row.clone())),
                    None => stored.remove(&change.key),
                };
            }
        }
        self.stored.retain(|_, rows| !rows.is_empty());
        self.is_behind = false;
        Ok(())
    }
}

pub async fn run(context: &Arc<Context>, worker_id: i32) -> Infallible {
    let jobs = &context.jobs;
    let mut observer = Observer::default();
    let mut has_hostname = false;
    let mut rounds = interval(ROUND);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // The scheduler may be migrated only after the worker has joined.
        if !has_hostname {
            let hostname = machine::hostname();
            has_hostname = jobs
                .execute(SET_HOSTNAME, &[&worker_id, &hostname])
                .await
                .is_ok();
        }
        if observer.stored.is_empty() {
            jobs.until_awake().await;
        }
        rounds.tick().await;
        let shared = Arc::clone(context);
        let read = tokio::task::spawn_blocking(move || (observer.changes(&shared), observer));
        let Ok((changes, returned)) = read.await else {
            match std::future::pending::<Infallible>().await {}
        };
        observer = returned;
        if let Err(error) = observer.store(jobs, worker_id, &changes).await {
            tracing::debug!(%error, "cannot store the processes of the worker's tasks");
        }
        while let Ok(true) = jobs.call(SWEEP, &[]).await {}
    }
}
