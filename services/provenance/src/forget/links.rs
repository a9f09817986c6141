//! Finds the events that hold a subject's values under another subject or key.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use dbos_operation::{Progress, Result, cannot};
use serde_json::json;

use super::trail::{Event, Marks, Trail};
use super::{Copies, archive};
use crate::governance as sql;
use crate::governance::Session;

const RANGES: &str =
    "SELECT partition_id, first_position - 1, last_position FROM dbos.provenance_partitions";
const TABLE_NAME: &str = "SELECT $1::int8::oid::regclass::text";
/// The uncertain rows that are reported for one subject.
const UNCERTAIN_MAX: usize = 100;
/// The events that one statement decodes.
const STEP_EVENTS: i32 = 10_000;

/// Returns the subject's links, with those of an earlier attempt.
///
/// A change of a key is recognised by the values that the erasure removes. The links are therefore
/// stored before any event is erased.
///
/// `archive` says whether there is one. If it cannot be searched, this puts the failure there, and
/// goes on with the journals. `uncertain` gets the deleted rows that may have been the subject's.
pub async fn find(
    subject: &str,
    archive: &mut Result<bool>,
    session: &mut Session<'_>,
    copies: &dyn Copies,
    progress: &Progress,
    uncertain: &mut Vec<String>,
) -> Result<Vec<String>> {
    let none: Vec<String> = Vec::new();
    let request: String = session
        .value(sql::ARCHIVE_REQUEST, &[&subject, &none])
        .await?;
    let marks: Marks = serde_json::from_str(&request).map_err(cannot("read the tables' marks"))?;
    let mut trail = Trail::new(marks);
    loop {
        search_journals(&mut trail, session, progress).await?;
        if matches!(archive, Ok(true)) {
            progress.update("searching the history's Parquet files");
            let searched = archive::search(&mut trail, &request, copies).await;
            *archive = searched.map(|()| true);
        }
        if !trail.advance() {
            break;
        }
    }
    let found: Vec<&String> = trail.links.iter().collect();
    let links = session.value(sql::ADD_LINKS, &[&subject, &found]).await?;
    uncertain.extend(store_uncertain(&trail, archive.is_ok(), session).await?);
    Ok(links)
}

/// Returns the rows that are still uncertain, with those of an earlier attempt.
async fn store_uncertain(
    trail: &Trail,
    saw_all_events: bool,
    session: &mut Session<'_>,
) -> Result<Vec<String>> {
    let (mut tables, mut rows) = (HashMap::<i64, String>::new(), Vec::new());
    for row in &trail.uncertain {
        if let Entry::Vacant(unknown) = tables.entry(row.oid) {
            unknown.insert(session.value(TABLE_NAME, &[&row.oid]).await?);
        }
        let name = format!("{} {}", tables[&row.oid], row.key);
        rows.push(json!({"transaction": row.transaction, "row": name, "subject": row.subject}));
    }
    let examined = if saw_all_events {
        trail.examined()
    } else {
        Vec::new()
    };
    let params: dbos_client::Params<'_> =
        &[&trail.marks.subject, &json!(rows).to_string(), &examined];
    let mut all: Vec<String> = session.value(sql::ADD_UNCERTAIN, params).await?;
    all.truncate(UNCERTAIN_MAX);
    Ok(all)
}

async fn search_journals(
    trail: &mut Trail,
    session: &mut Session<'_>,
    progress: &Progress,
) -> Result<()> {
    let (subject, others) = (trail.marks.subject.clone(), trail.marks.other_oids.clone());
    let rows: Vec<String> = trail.wanted.rows.iter().cloned().collect();
    let transactions: Vec<i64> = trail.wanted.transactions.iter().copied().collect();
    for range in session.query(RANGES, &[]).await? {
        let (partition, mut after, end): (i32, i64, i64) =
            (range.get(0), range.get(1), range.get(2));
        while after < end {
            progress.update(format!(
                "searching partition {partition}: event {after} of {end}"
            ));
            let params: dbos_client::Params<'_> = &[
                &partition,
                &after,
                &STEP_EVENTS,
                &others,
                &subject,
                &rows,
                &transactions,
            ];
            for row in session.query(sql::TRAIL, params).await? {
                trail.observe(&Event {
                    oid: row.get(0),
                    transaction: row.get(1),
                    at_us: row.get(2),
                    key: row.get(3),
                    old_row: row.get(4),
                    new_row: row.get(5),
                });
            }
            after += i64::from(STEP_EVENTS);
        }
    }
    Ok(())
}
