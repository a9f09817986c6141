//! The archive as one caller may see it during one statement.
//!
//! The kernel decides: the caller's own connection reports its privileges, and each table is
//! filtered by them. A grant or a revocation thus applies to old events too, as in the kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, bail};
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::prelude::{DataFrame, Expr, SessionContext, col, lit, when};
use tokio::sync::OnceCell;
use tokio_postgres::Client;

use super::columns::{bools, schema, text_function, time};
use super::deferred::Deferred;
use super::directory::Manifest;
use super::fetch::column;
use super::scan::Files;
use super::segment::{FEED, Segment, Table};
use super::setup::Session;
use crate::error::{SqlError, SqlState};

/// The archive's tables in the schema `history`.
pub const TABLES: [&str; 3] = [
    Table::Events.name(),
    Table::Jobs.name(),
    Table::Attempts.name(),
];

#[derive(Debug)]
pub struct Archive {
    pub(crate) caller: Arc<Client>,
    snapshot: OnceCell<Arc<Snapshot>>,
}

impl Archive {
    /// Its first use takes a snapshot, so each statement needs its own.
    pub fn new(caller: Arc<Client>) -> Arc<Self> {
        Arc::new(Self {
            caller,
            snapshot: OnceCell::new(),
        })
    }

    /// One of [`TABLES`].
    pub async fn table(
        &self,
        name: &str,
    ) -> datafusion::error::Result<Option<Arc<dyn TableProvider>>> {
        let Some(table) = Table::PUBLIC.into_iter().find(|table| table.name() == name) else {
            return Ok(None);
        };
        let snapshot = self.snapshot().await.map_err(crate::error::external)?;
        let columns = if table == Table::Events {
            schema(FEED)
        } else {
            table.schema()
        };
        let plan = move |context| std::future::ready(snapshot.scan(&context, table, i64::MIN));
        Ok(Some(Deferred::table(columns, plan)))
    }

    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>> {
        let read = || async { Snapshot::read(&self.caller).await.map(Arc::new) };
        self.snapshot.get_or_try_init(read).await.cloned()
    }
}

#[derive(Debug)]
pub(crate) struct Snapshot {
    pub root: PathBuf,
    pub manifest: Manifest,
    /// None for a superuser.
    rights: Option<Rights>,
    /// If the session has a purpose, the only tables whose row images it sees.
    pub unmarked: Option<BTreeSet<i64>>,
}

#[derive(Debug, Default)]
struct Rights {
    /// The tables that the caller may read without row-level security.
    oids: BTreeSet<i64>,
    /// For each table that the caller may read, whether row-level security applies.
    is_restricted: BTreeMap<String, bool>,
    /// The roles whose privileges the caller has.
    roles: Vec<String>,
}

impl Rights {
    async fn read(caller: &Client) -> Result<Self> {
        let roles = column(&caller.query(sql!("archive/roles"), &[]).await?, 0)?;
        let mut rights = Self {
            roles,
            ..Self::default()
        };
        for row in caller.query(sql!("archive/readable"), &[]).await? {
            let is_restricted = row.try_get(2)?;
            rights.is_restricted.insert(row.try_get(1)?, is_restricted);
            if !is_restricted {
                rights.oids.insert(row.try_get(0)?);
            }
        }
        Ok(rights)
    }

    /// The scheduler's access rules: everyone sees a job, and only its readers see its attempts.
    fn job_filter(&self, table: Table) -> Result<Expr> {
        let live = if table == Table::Jobs {
            "sched.job"
        } else {
            "sched.attempt"
        };
        let Some(is_restricted) = self.is_restricted.get(live) else {
            let message = format!("permission denied for table history.{}", table.name());
            let denied = SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message);
            bail!(denied.hint(format!("it needs the privilege SELECT on {live}")));
        };
        if table == Table::Jobs || !is_restricted {
            return Ok(lit(true));
        }
        let roles = self.roles.clone();
        let is_reader = move |readers: Option<&str>| {
            let readers: Vec<String> = serde_json::from_str(readers?).ok()?;
            Some(readers.iter().any(|reader| roles.contains(reader)))
        };
        let test = text_function("is_reader", DataType::Boolean, move |all| {
            bools(all.iter().map(&is_reader))
        });
        Ok(test.call(vec![col("readers")]))
    }
}

fn is_of_tables(oids: &BTreeSet<i64>) -> Expr {
    col("table_oid").in_list(oids.iter().copied().map(lit).collect(), false)
}

impl Snapshot {
    async fn read(caller: &Client) -> Result<Self> {
        let session = Session::read(caller).await?;
        let root = session.root()?.to_owned();
        let manifest = Manifest::read(&root, session.database_oid)?;
        let (mut rights, mut unmarked) = (None, None);
        if !session.is_superuser {
            rights = Some(Rights::read(caller).await?);
        }
        if session.has_purpose {
            let rows = caller.query(sql!("archive/unmarked"), &[]).await?;
            unmarked = Some(BTreeSet::from_iter(column::<i64>(&rows, 0)?));
        }
        Ok(Self {
            root,
            manifest,
            rights,
            unmarked,
        })
    }

    /// The segments that have events from a time on.
    pub fn segments(&self, since: i64) -> impl Iterator<Item = &Segment> {
        self.manifest
            .segments
            .iter()
            .filter(move |segment| segment.last_at >= since)
    }

    /// Whether the caller may see an event of a table. [`Snapshot::scan`] applies the same rule.
    pub fn may_see(&self, table_oid: i64, at: i64) -> bool {
        let is_allowed = |rights: &Rights| {
            rights.oids.contains(&table_oid) && Some(at) > self.manifest.foreign_until
        };
        self.rights.as_ref().is_none_or(is_allowed)
    }

    /// The caller's rows of a table. It may leave out those that were archived before `since`.
    pub fn scan(&self, context: &SessionContext, table: Table, since: i64) -> Result<DataFrame> {
        let files = Files::new(&self.root, table, self.segments(since))?;
        let mut rows = context.read_table(Arc::new(files))?;
        if let Some(rights) = &self.rights {
            let own = self
                .manifest
                .foreign_until
                .map(|until| col("at").gt(lit(time(until))));
            let allowed = is_of_tables(&rights.oids).and(own.unwrap_or(lit(true)));
            rows = rows.filter(match table {
                Table::Jobs | Table::Attempts => rights.job_filter(table)?,
                Table::Events => allowed.or(col("lost").is_not_null()),
                Table::Accesses | Table::Names => allowed,
            })?;
        }
        if table == Table::Events
            && let Some(unmarked) = &self.unmarked
        {
            for image in ["old_row", "new_row"] {
                let shown = when(is_of_tables(unmarked), col(image)).end()?;
                rows = rows.with_column(image, shown)?;
            }
        }
        Ok(rows)
    }
}
