//! The statements of `dbos cluster repartition`.
//!
//! Each is a transaction of its own, needs a superuser, may be repeated, and returns the status.

use std::rc::Rc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::Repartitioning;
use super::record::Record;
use super::{EXCLUSIVE, bounds, slot_copy};
use crate::admin::statement::{description, one_row};
use kernel_base::branch::registry::Kind;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::SLOTS;
use kernel_pg_server::{self as pg, Access, Bound, ConnInfo, Failed, Outcome};
use kernel_replication::txn_manager::{Bounds, Explicit};
use kernel_sql::catalog::{COPY_IDS, Catalog, Growth};
use kernel_sql::schema::{Uncommitted, commit_rows, discard_copies};
use kernel_sql::syntax::admin::Repartition;
use kernel_sql::{DataType, Value};

/// The pace of a new repartitioning whose statement gives NULL.
const DEFAULT_PACE: u32 = 20;

/// `goal` is NULL unless a repartitioning is under way.
const COLUMNS: [(&str, DataType); 4] = [
    ("partitions", DataType::Int8),
    ("goal", DataType::Int8),
    ("copied", DataType::Int8),
    ("obstacle", DataType::Text),
];

pub fn describe(statement: Repartition) -> pg::Statement {
    let params = match statement {
        Repartition::Begin => vec![DataType::Int8; 2],
        Repartition::Status | Repartition::Cancel => Vec::new(),
    };
    description(statement, params, &COLUMNS)
}

pub fn is_statement(bound: &Bound) -> bool {
    bound.statement.handle.is::<Repartition>()
}

impl Repartitioning {
    /// Starts `txn` if it consists of one of these statements.
    pub fn submit(
        self: &Rc<Self>,
        info: &Rc<ConnInfo>,
        txn: &[Bound],
    ) -> Option<LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>>> {
        let [bound] = txn else { return None };
        let statement = *bound.statement.handle.downcast_ref::<Repartition>()?;
        let (job, info, params) = (Rc::clone(self), Rc::clone(info), bound.params.clone());
        let run = async move {
            let row = job.run_repartition(&info, statement, &params).await?;
            one_row(&job.cluster, row)
        };
        Some(run.boxed_local())
    }

