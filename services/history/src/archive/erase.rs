//! Erases a person's values from the archive, for `dbos forget`.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use datafusion::arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::block_in_place;

use super::columns::{Text, numbers, texts};
use super::directory::{MANIFEST, Writer};
use super::json::Fields;
use super::segment::Segment;
use super::setup::{Admin, not_ready};

const IMAGES: [&str; 2] = ["old_row", "new_row"];
/// `disable` drops this table. A job must not be erased because its id equals the subject.
const EXPIRED_JOBS: &str = "sched.expired";

#[derive(Deserialize)]
pub struct Request {
    database: String,
    subject: String,
    /// The earlier subjects and keys of the subject's rows: a table's oid, a key and, unless that
    /// was NULL, the former subject, separated by spaces.
    #[serde(default)]
    linked: BTreeSet<String>,
    tables: Vec<PersonalTable>,
    /// The tables that exist and hold no personal data.
    other_oids: BTreeSet<i64>,
    /// [`search`] prints the inserts and updates of these rows, each given as an oid and a key.
    #[serde(default)]
    rows: BTreeSet<String>,
    /// [`search`] prints the deletes of these transactions.
    #[serde(default)]
    transactions: BTreeSet<i64>,
}

#[derive(Deserialize)]
struct PersonalTable {
    oid: i64,
    subject_column: String,
    kept: Vec<String>,
}

#[derive(Default, Serialize)]
pub struct Erased {
    pub files_rewritten: usize,
    pub events_erased: usize,
}

fn row_name(oid: i64, key: Option<&str>) -> String {
    format!("{oid} {}", key.unwrap_or_default())
}

impl Request {
    /// Prints the events from which `dbos forget` derives [`Request::linked`], as lines of JSON.
    fn print_wanted(&self, events: &RecordBatch) -> Result<()> {
        let [oids, transactions, times] =
            ["table_oid", "transaction_id", "at"].map(|name| numbers(events, name));
        let [kinds, keys, old, new] =
            ["kind", "key", "old_row", "new_row"].map(|name| Text::of(events, name));
        let (tables, mut out) = (Text::of(events, "table_name"), std::io::stdout().lock());
        for row in (0..events.num_rows()).filter(|row| !self.other_oids.contains(&oids[*row])) {
            let is_wanted = match kinds.value(row) {
                _ if tables.value(row) == EXPIRED_JOBS => false,
                "delete" => self.transactions.contains(&transactions[row]),
                "insert" | "update" => {
                    self.rows.contains(&row_name(oids[row], keys.get(row)))
                        || Fields::parse(new.get(row)).any_is(&self.subject)
                }
                _ => false,
            };
            if is_wanted {
                let event = json!({
                    "oid": oids[row], "transaction": transactions[row], "at_us": times[row],
                    "key": keys.value(row), "old_row": old.get(row), "new_row": new.get(row),
                });
                writeln!(out, "{event}")?;
            }
        }
        Ok(())
    }

    /// `column` is None if the image has no subject column. Then any link of the row counts.
    fn is_linked(&self, row: String, image: &Fields, column: Option<&str>) -> bool {
        let Some(column) = column else {
            let next = self.linked.range::<String, _>(&row..).next();
            return next.is_some_and(|link| link.starts_with(&row));
        };
        self.linked.contains(&match image.get(column) {
            Some(subject) => format!("{row} {subject}"),
            None => row,
        })
    }

