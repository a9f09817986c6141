//! Erases the subjects from the journals of all partitions.

use std::collections::HashMap;
use std::time::Duration;

use dbos_operation::{Progress, Result};

use super::report::Report;
use crate::governance::Session;

const ENDS: &str = "SELECT partition_id, last_position FROM dbos.provenance_partitions ORDER BY 1";
const STEP: &str = "SELECT * FROM dbos_erase_events($1, $2, $3, $4)";
/// The events of reads reach a journal a moment after their statement.
const READ_DELAY: Duration = Duration::from_millis(500);

/// The erasure of one subject.
#[derive(Default)]
pub struct Journals {
    pub subject: String,
    /// The earlier subjects and keys of the subject's rows, as `dbos_erase_events` names them.
    pub linked: Vec<String>,
    /// The position up to which each partition is erased.
    erased: HashMap<i32, i64>,
}

/// Handles the events that were added since the last call.
pub async fn erase(
    all: &mut [Journals],
    session: &mut Session<'_>,
    progress: &Progress,
    report: &mut Report,
) -> Result<()> {
    tokio::time::sleep(READ_DELAY).await;
    for journals in all {
        let known = journals.linked.len();
        journals.advance(session, progress, report).await?;
        if journals.linked.len() > known {
            // The earlier events of those rows have another subject, so they were passed over.
            journals.erased.clear();
            journals.advance(session, progress, report).await?;
        }
    }
    Ok(())
}

impl Journals {
    pub fn of(subject: String, linked: Vec<String>) -> Self {
        Self {
            subject,
            linked,
            ..Self::default()
        }
    }

    async fn advance(
        &mut self,
        session: &mut Session<'_>,
        progress: &Progress,
        report: &mut Report,
    ) -> Result<()> {
        for row in session.query(ENDS, &[]).await? {
            let (partition, end): (i32, i64) = (row.get(0), row.get(1));
            let mut position = self.erased.insert(partition, end).unwrap_or_default();
            let mut is_last = false;
            while position < end && !is_last {
                progress.update(format!("partition {partition}: event {position} of {end}"));
                let step = session
                    .row(STEP, &[&self.subject, &partition, &position, &self.linked])
                    .await?;
                (position, is_last) = (step.get("position"), step.get("is_last"));
                self.linked = step.get("linked");
                report.events += step.get::<_, i64>("events");
                report.recorded_calls += step.get::<_, i64>("calls");
            }
        }
        Ok(())
    }
}