    async fn run_repartition(
        &self,
        info: &ConnInfo,
        statement: Repartition,
        params: &[Value],
    ) -> Result<Vec<Value>> {
        let bounds = bounds(info.statement_timeout().duration());
        self.schema.refresh(bounds.end().into()).await?;
        let catalog = self.schema.catalog().scoped(&info.scope());
        catalog.require_superuser("repartition the cluster")?;
        if statement != Repartition::Status && info.access.get() != Access::ReadWrite {
            let message = "cannot repartition the cluster in a read-only transaction";
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        match statement {
            Repartition::Begin => {
                let partitions = within(params.first(), "number of partitions", SLOTS.into())?;
                let pace = params.get(1).filter(|pace| !pace.is_null());
                let pace = pace
                    .map(|pace| within(Some(pace), "pace", 100))
                    .transpose()?;
                self.begin_growth(partitions, pace, &bounds).await?;
            }
            Repartition::Cancel => self.cancel_growth(&bounds).await?,
            Repartition::Status => {}
        }
        self.repartition_status(&bounds).await
    }

    async fn repartition_status(&self, bounds: &Bounds) -> Result<Vec<Value>> {
        let layout = self.layout();
        let mut row = vec![Value::Null; COLUMNS.len()];
        row[0] = Value::Int8(layout.partitions.into());
        if let Some(growth) = layout.growth {
            let copied = self.txns.rows_copied(layout.partitions, bounds).await?;
            let record = Record::lock(&self.txns.begin(0), growth, bounds).await?;
            let obstacle = record.and_then(|record| record.obstacle);
            row[1] = Value::Int8(growth.partitions.into());
            row[2] = Value::Int8(copied.cast_signed());
            row[3] = obstacle.map_or(Value::Null, Value::from);
        }
        Ok(row)
    }

    /// Returns false if the cluster has this number of partitions, or is on its way at this pace.
    fn needs_growth(&self, partitions: u32, pace: Option<u32>) -> Result<bool> {
        let layout = self.layout();
        if let Some(restore) = self.schema.catalog().unfinished_restore() {
            return Err(restore.unfinished_error());
        }
        match layout.growth {
            _ if layout.table_move.is_some() && partitions > layout.partitions => Err(moving()),
            _ if partitions < layout.partitions => {
                let now = layout.partitions;
                let message = format!("the cluster has {now} partitions, and cannot have fewer");
                Err(Error::invalid_parameter(message)
                    .hint("restore a backup into a new cluster with fewer partitions"))
            }
            Some(growth) if growth.partitions != partitions => Err(under_way(growth)),
            Some(growth) => Ok(pace.is_some_and(|pace| pace != growth.pace)),
            None => Ok(partitions > layout.partitions),
        }
    }

    /// The base and the delta of a branch cannot move to other partitions.
    async fn require_no_branch(&self, txn: &Explicit, bounds: &Bounds) -> Result<()> {
        txn.confirm_locks(bounds).await?;
        let open = self
            .schema
            .branches
            .list(Kind::Open, bounds.end().into())
            .await?;
        open.first().map_or(Ok(()), |record| {
            let message = format!("cannot repartition while branch \"{}\" exists", record.name);
            Err(
                Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("merge or drop all branches, and let the atomic jobs end"),
            )
        })
    }

    async fn begin_growth(
        &self,
        partitions: u32,
        pace: Option<u32>,
        bounds: &Bounds,
    ) -> Result<()> {
        if !self.needs_growth(partitions, pace)? {
            return Ok(());
        }
        let (mut txn, version_row) = self.lock_for_layout(EXCLUSIVE, bounds).await?;
        if !self.needs_growth(partitions, pace)? {
            return Ok(());
        }
        let mut layout = self.layout();
        let mut growth = match layout.growth {
            Some(growth) => growth,
            None => {
                self.require_no_branch(&txn, bounds).await?;
                let growth = Growth {
                    partitions,
                    first_id: self
                        .schema
                        .reserve_ids(COPY_IDS, bounds.end().into())
                        .await?
                        .start,
                    pace: DEFAULT_PACE,
                };
                txn.begin_copy(&slot_copy(layout, growth), bounds).await?;
                Record::new(growth).write(&mut txn)?;
                growth
            }
        };
        growth.pace = pace.unwrap_or(growth.pace);
        layout.growth = Some(growth);
        let catalog = self.schema.catalog();
        let change = Uncommitted::with_layout(&catalog, layout)?;
        let mut rows = commit_rows(&change, &catalog, version_row.as_deref(), 0)?;
        rows.summary = Some(format!(
            "repartitioning to {partitions} partitions at pace {}",
            growth.pace
        ));
        self.commit_layout(txn, rows).await
    }

    async fn cancel_growth(&self, bounds: &Bounds) -> Result<()> {
        let (mut txn, version_row) = self.lock_for_layout(EXCLUSIVE, bounds).await?;
        let (catalog, mut layout) = (self.schema.catalog(), self.layout());
        let Some(growth) = layout.growth.take() else {
            return Ok(());
        };
        txn.end_copy(&slot_copy(layout, growth), bounds).await?;
        let record = Record::lock(&txn, growth, bounds).await?;
        Record::delete(&mut txn);
        let mut change = Uncommitted::with_layout(&catalog, layout)?;
        discard_copies(&mut change, &record.unwrap_or_default().copies());
        let mut rows = commit_rows(&change, &catalog, version_row.as_deref(), 0)?;
        rows.summary = Some("cancelled the repartitioning".to_string());
        self.commit_layout(txn, rows).await
    }
}

/// Fails while the cluster is being repartitioned. The catalogue must be fresh.
pub fn check_not_growing(catalog: &Catalog) -> Result<()> {
    let growth = catalog.growth();
    growth.map_or(Ok(()), |growth| Err(under_way(growth)))
}

/// As [`check_not_growing`], and also while the layout of a table is being changed.
pub fn check_no_copy(catalog: &Catalog) -> Result<()> {
    check_not_growing(catalog)?;
    catalog.table_move().map_or(Ok(()), |_| Err(moving()))
}

fn moving() -> Error {
    Error::new(
        sqlstate::OBJECT_IN_USE,
        "the layout of a table is being changed",
    )
    .hint("wait for that ALTER TABLE to end, or cancel it")
}

fn under_way(growth: Growth) -> Error {
    let goal = growth.partitions;
    let message = format!("the cluster is being repartitioned to {goal} partitions");
    Error::new(sqlstate::OBJECT_IN_USE, message).hint(format!(
        "wait with `dbos cluster repartition {goal}`, or run `dbos cluster repartition --cancel`"
    ))
}

fn within(value: Option<&Value>, what: &str, max: u32) -> Result<u32> {
    let number = value.and_then(Value::as_int);
    let number = number.and_then(|number| u32::try_from(number).ok());
    let invalid = || Error::invalid_parameter(format!("the {what} must be from 1 to {max}"));
    number.filter(|n| (1..=max).contains(n)).ok_or_else(invalid)
}