    /// An event's new images, if they change.
    fn apply(
        &self,
        oid: i64,
        key: Option<&str>,
        images: [Option<&str>; 2],
    ) -> Option<[Option<String>; 2]> {
        if self.other_oids.contains(&oid) {
            return None;
        }
        // A table that is in neither list was dropped, so any of its columns may name the subject.
        let table = self.tables.iter().find(|table| table.oid == oid);
        let names_subject = |image: &Fields| match table.filter(|t| image.has(&t.subject_column)) {
            Some(table) => image.is(&table.subject_column, &self.subject),
            None => image.any_is(&self.subject),
        };
        let parsed = images.map(|image| image.map(|text| Fields::parse(Some(text))));
        let is_linked = parsed.iter().flatten().next_back().is_some_and(|image| {
            let column = table.map(|table| table.subject_column.as_str());
            self.is_linked(
                row_name(oid, key),
                image,
                column.filter(|own| image.has(own)),
            )
        });
        if !is_linked && !parsed.iter().flatten().any(names_subject) {
            return None;
        }
        let key = Fields::parse(key);
        let is_kept =
            |name: &str| table.map_or(key.has(name), |t| t.kept.iter().any(|kept| kept == name));
        let blanked = parsed.map(|image| image.map(|fields| fields.blanked(is_kept)));
        (blanked.each_ref().map(Option::as_deref) != images).then_some(blanked)
    }
}

/// The archive and its earlier directories.
async fn open(admin: &Admin, request: &Request) -> Result<Vec<Writer>> {
    let (wanted, own) = (&request.database, &admin.session.database);
    ensure!(
        wanted == own,
        "the request is for the database {wanted}, but the target is {own}"
    );
    let Some(root) = admin.find(None).await? else {
        return Ok(Vec::new());
    };
    let lost = not_ready(format!("the archive is not in {}", root.display())).hint(
        "run this on its machine; if it was moved or deleted, run `dbos history enable --directory PATH`",
    );
    ensure!(root.join(MANIFEST).try_exists()?, lost);
    // H2: no drain or compaction holds events that it has read earlier.
    let mut writers = vec![Writer::open(&root, admin.session.database_oid).await?];
    let mut opened = BTreeSet::from([root.canonicalize()?]);
    for earlier in writers[0].manifest.earlier_directories.clone() {
        if earlier.join(MANIFEST).try_exists()? && opened.insert(earlier.canonicalize()?) {
            writers.push(Writer::open(&earlier, admin.session.database_oid).await?);
        }
    }
    Ok(writers)
}

/// Prints the events that show where the subject's rows came from. It changes no event.
pub async fn search(admin: &Admin, request: &Request) -> Result<()> {
    for writer in &open(admin, request).await? {
        for segment in &writer.manifest.segments {
            block_in_place(|| request.print_wanted(&segment.events(&writer.root)?))?;
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Counts the segments that it has searched in `searched`. After a failure, it can run again.
pub async fn erase(admin: &Admin, request: &Request, searched: &AtomicUsize) -> Result<Erased> {
    let mut erased = Erased::default();
    for writer in &mut open(admin, request).await? {
        for segment in writer.manifest.segments.clone() {
            let count = block_in_place(|| erase_segment(writer, request, segment))?;
            erased.events_erased += count;
            erased.files_rewritten += usize::from(count > 0);
            searched.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
        writer.end_grace();
        writer.commit()?;
    }
    Ok(erased)
}

fn erase_segment(writer: &mut Writer, request: &Request, segment: Segment) -> Result<usize> {
    let events = segment.events(&writer.root)?;
    let (oids, keys) = (numbers(&events, "table_oid"), Text::of(&events, "key"));
    let images = IMAGES.map(|name| Text::of(&events, name));
    let tables = Text::of(&events, "table_name");
    let change = |row| match tables.value(row) {
        EXPIRED_JOBS => None,
        _ => request.apply(oids[row], keys.get(row), images.map(|image| image.get(row))),
    };
    let changes: Vec<_> = (0..events.num_rows()).map(change).collect();
    let count = changes.iter().flatten().count();
    if count == 0 {
        return Ok(0);
    }
    let mut columns = events.columns().to_vec();
    for (side, name) in IMAGES.into_iter().enumerate() {
        let values = changes
            .iter()
            .enumerate()
            .map(|(row, change)| match change {
                Some(blanked) => blanked[side].as_deref(),
                None => images[side].get(row),
            });
        columns[events.schema().index_of(name)?] = texts(values);
    }
    writer.replace(&[segment], &RecordBatch::try_new(events.schema(), columns)?)?;
    // Committing each segment bounds the extra disk space.
    writer.end_grace();
    writer.commit()?;
    Ok(count)
}
