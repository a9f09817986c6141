//! Reverts what a user, a job, a workflow or a merge has written.
//!
//! [`Undo::load`] reads the actor's events and reduces them to one change per row. Those events
//! cannot change any more. [`Undo::preview`] and [`Undo::revert`] each compare the changes with the
//! current rows and the later events, and `revert` does so under its locks.

mod apply;
mod change;
mod files;
mod keyless;
mod later;
mod merges;
mod missing;
mod report;
mod services;
mod statements;
mod summary;
mod table;

use std::time::SystemTime;

use dbos_client::Params;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Row};

use change::{Change, State};
use files::{Files, Step};
pub use merges::Merge;
pub use report::Report;
use services::Services;
use table::Table;

/// The events that one undo reverts at most.
pub const CHANGES_MAX: i64 = 100_000;
/// A change of one file has several events.
const FILE_EVENTS_MAX: i64 = 3 * CHANGES_MAX;

/// A change of leader or a deadlock aborts the reverting transaction.
const ATTEMPTS_MAX: usize = 5;

const CHANGES: &str = include_str!("../../sql/undo/changes.sql");
const TASK_PREFIX: &str = include_str!("../../sql/undo/task_prefix.sql");
/// Values are compared as text, and a policy must not hide a row from the comparison.
const SETTINGS: &str = "SET TimeZone = 'UTC'; SET IntervalStyle = 'postgres'; \
    SET row_security = off; SET default_transaction_isolation = 'read committed'";

/// Why an undo has changed nothing.
#[derive(Debug)]
pub enum Error {
    /// The request cannot be met, for this reason.
    Refused(String),
    Database(tokio_postgres::Error),
    /// The commit failed. Without a response from the server, its outcome is unknown.
    Commit(tokio_postgres::Error),
}

impl Error {
    fn may_be_retried(&self) -> bool {
        let (Self::Database(error) | Self::Commit(error)) = self else {
            return false;
        };
        matches!(
            error.code(),
            Some(&SqlState::T_R_SERIALIZATION_FAILURE | &SqlState::T_R_DEADLOCK_DETECTED)
        )
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Database(error)
    }
}

impl From<dbos_client::Error> for Error {
    fn from(error: dbos_client::Error) -> Self {
        Self::Refused(error.to_string())
    }
}

type Result<T> = std::result::Result<T, Error>;

/// What to do with a row that has changed again since the actor changed it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnConflict {
    Stop,
    Skip,
    Overwrite,
}

/// Whose changes to revert, and how.
pub struct Request {
    pub user: Option<String>,
    /// As `POOL/ID`.
    pub job: Option<String>,
    pub workflow: Option<String>,
    /// Their writes count as those of `job`. Without a job, no others count.
    pub merges: Vec<Merge>,
    pub since: SystemTime,
    pub until: Option<SystemTime>,
    /// Empty for all tables.
    pub tables: Vec<String>,
    /// Captured column names, each with its current name, or with none if it was dropped.
    pub columns: Vec<(String, Option<String>)>,
    pub on_conflict: OnConflict,
    /// Revert the rest if some changes cannot be reverted, or may be missing from the events.
    pub partial: bool,
    /// With a client of the same database, files are reverted too.
    pub files: Option<dbos_client::Client>,
}

/// An actor's changes.
pub struct Undo {
    request: Request,
    /// The end of the period.
    until: SystemTime,
    /// How the logins of the user's tasks begin.
    task_prefix: Option<String>,
    /// Of [`Request::merges`]. None without any.
    transactions: Option<Vec<i64>>,
    /// The oids of [`Request::tables`].
    wanted: Vec<u32>,
    services: Services,
    tables: Vec<Table>,
    changes: Vec<Change>,
    files: Option<Files>,
    /// What is known before any row is compared.
    base: Report,
}

