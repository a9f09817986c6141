//! Runs the pool's hooks after attempts have ended. `sql/jobs/hooks.sql` describes the protocol.

use std::convert::Infallible;
use std::time::Duration;

use dbos_client::{Params, Result, field};
use tokio::time::{Instant, sleep, timeout};

use crate::jobs::Jobs;

const PAUSE: Duration = Duration::from_millis(500);
/// Bounds the load of a hook that always fails.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(10);
/// After a failure that took longer, the other hooks go first.
const SLOW: Duration = Duration::from_secs(1);
const CLAIM: &str = "SELECT * FROM sched.claim_hook_calls($1)";
const RUN: &str = "SELECT sched.run_hook($1, $2, $3, $4, $5)";
const NOTE_ERROR: &str = "SELECT sched.note_hook_error($1, $2, $3, $4, $5, $6)";

pub async fn run(jobs: &Jobs) -> Infallible {
    loop {
        jobs.until_awake().await;
        sleep(PAUSE).await;
        // The session reports a database that is away.
        while let Ok(true) = run_claimed(jobs).await {}
    }
}

/// Returns false if no call was due.
async fn run_claimed(jobs: &Jobs) -> Result<bool> {
    let calls = jobs.execute(CLAIM, &[]).await?;
    let mut slow = Vec::new();
    for call in &calls {
        let name: &str = field(call, 0)?;
        if slow.contains(&name) {
            continue;
        }
        let job_id: i64 = field(call, 1)?;
        let task_index: i64 = field(call, 2)?;
        let attempt: i32 = field(call, 3)?;
        let key: Params<'_> = &[&name, &job_id, &task_index, &attempt];
        let started = Instant::now();
        let error = match timeout(TIMEOUT, jobs.execute_alone(RUN, key)).await {
            Ok(Ok(_)) => continue,
            Ok(Err(error)) => error.message().to_owned(),
            Err(_) => format!("it has run for more than {TIMEOUT:?}"),
        };
        slow.extend((started.elapsed() > SLOW).then_some(name));
        let params = [key, &[&error]].concat();
        jobs.execute_alone(NOTE_ERROR, &params).await?;
        sleep(PAUSE_AFTER_ERROR).await;
    }
    Ok(!calls.is_empty())
}
