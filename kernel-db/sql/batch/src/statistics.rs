//! The statistics of a table, which each node gathers from its own replicas when a plan needs them.
//!
//! The scan that gathers them fills the column cache for the query. They are gathered again when a fifth of
//! the rows have changed, or when a plan needs a column that they lack.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::column_cache::TableVersion;
use kernel_base::error::Result;
use kernel_sql_columns::{Batch, Column, Sample, Vector};
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::exec::{ExecCtx, keys};

use super::threads::{self, LocalScan, Sink, Source};

const STALE_SHARE: f64 = 0.2;

type Versions = BTreeMap<u32, TableVersion>;

pub struct Statistics {
    /// Of all partitions. Those on other nodes are taken to be like the others.
    pub rows: f64,
    /// The rows of the sample.
    pub sampled: usize,
    columns: Vec<ColumnStatistics>,
    /// Of each replica that was read, by its group.
    versions: Versions,
}

pub struct ColumnStatistics {
    column: Column,
    pub sample: Vector,
    pub distinct: f64,
}

impl Sink for Sample {
    fn add(&mut self, batch: Batch, _: &mut ExecCtx<'_>) -> Result<()> {
        Sample::add(self, &batch)
    }
}

impl Statistics {
    pub fn of(&self, column: &Column) -> Option<&ColumnStatistics> {
        self.columns.iter().find(|own| own.column.is_same(column))
    }

    /// A follower that lags is missing from `now`, which is no reason to gather again.
    fn is_fresh(&self, now: &Versions) -> bool {
        let pairs = || {
            now.iter()
                .filter_map(|(group, now)| Some((self.versions.get(group)?, now)))
        };
        let changes = || pairs().map(|(then, now)| now.changes.saturating_sub(then.changes));
        pairs().next().is_some()
            && pairs().all(|(then, now)| then.epoch == now.epoch)
            && changes().sum::<u64>() as f64 <= self.rows * STALE_SHARE
    }

    /// Statistics with at least `columns`. None if this node has no replica of the table.
    pub fn get(
        table: &Table,
        columns: &[Column],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Arc<Self>>> {
        let all = ctx.store.pushdown().map(|own| own.replicas(None));
        let all = all.unwrap_or_default();
        let replicas = Vec::from_iter(all.iter().filter_map(|(_, own)| own.clone()));
        let (mut caches, mut versions) = (Vec::new(), Versions::new());
        for (group, replica) in all
            .iter()
            .filter_map(|(group, own)| Some((*group, own.as_ref()?)))
        {
            if let Some(cache) = replica.cache(table.id)? {
                versions.insert(group, cache.version());
                caches.push(cache);
            }
        }
        if caches.is_empty() {
            return Ok(None);
        }
        let kept = caches
            .iter()
            .filter_map(|cache| cache.statistics()?.downcast::<Self>().ok());
        let fresh = kept.filter(|kept| kept.is_fresh(&versions));
        let mut columns = columns.to_vec();
        if let Some(kept) = fresh.max_by_key(|kept| kept.columns.len()) {
            if columns.iter().all(|column| kept.of(column).is_some()) {
                return Ok(Some(kept));
            }
            columns.extend(kept.columns.iter().map(|own| own.column.clone()));
        }
        columns.sort_by_key(|column| column.field);
        columns.dedup_by_key(|column| column.field);
        columns.iter_mut().for_each(|own| own.place = own.field);
        let share = replicas.len() as f64 / all.len() as f64;
        let (from, mut to) = (keys::pooled(table.id, 0), keys::pooled(table.id, 0));
        keys::move_to_end(&mut to);
        let scan = LocalScan {
            replicas,
            from: Bytes::copy_from_slice(&from),
            to: Bytes::copy_from_slice(&to),
            columns,
            quota: None,
        };
        let made = Arc::new(Self::gather(scan, share, versions, ctx)?);
        for cache in &caches {
            cache.keep_statistics(Arc::<Self>::clone(&made));
        }
        Ok(Some(made))
    }

    /// The scan reads this `share` of the partitions.
    fn gather(
        scan: LocalScan,
        share: f64,
        versions: Versions,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let columns = scan.columns.clone();
        let new_sample = || Sample::new(columns.iter().map(|own| own.place).collect());
        let source = Source {
            scan: Some(scan),
            ..Source::default()
        };
        let mut whole = new_sample();
        for part in threads::run(source, &[], &new_sample, ctx)? {
            whole.merge(part)?;
        }
        let (sample, rows) = (whole.rows()?, whole.rows as f64);
        let of_column = |column: &Column| {
            let distinct = whole.distinct(column.place).unwrap_or(rows);
            // The other partitions add to the values of a column that has many.
            let is_growing = distinct * 100.0 > rows;
            Ok(ColumnStatistics {
                sample: sample.column(column.place)?.clone(),
                distinct: if is_growing {
                    distinct / share
                } else {
                    distinct
                },
                column: column.clone(),
            })
        };
        Ok(Self {
            rows: rows / share,
            sampled: sample.rows,
            columns: columns.iter().map(of_column).collect::<Result<_>>()?,
            versions,
        })
    }
}