impl Undo {
    /// Reads the actor's changes. It changes settings of the connection.
    pub async fn load(client: &Client, request: Request) -> Result<Self> {
        client.batch_execute(SETTINGS).await?;
        let now: SystemTime = client.query_one("SELECT now()", &[]).await?.get(0);
        let until = request.until.map_or(now, |until| until.min(now));
        if request.since >= until {
            let message = "the period is empty: --since must be before --until and in the past";
            return Err(Error::Refused(message.into()));
        }
        let transactions = request.merges.iter().map(|merge| merge.transaction_id);
        let mut undo = Self {
            transactions: (!request.merges.is_empty()).then(|| transactions.collect()),
            task_prefix: client
                .query_one(TASK_PREFIX, &[&request.user])
                .await?
                .get(0),
            request,
            until,
            wanted: Vec::new(),
            services: Services::installed(client).await?,
            tables: Vec::new(),
            changes: Vec::new(),
            files: None,
            base: Report::default(),
        };
        for name in &undo.request.tables {
            let sql = "SELECT $1::text::regclass::oid";
            let oid = client.query_one(sql, &[name]).await?.get(0);
            undo.wanted.push(oid);
        }
        let merges = undo.request.merges.iter();
        let objects = report::listed(merges.flat_map(|merge| merge.objects.clone()));
        if !objects.is_empty() && undo.wanted.is_empty() {
            let refusal = format!("the merge's {}: {objects}", summary::SCHEMA_CHANGES);
            undo.base.refusals.push(refusal);
        }
        undo.find_tables(client).await?;
        if !undo.tables.is_empty() {
            undo.read_changes(client).await?;
        }
        undo.read_files(client).await?;
        undo.check_removed(client).await?;
        let has_notes = undo.check_notes(client).await?;
        undo.check_coverage(client, has_notes).await?;
        undo.check_databases(client).await?;
        if !has_notes {
            undo.check_schema(client).await?;
            undo.check_captures(client).await?;
        }
        Ok(undo)
    }

    fn is_wanted(&self, oid: u32) -> bool {
        self.wanted.is_empty() || self.wanted.contains(&oid)
    }

    /// Runs a query that has the parameters of `summary.sql`, and then `more`.
    async fn of_actor(&self, client: &Client, sql: &str, more: Params<'_>) -> Result<Vec<Row>> {
        let request = &self.request;
        let actor: Params = &[
            &request.since,
            &self.until,
            &request.user,
            &request.job,
            &self.task_prefix,
            &request.workflow,
            &self.transactions,
        ];
        Ok(client.query(sql, &[actor, more].concat()).await?)
    }

    async fn events(&self, client: &Client, oids: &[u32]) -> Result<Vec<Row>> {
        self.of_actor(client, CHANGES, &[&oids]).await
    }

    /// Files are reverted together or not at all, because a new file may hold what is left of an old one.
    async fn read_files(&mut self, client: &Client) -> Result<()> {
        let changed = self
            .base
            .services
            .iter()
            .find(|(name, _)| name == files::TABLE);
        let (Some((_, count)), Some(own)) = (changed, self.request.files.clone()) else {
            return Ok(());
        };
        let oid: u32 = client
            .query_one("SELECT $1::text::regclass::oid", &[&files::TABLE])
            .await?
            .get(0);
        let why = if *count > FILE_EVENTS_MAX {
            format!("there are more than {FILE_EVENTS_MAX} events of files; divide the period")
        } else if let Some(mut files) = Files::reduce(&self.events(client, &[oid]).await?, own) {
            let lost = files.locate().await?;
            let is_complete = !self.has_lost_events(client, oid).await?;
            if lost.is_empty() && is_complete || self.request.partial {
                self.base.services.retain(|(name, _)| {
                    name != files::TABLE && !files::BLOCK_TABLES.contains(&&**name)
                });
                self.files = Some(files);
            }
            match lost.first() {
                Some(path) => format!(
                    "the history no longer has {} of them, such as {path}",
                    lost.len()
                ),
                None if is_complete => return Ok(()),
                None => "their events may have expired".to_owned(),
            }
        } else {
            "the events of the table directory lack values".to_owned()
        };
        let refusal = format!("files cannot be restored: {why}");
        self.base.refusals.push(refusal);
        Ok(())
    }

    async fn read_changes(&mut self, client: &Client) -> Result<()> {
        let oids: Vec<u32> = self.tables.iter().map(|table| table.oid).collect();
        let events = self.events(client, &oids).await?;
        for mut table in std::mem::take(&mut self.tables) {
            let oid = table.oid;
            let own = events.iter().filter(|row| row.get::<_, u32>(0) == oid);
            let index = self.tables.len();
            let reduced = change::reduce(index, &mut table, own, &self.request.columns);
            if let (Ok(_), Some(column)) = (&reduced, &table.once_omitted) {
                let why = format!("its column {column} was omitted from capture");
                self.base.refuse(&table.name, &why);
            }
            match reduced {
                Ok(changes) if changes.is_empty() => {}
                Ok(changes) => {
                    self.base.notes.extend(table.notes(&changes));
                    self.changes.extend(changes);
                    self.tables.push(table);
                }
                Err(why) => self.base.refuse(&table.name, &why),
            }
        }
        Ok(())
    }

