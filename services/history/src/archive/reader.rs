//! The archive as one caller may see it during one statement.
//!
//! The kernel decides: the caller's own connection reports its privileges, and each table is
//! filtered by them. As in the kernel, a revocation hides old events too, and a grant opens only
//! the later ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, bail};
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::prelude::{DataFrame, Expr, SessionContext, col, lit, when};
use dbos_client::Target;
use tokio::sync::OnceCell;
use tokio_postgres::Client;

use super::catch_up::current_snapshot;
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

pub struct Archive {
    pub(crate) caller: Arc<Client>,
    /// With it, a superuser's question can drain.
    login: Option<Target>,
    snapshot: OnceCell<Arc<Snapshot>>,
    current: OnceCell<Arc<Snapshot>>,
}

impl Archive {
    /// Its first use takes a snapshot, so each statement needs its own.
    pub fn new(caller: Arc<Client>, login: Option<Target>) -> Arc<Self> {
        Arc::new(Self {
            caller,
            login,
            snapshot: OnceCell::new(),
            current: OnceCell::new(),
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

    /// A snapshot that also has the events that were waiting.
    pub(crate) async fn current_snapshot(&self) -> Result<Arc<Snapshot>> {
        let login = self.login.as_ref();
        let read = || async { current_snapshot(&self.caller, login).await.map(Arc::new) };
        self.current.get_or_try_init(read).await.cloned()
    }
}

impl fmt::Debug for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Archive").finish_non_exhaustive()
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
    /// By oid, the tables whose events the caller sees. None if it has always had that right.
    starts: BTreeMap<i64, Option<Start>>,
    /// For each table that the caller may read, its oid. None if row-level security applies.
    readable: BTreeMap<String, Option<i64>>,
    /// The scheduler's tables with policies that the archive cannot apply.
    with_own_policies: Vec<String>,
    /// The roles whose privileges the caller has, by the time since which it has had them.
    roles: BTreeMap<Option<i64>, Vec<String>>,
}

/// The commit with which the caller's right to a table's events began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Start {
    at: i64,
    /// Its own events are later than `at`, but precede the right.
    transaction_id: i64,
}

impl Rights {
    async fn read(caller: &Client) -> Result<Self> {
        let mut rights = Self::default();
        for row in caller.query(sql!("archive/roles"), &[]).await? {
            let roles = rights.roles.entry(row.try_get(1)?).or_default();
            roles.push(row.try_get(0)?);
        }
        for row in caller.query(sql!("archive/readable"), &[]).await? {
            let is_restricted: bool = row.try_get(2)?;
            let oid = (!is_restricted).then_some(row.try_get(0)?);
            rights.readable.insert(row.try_get(1)?, oid);
        }
        for row in caller.query(sql!("archive/event_rights"), &[]).await? {
            let at: Option<i64> = row.try_get(1)?;
            let transaction_id = row.try_get(2)?;
            let start = at.map(|at| Start { at, transaction_id });
            rights.starts.insert(row.try_get(0)?, start);
        }
        let rows = caller.query(sql!("archive/own_policies"), &[]).await?;
        rights.with_own_policies = column(&rows, 0)?;
        Ok(rights)
    }

    /// The condition on the events, or the accesses, that the caller sees.
    fn event_filter(&self) -> Expr {
        let mut tables = BTreeMap::<_, BTreeSet<i64>>::new();
        for (oid, start) in &self.starts {
            tables.entry(*start).or_default().insert(*oid);
        }
        let condition = |(start, oids): (Option<Start>, BTreeSet<i64>)| match start {
            None => is_of_tables(&oids),
            Some(start) => is_of_tables(&oids)
                .and(col("at").gt(lit(time(start.at))))
                .and(col("transaction_id").not_eq(lit(start.transaction_id))),
        };
        any(tables.into_iter().map(condition).collect())
    }

    /// The scheduler's access rules: everyone sees a job, and only its readers see its attempts.
    /// A right must have begun before the job expired.
    fn job_filter(&self, table: Table) -> Result<Expr> {
        let live = if table == Table::Jobs {
            "sched.job"
        } else {
            "sched.attempt"
        };
        let Some(unrestricted) = self.readable.get(live) else {
            let message = format!("permission denied for table history.{}", table.name());
            let denied = SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message);
            bail!(denied.hint(format!("it needs the privilege SELECT on {live}")));
        };
        if self.with_own_policies.iter().any(|name| name == live) {
            let message = format!(
                "history.{} cannot apply the policies of {live}",
                table.name()
            );
            let denied = SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message);
            bail!(denied.hint("ask as a role that bypasses row-level security"));
        }
        if let Some(oid) = unrestricted {
            let start = self.starts.get(oid);
            return Ok(start.map_or(lit(false), |start| expired_after(start.map(|own| own.at))));
        } else if table == Table::Jobs {
            return Ok(lit(true));
        }
        let groups = self.roles.iter().enumerate();
        let conditions = groups.map(|(number, (since, roles))| {
            is_reader(number, roles.clone()).and(expired_after(*since))
        });
        Ok(any(conditions.collect()))
    }
}

fn expired_after(since: Option<i64>) -> Expr {
    since.map_or(lit(true), |at| col("expired_at").gt(lit(time(at))))
}

/// True if one of `roles` may read an attempt. The planner tells functions apart by their names.
fn is_reader(number: usize, roles: Vec<String>) -> Expr {
    let has_one = move |readers: Option<&str>| {
        let readers: Vec<String> = serde_json::from_str(readers?).ok()?;
        Some(readers.iter().any(|reader| roles.contains(reader)))
    };
    let name = format!("is_reader_{number}");
    let test = text_function(&name, DataType::Boolean, move |all| {
        bools(all.iter().map(&has_one))
    });
    test.call(vec![col("readers")])
}

/// A balanced tree, because the planner recurses.
fn any(mut conditions: Vec<Expr>) -> Expr {
    if conditions.len() < 2 {
        return conditions.pop().unwrap_or(lit(false));
    }
    let second = conditions.split_off(conditions.len() / 2);
    any(conditions).or(any(second))
}

fn is_of_tables(oids: &BTreeSet<i64>) -> Expr {
    col("table_oid").in_list(oids.iter().copied().map(lit).collect(), false)
}

impl Snapshot {
    pub async fn read(caller: &Client) -> Result<Self> {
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

    pub fn is_of_superuser(&self) -> bool {
        self.rights.is_none()
    }

    /// The segments that have events from a time on.
    pub fn segments(&self, since: i64) -> impl Iterator<Item = &Segment> {
        self.manifest
            .segments
            .iter()
            .filter(move |segment| segment.last_at >= since)
    }

    /// Whether the caller may see an event of a table. [`Snapshot::scan`] applies the same rule.
    pub fn may_see(&self, table_oid: i64, at: i64, transaction_id: Option<i64>) -> bool {
        let is_later = |start: Start| at > start.at && transaction_id != Some(start.transaction_id);
        let is_allowed = |rights: &Rights| {
            let start = rights.starts.get(&table_oid);
            start.is_some_and(|start| start.is_none_or(is_later))
                && Some(at) > self.manifest.foreign_until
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
            let allowed = rights.event_filter().and(own.unwrap_or(lit(true)));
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
