//! The transactions of one workflow, from its start to its result.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use uuid::Uuid;

use super::session::{Parameter, Session};

pub(super) const EXECUTOR: &str = "local";
/// As long as the library's encoding of one small argument.
pub(super) const INPUT: &str = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOP";
const SERIALIZATION: &str = "py_pickle";
const NO_TEXT: Option<&str> = None;
const NO_TIME: Option<i64> = None;
/// Overdue workflows that one sweep may cancel.
const SWEEP_LIMIT: i32 = 1000;

pub(super) fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.unwrap_or_default().as_millis() as i64
}

/// A workflow that this process owns. Its output is its id, and a step's output is its number.
pub(super) struct Workflow {
    id: String,
    /// The token that each write must find in the workflow's row.
    owner: String,
    steps: i32,
}

impl Workflow {
    pub fn claimed(id: String, owner: String) -> Self {
        Self {
            id,
            owner,
            steps: 0,
        }
    }

    pub async fn start(session: &Session, application: &str) -> anyhow::Result<Self> {
        let (id, creator) = insert(session, application, None).await?;
        Ok(Self::claimed(id, creator))
    }

    /// Looks for a recorded output of the next step, and then records one.
    pub async fn step(&mut self, session: &Session, application: &str) -> anyhow::Result<()> {
        self.steps += 1;
        let (id, step) = (&self.id, self.steps);
        session.ping().await?;
        let found = session.one("find_step", &[id, &step]).await?;
        let state: (&str, Option<&str>) = (found.try_get(0)?, found.try_get(1)?);
        ensure!(
            state == ("PENDING", None),
            "before step {step}, workflow {id} has the status and output {state:?}"
        );

        let (now, output) = (now_ms(), step.to_string());
        let values: [Parameter<'_>; 11] = [
            id,
            &self.owner,
            &step,
            &"step",
            &now,
            &now,
            &output,
            &NO_TEXT,
            &NO_TEXT,
            &SERIALIZATION,
            &application,
        ];
        session.ping().await?;
        session.one("record_step", &values).await?;
        Ok(())
    }

    pub async fn finish(&self, session: &Session) -> anyhow::Result<()> {
        let (id, owner) = (&self.id, &self.owner);
        let values: [Parameter<'_>; 7] = [id, owner, &"SUCCESS", &NO_TEXT, &NO_TEXT, id, &NO_TEXT];
        session.ping().await?;
        let updated: i64 = session.one("finish", &values).await?.try_get(0)?;
        ensure!(updated == 1, "workflow {id} has lost its owner");
        Ok(())
    }

    pub async fn read_result(&self, session: &Session) -> anyhow::Result<()> {
        let id = &self.id;
        let read = async { session.one("read_result", &[id]).await };
        let row = session.transaction(read).await?;
        let result: (&str, Option<&str>) = (row.try_get(0)?, row.try_get(1)?);
        ensure!(
            result == ("SUCCESS", Some(id.as_str())),
            "the finished workflow {id} has the status and output {result:?}"
        );
        Ok(())
    }
}

/// Adds a workflow to the application's queue, and returns its id.
pub(super) async fn enqueue(session: &Session, application: &str) -> anyhow::Result<String> {
    Ok(insert(session, application, Some(application)).await?.0)
}

/// Inserts a workflow and its input. Returns its id and its creator's token.
async fn insert(
    session: &Session,
    application: &str,
    queue: Option<&str>,
) -> anyhow::Result<(String, String)> {
    let (id, creator) = (Uuid::new_v4().to_string(), Uuid::new_v4().to_string());
    let (status, owner, attempts) = match queue {
        Some(_) => ("ENQUEUED", None, 0_i64),
        None => ("PENDING", Some(&creator), 1),
    };
    let mut values: Vec<Parameter<'_>> = vec![
        &id,
        &status,
        &"order",
        &queue,
        &owner,
        &creator,
        &EXECUTOR,
        &application,
        &application,
        &"",
        &SERIALIZATION,
        &"null",
        &attempts,
        &0_i32,
        &false,
    ];
    values.extend([&NO_TEXT as Parameter<'_>; 11]);
    values.extend([&NO_TIME as Parameter<'_>; 4]);
    let inserts = async {
        let row = session.one("insert_status", &values).await?;
        let stored_creator: &str = row.try_get(0)?;
        ensure!(stored_creator == creator, "workflow {id} exists already");
        session.rows("insert_input", &[&id, &INPUT]).await
    };
    session.transaction(inserts).await?;
    Ok((id, creator))
}

/// The library's two periodic updates. Neither finds a row, but each must search for one.
pub(super) async fn sweep(session: &Session, application: &str) -> anyhow::Result<()> {
    let now = now_ms();
    let delayed: [Parameter<'_>; 3] = [&"DELAYED", &now, &application];
    let overdue: [Parameter<'_>; 3] = [&now, &application, &SWEEP_LIMIT];
    for (name, values) in [("release_delayed", delayed), ("cancel_overdue", overdue)] {
        session.transaction(session.rows(name, &values)).await?;
    }
    Ok(())
}