    /// What [`Undo::revert`] would do now, and who has depended on the changes.
    pub async fn preview(&self, client: &Client) -> Result<Report> {
        let (.., report) = self.compare(client, true).await?;
        Ok(report)
    }

    /// Reverts the changes in one transaction, unless the report has an obstacle.
    pub async fn revert(mut self, client: &Client) -> Result<Report> {
        let report = self.stage_and_revert(client).await;
        if let Some(files) = &mut self.files {
            files.sources.clean_up().await;
        }
        report
    }

    async fn stage_and_revert(&mut self, client: &Client) -> Result<Report> {
        if let Some(files) = &mut self.files {
            files.sources.stage().await?;
        }
        let mut attempts = 1;
        loop {
            match self.revert_once(client).await {
                Err(error) if error.may_be_retried() && attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
        }
    }

    async fn revert_once(&self, client: &Client) -> Result<Report> {
        client.batch_execute("BEGIN").await?;
        let report = self.revert_in_transaction(client).await;
        if report.as_ref().is_ok_and(|report| report.committed) {
            let committed = client.batch_execute("COMMIT").await;
            committed.map_err(Error::Commit)?;
        } else {
            // A lost connection rolls back too.
            let _ = client.batch_execute("ROLLBACK").await;
        }
        report
    }

    async fn revert_in_transaction(&self, client: &Client) -> Result<Report> {
        if !self.tables.is_empty() {
            client
                .batch_execute(&statements::lock(&self.tables))
                .await?;
        }
        for table in &self.tables {
            let current = Table::load(client, table.oid).await?;
            if !current.is_some_and(|current| current.has_definition_of(table)) {
                let name = &table.name;
                return Err(Error::Refused(format!(
                    "the definition of {name} has just changed; run the command again"
                )));
            }
        }
        if let Some(files) = &self.files {
            files.lock(client).await?;
        }
        let (mut states, steps, mut report) = self.compare(client, false).await?;
        if report.obstacle.is_none() {
            self.apply(client, &mut states, &mut report).await?;
            if let Some(files) = &self.files {
                files.apply(client, &steps).await?;
            }
            report.count(self, &states);
            report.committed = true;
        }
        Ok(report)
    }

    async fn compare(
        &self,
        client: &Client,
        with_reads: bool,
    ) -> Result<(Vec<State>, Vec<Step>, Report)> {
        let mut report = self.base.clone();
        let writers = self.follow(client, with_reads, &mut report).await?;
        let all: Vec<usize> = (0..self.changes.len()).collect();
        let mut found = self.probe(client, &all).await?;
        self.discount_equal_rows(client, &mut found).await?;
        let mut states = Vec::new();
        for ((change, found), writer) in self.changes.iter().zip(found).zip(writers) {
            let table = &self.tables[change.table];
            states.push(change.state(table, found, writer, self.request.on_conflict));
        }
        report.count(self, &states);
        let mut steps = Vec::new();
        if let Some(files) = &self.files {
            steps = files.plan(client, self.request.on_conflict).await?;
            report.file_reverts = steps.iter().filter(|step| step.reverts).count();
            report.file_conflicts = steps.iter().filter(|step| step.conflict.is_some()).count();
            report.files = files.describe(&steps);
        }
        let stops = self.request.on_conflict == OnConflict::Stop;
        if !report.refusals.is_empty() && !self.request.partial {
            report.obstacle = Some(format!(
                "{}; --partial reverts the rest",
                report.refusals.join("; ")
            ));
        } else if report.conflicts > 0 && stops {
            report.obstacle = Some(format!(
                "{} of the rows have changed again since; pass --on-conflict skip or overwrite",
                report.conflicts
            ));
        } else if report.file_conflicts > 0 && stops {
            report.obstacle = Some(format!(
                "{} of the files have changed again since; pass --on-conflict skip or overwrite, or --no-files",
                report.file_conflicts
            ));
        }
        Ok((states, steps, report))
    }
}
