//! What happened to the changed rows afterwards: who wrote them, who read them, and what the
//! readers wrote.

use std::collections::{BTreeSet, HashMap};
use std::time::SystemTime;

use tokio_postgres::{Client, Row};

use super::change::Order;
use super::{Report, Result, Undo};

const LATER: &str = include_str!("../../sql/undo/later.sql");
const DERIVED: &str = include_str!("../../sql/undo/derived.sql");

/// Who has read a changed row. A job or a workflow is followed from its first such read.
#[derive(Default)]
struct Readers {
    transactions: BTreeSet<i64>,
    jobs: HashMap<String, SystemTime>,
    workflows: HashMap<String, SystemTime>,
}

/// The user, job, workflow and mount in the four columns from `first`.
fn actor(row: &Row, first: usize) -> String {
    let parts = ["user", "job", "workflow", "mount"]
        .into_iter()
        .zip(first..);
    let parts = parts.filter_map(|(kind, column)| Some(format!("{kind} {}", text(row, column)?)));
    parts.collect::<Vec<_>>().join(", ")
}

fn text(row: &Row, column: usize) -> Option<&str> {
    row.get::<_, Option<&str>>(column)
        .filter(|text| !text.is_empty())
}

impl Undo {
    /// Returns who else has written each changed row, and adds the dependents to the report.
    pub(super) async fn follow(
        &self,
        client: &Client,
        with_reads: bool,
        report: &mut Report,
    ) -> Result<Vec<Option<String>>> {
        let mut writers = vec![None; self.changes.len()];
        let Some(since) = self.changes.iter().map(|change| change.events[0].0).min() else {
            return Ok(writers);
        };
        let oids: Vec<u32> = self.tables.iter().map(|table| table.oid).collect();
        let rows = self.changes.iter();
        let rows: Vec<String> = rows
            .map(|change| format!("{} {}", oids[change.table], change.key))
            .collect();
        let indexes: HashMap<&String, usize> = rows.iter().zip(0..).collect();
        let mut readers = Readers::default();
        for event in client
            .query(LATER, &[&since, &oids, &rows, &with_reads])
            .await?
        {
            let (oid, kind): (u32, &str) = (event.get(0), event.get(1));
            let order: Order = (event.get(3), event.get(4), event.get(5));
            let reached: Vec<usize> = match text(&event, 2).filter(|_| kind != "truncate") {
                Some(key) => indexes
                    .get(&format!("{oid} {key}"))
                    .copied()
                    .into_iter()
                    .collect(),
                None => (0..rows.len())
                    .filter(|index| oids[self.changes[*index].table] == oid)
                    .collect(),
            };
            for index in reached {
                let change = &self.changes[index];
                let table = &self.tables[change.table].name;
                if kind == "read" && order.0 >= change.events[0].0 && !self.is_actor(&event) {
                    report.depends(actor(&event, 7), "read", table, event.get(6), 1);
                    readers.add(&event);
                } else if kind != "read"
                    && order > change.events[0]
                    && change.events.binary_search(&order).is_err()
                {
                    report.depends(actor(&event, 7), "overwrote", table, event.get(6), 1);
                    writers[index] = Some(actor(&event, 7));
                }
            }
        }
        if !readers.transactions.is_empty() {
            readers.report_writes(client, since, report).await?;
        }
        Ok(writers)
    }

    fn is_actor(&self, event: &Row) -> bool {
        let is = |wanted: &Option<String>, column| {
            wanted.is_none() || wanted.as_deref() == text(event, column)
        };
        let login = text(event, 7).zip(self.task_prefix.as_deref());
        let is_task = login.is_some_and(|(login, prefix)| login.starts_with(prefix));
        let is_of_job = is(&self.request.job, 8);
        let is_chosen = self.transactions.as_ref().map_or(is_of_job, |merges| {
            merges.contains(&event.get(6)) || is_of_job && self.request.job.is_some()
        });
        (is(&self.request.user, 7) || is_task) && is_chosen
    }
}

impl Readers {
    fn add(&mut self, event: &Row) {
        self.transactions.insert(event.get(6));
        let at: SystemTime = event.get(3);
        for (names, column) in [(&mut self.jobs, 8), (&mut self.workflows, 9)] {
            if let Some(name) = text(event, column) {
                let first = names.entry(name.into()).or_insert(at);
                *first = at.min(*first);
            }
        }
    }

    async fn report_writes(
        &self,
        client: &Client,
        since: SystemTime,
        report: &mut Report,
    ) -> Result<()> {
        let transactions: Vec<&i64> = self.transactions.iter().collect();
        let jobs: Vec<&String> = self.jobs.keys().collect();
        let workflows: Vec<&String> = self.workflows.keys().collect();
        for row in client
            .query(DERIVED, &[&since, &transactions, &jobs, &workflows])
            .await?
        {
            let (transaction, at): (i64, SystemTime) = (row.get(4), row.get(6));
            let follows = |names: &HashMap<String, SystemTime>, column| {
                let first = text(&row, column).and_then(|name| names.get(name));
                first.is_some_and(|first| *first <= at)
            };
            if self.transactions.contains(&transaction)
                || follows(&self.jobs, 1)
                || follows(&self.workflows, 2)
            {
                report.depends(
                    actor(&row, 0),
                    "then wrote",
                    row.get(5),
                    transaction,
                    row.get(7),
                );
            }
        }
        Ok(())
    }
}
