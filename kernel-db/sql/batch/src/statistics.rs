//! The statistics of a table, which each node gathers from its own replicas when a plan needs them.
//!
//! The first scan that gathers them fills the column cache for its query. Later a query plans with the
//! statistics that it finds. If they are stale, it starts a thread that gathers them again. It waits
//! only if they lack a column, or if more rows have changed than the table had.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use kernel_base::column_cache::{Found, Opaque, RowGroup, TableCache, TableVersion};
use kernel_base::error::Result;
use kernel_base::pushdown::{Replica, RowBatch};
use kernel_base::transaction::Budget;
use kernel_sql_columns::{Batch, Column, Sample, Vector};
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::exec::{ExecCtx, keys};
use kernel_sql_types::DataType;

use super::threads::{self, LocalScan, Sink, Source, Surroundings};
use crate::pushdown::columns_of;

const STALE_SHARE: f64 = 0.2;
/// Half the time for which the store keeps statistics.
const STALE_AGE_US: i64 = 300_000_000;

/// The process refreshes one table at a time.
static IS_REFRESHING: AtomicBool = AtomicBool::new(false);

type Versions = BTreeMap<u32, TableVersion>;

pub struct Statistics {
    /// Of all partitions. Those on other nodes are taken to be like the others.
    pub rows: f64,
    /// The rows of the sample.
    pub sampled: usize,
    columns: Vec<ColumnStatistics>,
    /// Of each replica that was read, by its group.
    versions: Versions,
    gathered_us: i64,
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

    /// The share of the rows that have changed since. None if that is unknown. A follower that lags
    /// is missing from `now`, which is no reason to gather again.
    fn changed(&self, now: &Versions) -> Option<f64> {
        let pairs = || {
            now.iter()
                .filter_map(|(group, now)| Some((self.versions.get(group)?, now)))
        };
        let changes = pairs().map(|(then, now)| now.changes.saturating_sub(then.changes));
        let is_known =
            pairs().next().is_some() && pairs().all(|(then, now)| then.epoch == now.epoch);
        is_known.then(|| changes.sum::<u64>() as f64 / self.rows.max(1.0))
    }

    /// Statistics with at least `columns`. None if this node has no replica of the table.
    pub fn get(
        table: &Table,
        columns: &[Column],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Arc<Self>>> {
        let Some(mut survey) = Survey::new(table, columns, ctx)? else {
            return Ok(None);
        };
        if let Some((kept, changed)) = survey.kept() {
            survey
                .columns
                .extend(kept.columns.iter().map(|own| own.column.clone()));
            if changed <= 1.0 && columns.iter().all(|column| kept.of(column).is_some()) {
                if changed > STALE_SHARE || ctx.env.wall_us - kept.gathered_us > STALE_AGE_US {
                    survey.run_in_background(ctx.env.wall_us);
                }
                return Ok(Some(kept));
            }
        }
        survey.run(ctx).map(Some)
    }
}

/// Gathers the statistics of the table now, for all columns that a plan may ask for.
pub fn refresh(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let columns = columns_of(table, 0, |at| is_small(table.columns[at].data_type))?;
    match Survey::new(table, &columns, ctx)? {
        Some(survey) => survey.run(ctx).map(drop),
        None => Ok(()),
    }
}

/// False for the types whose values are often large, and seldom compared.
pub fn is_small(data_type: DataType) -> bool {
    use DataType::{Array, Bytea, Json, Jsonb};
    !matches!(data_type, Bytea | Json | Jsonb | Array(_))
}

/// A scan that gathers statistics.
struct Survey {
    table: u32,
    columns: Vec<Column>,
    replicas: Vec<Arc<dyn Replica>>,
    /// They are opened before the scan, so a purge that begins meanwhile also drops its result.
    caches: Vec<Box<dyn TableCache>>,
    versions: Versions,
    /// The share of the partitions that it reads.
    share: f64,
}

impl Survey {
    fn new(table: &Table, columns: &[Column], ctx: &mut ExecCtx<'_>) -> Result<Option<Self>> {
        let all = ctx.store.pushdown().map(|own| own.replicas(None));
        let all = all.unwrap_or_default();
        let (mut replicas, mut caches, mut versions) = (Vec::new(), Vec::new(), Versions::new());
        for (group, replica) in &all {
            let Some(replica) = replica else { continue };
            if let Some(cache) = replica.cache(table.id)? {
                versions.insert(*group, cache.version());
                caches.push(cache);
            }
            replicas.push(Arc::clone(replica));
        }
        Ok((!caches.is_empty()).then(|| Self {
            table: table.id,
            columns: columns.to_vec(),
            share: replicas.len() as f64 / all.len() as f64,
            replicas,
            caches,
            versions,
        }))
    }

