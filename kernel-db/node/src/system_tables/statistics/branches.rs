//! `dbos.branches`, the sizes of the deltas, and the reads that the nodes have not stored yet.

use std::collections::HashMap;

use tokio::time::Instant;

use super::{BRANCH_READS, BRANCH_SIZE_PARTS, Rows, sizes};
use crate::cluster::MAINTENANCE_TIMEOUT;
use crate::system_tables::{ClusterStatus, int8};
use kernel_base::branch::reads::{TableReads, Unstored};
use kernel_base::branch::registry::{Kind, NEVER, Record};
use kernel_base::branch::{Branch, Lane, table_of};
use kernel_base::error::Result;
use kernel_base::transaction::Scan;
use kernel_host::State;
use kernel_sql::Value;
use kernel_storage::{Reading, StateSnapshot};

/// The bytes of each lane in all partitions.
pub struct BranchSizes(HashMap<u64, u64>);

impl BranchSizes {
    pub fn of(&self, branch: Branch) -> u64 {
        branch
            .lanes()
            .iter()
            .filter_map(|lane| self.0.get(&lane.0.into()))
            .sum()
    }
}

/// The lanes that have rows.
pub(super) fn used_lanes(store: &State) -> Vec<u32> {
    let first_from = |lane: u32| {
        let (from, to, mut rows) = (lane.to_be_bytes(), Lane::ALL.end.to_be_bytes(), Vec::new());
        store
            .scan_as(
                Scan::forward(&from, &to, 1, None),
                Reading::current(true),
                &mut rows,
            )
            .ok()?;
        Some(table_of(&rows.first()?.0))
    };
    std::iter::successors(first_from(Lane::ALL.start), |lane| first_from(lane + 1)).collect()
}

impl ClusterStatus {
    pub async fn branch_sizes(&self) -> BranchSizes {
        let parts = self
            .gather(&[BRANCH_SIZE_PARTS])
            .await
            .remove(BRANCH_SIZE_PARTS);
        let mut total = HashMap::new();
        for (lane, bytes) in sizes::by_partition(&parts.unwrap_or_default())
            .into_values()
            .flatten()
        {
            *total.entry(lane).or_default() += bytes;
        }
        BranchSizes(total)
    }

    /// The open branches with their bytes.
    pub(super) async fn measured_branches(&self) -> Result<Vec<(u64, Record)>> {
        let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
        let records = self.schema.branches.list(Kind::Open, deadline).await?;
        if records.is_empty() {
            return Ok(Vec::new());
        }
        let sizes = self.branch_sizes().await;
        Ok(records
            .into_iter()
            .map(|record| (sizes.of(record.branch), record))
            .collect())
    }

    pub async fn branch_rows(&self) -> Result<Rows> {
        let catalog = self.schema.catalog();
        let row = |(bytes, record): (u64, Record)| {
            vec![
                record.name.into(),
                catalog
                    .role_by_oid(record.owner)
                    .map(|role| role.name.clone())
                    .into(),
                int8(record.branch.stamp),
                Value::Timestamptz(record.created_us),
                if record.expires_us == NEVER {
                    Value::Null
                } else {
                    Value::Timestamptz(record.expires_us)
                },
                int8(bytes),
            ]
        };
        Ok(self
            .measured_branches()
            .await?
            .into_iter()
            .map(row)
            .collect())
    }

    /// For each of this loop's readers of a branch: its id, and what it has read of each table.
    pub(super) fn branch_read_parts(&self, id: &str) -> Rows {
        let (readers, mut rows) = (self.schema.branches.readers.borrow(), Rows::new());
        for (reader, (_, log)) in readers.iter().filter(|(_, own)| id.parse() == Ok(own.0.id)) {
            let mut row = vec![Value::Int8(reader.cast_signed())];
            row.extend(
                log.tables()
                    .iter()
                    .map(|reads| Value::Bytea(reads.to_bytes())),
            );
            rows.push(row);
        }
        rows
    }

    pub async fn unstored_reads(&self, branch: Branch) -> Result<Unstored> {
        let (name, mut all) = (format!("{BRANCH_READS}{}", branch.id), Unstored::default());
        for value in self
            .gather(&[&name])
            .await
            .remove(&name)
            .into_iter()
            .flatten()
            .flatten()
        {
            match value {
                Value::Bytea(reads) => all.tables.push(TableReads::from_bytes(&reads)?),
                reader => all.readers.extend(reader.as_int().map(i64::cast_unsigned)),
            }
        }
        Ok(all)
    }
}
