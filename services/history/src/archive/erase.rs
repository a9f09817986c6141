//! Erases a person's values from the archive, for `dbos forget`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use datafusion::arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;

use super::columns::{Text, numbers, texts};
use super::directory::{MANIFEST, Writer};
use super::json::Fields;
use super::segment::Segment;
use super::setup::{Admin, not_ready};

const IMAGES: [&str; 2] = ["old_row", "new_row"];

#[derive(Clone, Deserialize)]
pub struct Request {
    database: String,
    subject: String,
    /// The rows that got the subject in place of NULL, each as its table's oid and its key.
    #[serde(default)]
    linked: BTreeSet<String>,
    tables: Vec<PersonalTable>,
    /// The tables that exist and hold no personal data.
    other_oids: BTreeSet<i64>,
}

#[derive(Clone, Deserialize)]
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
    /// Adds the rows that these events link to the subject.
    fn find_links(&mut self, events: &RecordBatch) {
        let (oids, keys) = (numbers(events, "table_oid"), Text::of(events, "key"));
        let [old, new] = IMAGES.map(|name| Text::of(events, name));
        for row in (0..events.num_rows()).filter(|row| old.get(*row).is_some()) {
            if let Some(table) = self.tables.iter().find(|table| table.oid == oids[row])
                && Fields::parse(new.get(row)).is(&table.subject_column, &self.subject)
                && Fields::parse(old.get(row))
                    .get(&table.subject_column)
                    .is_none()
            {
                self.linked.insert(row_name(oids[row], keys.get(row)));
            }
        }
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
        let lacks_subject =
            |image: &Fields| table.is_none_or(|t| image.get(&t.subject_column).is_none());
        let is_linked =
            parsed.iter().flatten().all(lacks_subject) && self.linked.contains(&row_name(oid, key));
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

/// Counts the segments that it has searched in `searched`. After a failure, it can run again.
pub async fn erase(admin: &Admin, request: &Request, searched: &AtomicUsize) -> Result<Erased> {
    let (wanted, own) = (&request.database, &admin.session.database);
    ensure!(
        wanted == own,
        "the request is for the database {wanted}, but the target is {own}"
    );
    let mut erased = Erased::default();
    let Some(root) = admin.find(None).await? else {
        return Ok(erased);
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
    let mut request = request.clone();
    for writer in &writers {
        for segment in &writer.manifest.segments {
            request.find_links(&block_in_place(|| segment.events(&writer.root))?);
            tokio::task::yield_now().await;
        }
    }
    for writer in &mut writers {
        for segment in writer.manifest.segments.clone() {
            let count = block_in_place(|| erase_segment(writer, &request, segment))?;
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
        // `disable` drops this table. A job must not be erased because its id equals the subject.
        "sched.expired" => None,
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