    /// The newest statistics that the replicas have, and the share of the rows that have changed since.
    fn kept(&self) -> Option<(Arc<Statistics>, f64)> {
        let kept = self.caches.iter().filter_map(|cache| {
            let kept = cache.statistics()?.downcast::<Statistics>().ok()?;
            let changed = kept.changed(&self.versions)?;
            Some((kept, changed))
        });
        kept.max_by_key(|(kept, _)| kept.gathered_us)
    }

    /// Does nothing while another table is being refreshed. After an error the old statistics stay.
    fn run_in_background(mut self, wall_us: i64) {
        struct Turn;
        impl Drop for Turn {
            fn drop(&mut self) {
                IS_REFRESHING.store(false, Ordering::Release);
            }
        }
        if IS_REFRESHING.swap(true, Ordering::Acquire) {
            return;
        }
        let turn = Turn;
        for replica in &mut self.replicas {
            *replica = Arc::new(ReadOnly(Arc::clone(replica)));
        }
        let surroundings = Surroundings {
            context: None,
            wall_us,
            budget: Budget::until(Arc::default()),
        };
        let run = move || drop((surroundings.enter(|ctx| self.run(ctx)), turn));
        let _ = std::thread::Builder::new()
            .name("statistics".into())
            .spawn(run);
    }

    fn run(self, ctx: &mut ExecCtx<'_>) -> Result<Arc<Statistics>> {
        let Self {
            mut columns, share, ..
        } = self;
        columns.sort_by_key(|column| column.field);
        columns.dedup_by_key(|column| column.field);
        columns.iter_mut().for_each(|own| own.place = own.field);
        let (from, mut to) = (keys::pooled(self.table, 0), keys::pooled(self.table, 0));
        keys::move_to_end(&mut to);
        let scan = LocalScan {
            replicas: self.replicas,
            from: Bytes::copy_from_slice(&from),
            to: Bytes::copy_from_slice(&to),
            columns: columns.clone(),
            quota: None,
            skipped: Arc::default(),
        };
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
        let made = Arc::new(Statistics {
            rows: rows / share,
            sampled: sample.rows,
            columns: columns.iter().map(of_column).collect::<Result<_>>()?,
            versions: self.versions,
            gathered_us: ctx.env.wall_us,
        });
        for cache in &self.caches {
            cache.keep_statistics(Arc::<Statistics>::clone(&made));
        }
        Ok(made)
    }
}

/// A replica or its cache, for a scan that stores no row groups. A background scan outlives the
/// statement that has kept its snapshot readable. That can only skew an estimate, whereas the column
/// cache must be exact.
struct ReadOnly<T>(T);

impl Replica for ReadOnly<Arc<dyn Replica>> {
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.0.read(from, to, limit, batch)
    }

    fn get(&self, key: &[u8], accepts_head: bool) -> Result<Option<Bytes>> {
        self.0.get(key, accepts_head)
    }

    fn cache(&self, table: u32) -> Result<Option<Box<dyn TableCache>>> {
        Ok(self.0.cache(table)?.map(|own| Box::new(ReadOnly(own)) as _))
    }

    fn cached_rows(&self, table: u32) -> u64 {
        self.0.cached_rows(table)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.0.stored_bytes(table)
    }
}

impl TableCache for ReadOnly<Box<dyn TableCache>> {
    fn find(&self, key: &[u8]) -> Found {
        self.0.find(key)
    }

    fn admits(&self, _: &[u8], _: &[u8]) -> bool {
        false
    }

    fn keep(&self, _: RowGroup) {}

    fn version(&self) -> TableVersion {
        self.0.version()
    }

    fn statistics(&self) -> Option<Opaque> {
        self.0.statistics()
    }

    fn keep_statistics(&self, _: Opaque) {}
}
