//! The polls of a queue without limits.
//!
//! The library has one thread per queue, which claims all enqueued workflows at each poll. Here the
//! waiting clients take turns to poll on one connection, so a failed poll fails an operation.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::sync::Mutex;
use tokio_postgres::Row;
use uuid::Uuid;

use super::execution::{EXECUTOR, INPUT, Workflow, now_ms};
use super::session::{Parameter, Session};

/// An enqueued workflow that no poll has returned for this long counts as lost.
const DEQUEUE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Dispatcher {
    session: Session,
    /// The owner's token of each claimed workflow that its client has yet to take, by id. The
    /// holder of the lock may use the session.
    claimed: Mutex<HashMap<String, String>>,
}

impl Dispatcher {
    pub fn new(session: Session) -> Self {
        Self {
            session,
            claimed: Mutex::default(),
        }
    }

    /// Waits until a poll has claimed the workflow.
    pub async fn dequeue(&self, id: String, application: &str) -> anyhow::Result<Workflow> {
        let mut claimed = self.claimed.lock().await;
        let deadline = Instant::now() + DEQUEUE_TIMEOUT;
        loop {
            if let Some(owner) = claimed.remove(&id) {
                return Ok(Workflow::claimed(id, owner));
            }
            ensure!(Instant::now() < deadline, "no poll returned workflow {id}");
            let owner = Uuid::new_v4().to_string();
            let ids = self.poll(application, &owner).await?;
            claimed.extend(ids.into_iter().map(|id| (id, owner.clone())));
        }
    }

    /// Three transactions: look for work, claim it, and load its inputs.
    async fn poll(&self, application: &str, owner: &str) -> anyhow::Result<Vec<String>> {
        let session = &self.session;
        let look = async {
            session.one("read_queue", &[&application]).await?;
            let values: [Parameter<'_>; 4] = [&application, &"ENQUEUED", &application, &1_i32];
            session.rows("any_enqueued", &values).await
        };
        if session.transaction(look).await?.is_empty() {
            return Ok(Vec::new());
        }
        let ids = session.transaction(self.claim(application, owner)).await?;
        if ids.is_empty() {
            return Ok(ids);
        }
        let load = session.rows_for_ids("load_claimed", &[], &ids);
        let rows = session.transaction(load).await?;
        let has_input = |row: &&Row| row.try_get::<_, &str>(1).is_ok_and(|input| input == INPUT);
        let loaded = rows.iter().filter(has_input).count();
        ensure!(
            loaded == ids.len(),
            "{loaded} of {} claimed workflows have their input",
            ids.len()
        );
        Ok(ids)
    }

    async fn claim(&self, application: &str, owner: &str) -> anyhow::Result<Vec<String>> {
        let session = &self.session;
        session.one("latest_version", &[&application]).await?;
        let values: [Parameter<'_>; 4] = [&application, &"ENQUEUED", &application, &application];
        let locked = ids(&session.rows("lock_enqueued", &values).await?)?;
        if locked.is_empty() {
            return Ok(locked);
        }
        let values: [Parameter<'_>; 8] = [
            &"PENDING",
            &"ENQUEUED",
            &owner,
            &EXECUTOR,
            &application,
            &application,
            &false,
            &now_ms(),
        ];
        ids(&session.rows_for_ids("claim", &values, &locked).await?)
    }
}

fn ids(rows: &[Row]) -> anyhow::Result<Vec<String>> {
    rows.iter().map(|row| Ok(row.try_get(0)?)).collect()
}
