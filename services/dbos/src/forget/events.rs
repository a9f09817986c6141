//! Erases the subjects from the journals of all partitions.

use std::collections::HashMap;
use std::time::Duration;

use indicatif::ProgressBar;

use super::report::Report;
use crate::exit::Result;
use crate::governance::Session;

const ENDS: &str = "SELECT partition_id, last_position FROM dbos.provenance_partitions ORDER BY 1";
const STEP: &str = "SELECT * FROM dbos_erase_events($1, $2, $3)";
/// The events of reads reach a journal a moment after their statement.
const READ_DELAY: Duration = Duration::from_millis(500);

/// The position up to which each partition is erased.
#[derive(Default)]
pub struct Journals(HashMap<i32, i64>);

impl Journals {
    /// Handles the events that were added since the last call.
    pub async fn erase(
        &mut self,
        session: &mut Session<'_>,
        progress: &ProgressBar,
        report: &mut Report,
    ) -> Result<()> {
        tokio::time::sleep(READ_DELAY).await;
        for row in session.query(ENDS, &[]).await? {
            let (partition, end): (i32, i64) = (row.get(0), row.get(1));
            let start = self.0.insert(partition, end).unwrap_or_default();
            for subject in &report.subjects {
                let (mut position, mut is_last) = (start, false);
                while position < end && !is_last {
                    progress
                        .set_message(format!("partition {partition}: event {position} of {end}"));
                    let step = session.row(STEP, &[subject, &partition, &position]).await?;
                    (position, is_last) = (step.get("position"), step.get("is_last"));
                    report.events += step.get::<_, i64>("events");
                    report.recorded_calls += step.get::<_, i64>("calls");
                }
            }
        }
        Ok(())
    }
}
