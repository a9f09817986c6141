//! A transaction whose statements run one by one, and may change the schema.
//!
//! Each statement runs optimistically against this node's catalogue. Afterwards the gateway takes
//! the schema locks that the run wanted, and catches up with every version that the run has met. If
//! that changes anything that the run looked up, the run is undone and repeated.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::future::LocalBoxFuture;

use super::super::Gateway;
use super::super::plans::CachedPlan;
use super::super::target::partition_in;
use super::branch_ddl;
use super::session_locks::SessionCalls;
use super::statement::{Report, Statement};
use crate::gateway::SystemView;
use kernel_base::context::Context;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::schema_version::version_of;
use kernel_base::transaction::{RowLock, Slot, TxnEnv};
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::two_phase::Ended;
use kernel_replication::txn_manager::{Bounds, Explicit, Isolation, Job, Recorded, Task};
use kernel_sql::Value;
use kernel_sql::catalog::{Catalog, Dependencies, Key, Start};
use kernel_sql::exec::advisory::SessionCall;
use kernel_sql::exec::branch::branch_of;
use kernel_sql::exec::cursor::Fetch;
use kernel_sql::exec::encoded::EncodedRows;
use kernel_sql::exec::sequences::sequence_key;
use kernel_sql::exec::{StatementResult, TxnState};
use kernel_sql::run::Progress;
use kernel_sql::schema::{
    Lock, Mode, SchemaAccess, Uncommitted, catalog_lock_key, commit_in_branch, commit_rows,
    concerned_slots,
};
use kernel_sql::stream::RowStream;

/// Ids that a statement gets at first. One that needs more runs again with eight times as many.
const STATEMENT_IDS: u32 = 32;

pub(in crate::gateway) struct OpenTxn {
    txn: Explicit,
    pub env: TxnEnv,
    pub state: TxnState,
    pub access: SchemaAccess,
    /// A schema version that is not newer than the transaction's snapshot, once it has one.
    snapshot_version: Option<u64>,
    /// The tables that it has locked exclusively after taking its snapshot, and has not used since.
    locked_after_snapshot: Vec<u32>,
    /// The write buffer's mark and the state of each savepoint, oldest first.
    savepoints: Vec<(usize, TxnState)>,
    lock_marks: LockMarks,
    /// The objects that the last dynamic statement looked up.
    pub looked_up: Vec<u32>,
}

/// One statement to run.
pub(super) struct Request {
    pub plan: Arc<CachedPlan>,
    pub params: Arc<[Value]>,
    /// The rows of an INSERT, in place of its parameters.
    pub encoded: Option<Arc<EncodedRows>>,
    pub system: Arc<dyn SystemView>,
    pub isolation: Isolation,
    pub read_only: bool,
    pub bounds: Bounds,
    pub calls: Rc<RefCell<SessionCalls>>,
    pub stream: Option<Arc<dyn RowStream>>,
    /// Present if only a part of the query runs.
    pub fetch: Option<Fetch>,
}

impl Request {
    /// True if a run in the catalogue `then` must be repeated `now`.
    fn is_outdated(
        &self,
        plan: &CachedPlan,
        outcome: Result<&StatementResult, &Error>,
        (then, now): (&Arc<Catalog>, &Arc<Catalog>),
    ) -> bool {
        if Arc::ptr_eq(then, now) {
            return false;
        }
        let mut keys = plan.prepared.dependencies.keys();
        let is_outdated = match (outcome, self.stream_of(plan)) {
            (Err(error), Some(_)) if error.is_retry(sqlstate::SCHEMA_CHANGED) => true,
            // The stream has checked the plan for its snapshot. Only dropped rows can be missing.
            (Ok(done), Some(_)) if done.count > done.rows.len() as u64 => keys
                .filter_map(Key::oid)
                .any(|oid| has_lost_storage(oid, then, now)),
            _ => keys.any(|key| then.differs(now, key)),
        };
        is_outdated || !then.routes_like(now)
    }

    fn stream_of(&self, plan: &CachedPlan) -> Option<Arc<dyn RowStream>> {
        self.stream.clone().filter(|_| plan.prepared.can_stream())
    }
}

impl OpenTxn {
    pub fn new(txn: Explicit, env: TxnEnv, history_s: u64, protocol: u32) -> Self {
        Self {
            txn,
            env,
            state: TxnState::begin(),
            access: SchemaAccess {
                history_s,
                protocol,
                ..SchemaAccess::default()
            },
            snapshot_version: None,
            locked_after_snapshot: Vec::new(),
            savepoints: Vec::new(),
            lock_marks: LockMarks::default(),
            looked_up: Vec::new(),
        }
    }

    /// `committed` with the transaction's own changes.
    pub fn catalog(&mut self, committed: &Arc<Catalog>) -> Arc<Catalog> {
        if let Some(schema) = &mut self.state.schema {
            schema.rebase(committed);
        }
        Arc::clone(self.state.catalog(committed))
    }

    /// Returns the savepoint's number, from 1.
    pub fn savepoint(&mut self) -> usize {
        let mark = self.txn.savepoint();
        self.savepoints.push((mark, self.state.clone()));
        self.savepoints.len()
    }

    /// Returns to a savepoint, which stays. Locks stay too.
    pub fn rollback_to(&mut self, number: usize) {
        self.savepoints.truncate(number);
        if let Some((mark, state)) = self.savepoints.last() {
            self.txn.rollback_to(*mark);
            self.state.return_to(state);
        }
    }

    /// Forgets a savepoint and the later ones.
    pub fn release(&mut self, number: usize) {
        self.savepoints.truncate(number);
        if let Some((mark, _)) = self.savepoints.pop() {
            let older = self.savepoints.last().map_or(0, |(mark, _)| *mark);
            self.txn.release(mark, older);
        }
    }

    pub fn memory(&self) -> usize {
        self.txn.memory() + self.state.memory_of_cursors()
    }

    pub fn is_broken(&self) -> bool {
        self.txn.is_broken()
    }

    /// 40001 if the snapshot is older than the rows or an index that the plan would read.
    fn check_snapshot(&self, plan: &CachedPlan) -> Result<()> {
        let Some(version) = self.snapshot_version.filter(|v| *v < plan.catalog.version) else {
            return Ok(());
        };
        let oids = plan.prepared.dependencies.keys().filter_map(Key::oid);
        let mut tables = oids.filter_map(|oid| plan.catalog.table_by_oid(oid));
        match tables.find(|t| !self.txn.owned().has_table(t.id) && t.is_rebuilt_after(version)) {
            None => Ok(()),
            Some(table) => Err(changed_since_snapshot(&table.name)),
        }
    }

    /// An exclusively locked table is read at its newest. 40001 if the last run has used one that
    /// differs from the snapshot.
    async fn check_locked_tables(&mut self, plan: &CachedPlan, request: &Request) -> Result<()> {
        // Its commit validates the earlier reads, so they are the newest too.
        if request.isolation == Isolation::Serializable
            && (self.txn.has_written() || self.state.schema.is_some())
        {
            return Ok(());
        }
        let keys = plan.prepared.dependencies.keys();
        let mut oids: Vec<u32> = keys.filter_map(Key::oid).collect();
        if plan.is_dynamic() {
            oids.extend(&self.looked_up);
        }
        let tables = oids
            .iter()
            .filter_map(|oid| plan.catalog.table_by_oid(*oid));
        for table in tables {
            // One lock covers all tables of a branch.
            let id = branch_of(&self.env).map_or(table.id, |branch| branch.users_lane().0);
            if self.locked_after_snapshot.contains(&id) && self.txn.owned().has_table(id) {
                let changed = self.txn.has_changed_since_snapshot(id, &request.bounds);
                if changed.await? {
                    return Err(changed_since_snapshot(&table.name));
                }
                self.locked_after_snapshot.retain(|locked| *locked != id);
            }
        }
        Ok(())
    }

    /// Continues with the gateway's number of partitions. 40001 if that has changed, and the
    /// transaction has a snapshot or a catalogue of the old layout. Row locks would have kept the
    /// number from changing.
    fn follow_layout(&mut self, partitions: u32) -> Result<()> {
        let is_bound = self.snapshot_version.is_some() || self.state.schema.is_some();
        if self.env.partitions != partitions && is_bound {
            let message = "could not serialize access: the cluster was repartitioned";
            return Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message)
                .hint("run the transaction again"));
        }
        self.env.partitions = partitions;
        Ok(())
    }

    /// Takes the locks that the last run wanted. Returns the tables that are locked exclusively.
    async fn take_wanted(&mut self, catalog: &Catalog, bounds: &Bounds) -> Result<Vec<u32>> {
        let wait = match std::mem::take(&mut self.access.no_wait) {
            true => WaitPolicy::NoWait,
            false => WaitPolicy::Wait,
        };
        let wanted = std::mem::take(&mut self.access.wanted);
        let mut names: BTreeMap<LockMode, Vec<Bytes>> = BTreeMap::new();
        let mut tables: BTreeMap<LockMode, Vec<u32>> = BTreeMap::new();
        let mut sequences: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
        for (lock, mode) in &wanted {
            let mode = match mode {
                Mode::Use => LockMode::KeyShare,
                Mode::Share => LockMode::Share,
                Mode::Amend => LockMode::NoKeyUpdate,
                Mode::Exclusive => LockMode::Update,
            };
            let Some(lock) = branch_ddl::own_lock(*lock, branch_of(&self.env), catalog)? else {
                continue;
            };
            match lock {
                Lock::Catalog(key) => names.entry(mode).or_default().push(catalog_lock_key(key)),
                Lock::Table(id) => tables.entry(mode).or_default().push(id),
                Lock::Sequence(id, slot) => {
                    let group = u32::from(slot) % self.env.partitions + 1;
                    sequences.entry(group).or_default().push(sequence_key(id));
                }
            }
        }
        for (mode, keys) in names.into_iter().rev() {
            let lock = RowLock { mode, wait };
            self.txn.lock_names(keys, lock, bounds).await?;
        }
        for (&mode, ids) in tables.iter().rev() {
            let lock = RowLock { mode, wait };
            self.txn.lock_tables(ids, lock, bounds).await?;
        }
        for (group, keys) in sequences {
            let mode = LockMode::Update;
            let lock = RowLock { mode, wait };
            self.txn.lock(group, keys, Vec::new(), lock, bounds).await?;
        }
        for (lock, mode) in wanted {
            let before = self.access.held.insert(lock, mode);
            self.lock_marks.schema_locks.push((lock, before));
        }
        Ok(tables.remove(&LockMode::Update).unwrap_or_default())
    }
}

impl Gateway {
    /// Runs one statement. After an error it has no effect, apart from the locks that it took.
    pub(super) fn run_in<'a>(
        &'a self,
        open: &'a mut OpenTxn,
        request: &'a Request,
    ) -> LocalBoxFuture<'a, Result<StatementResult>> {
        Box::pin(async move {
            let savepoint = open.savepoint();
            let is_first = open.snapshot_version.is_none();
            let result = loop {
                match self.run_once(open, request).await {
                    Ok(Some(outcome)) => break Ok(outcome),
                    Ok(None) => open.rollback_to(savepoint),
                    Err(error) => {
                        open.rollback_to(savepoint);
                        let Some(call) = SessionCall::of_error(&error) else {
                            break Err(error);
                        };
                        let pid = open.env.context.as_ref().map_or(0, |context| context.pid);
                        let bounds = open.txn.bounds_of_last_run(&request.bounds);
                        let served = self.serve_session_call(pid, call, &request.calls, &bounds);
                        if let Err(error) = Box::pin(served).await {
                            break Err(error);
                        }
                    }
                }
                open.txn.repeat_statement();
                if is_first {
                    open.txn.forget_snapshot();
                    open.snapshot_version = None;
                    open.locked_after_snapshot.clear();
                }
            };
            open.release(savepoint);
            let unused = open.access.take_unused_ids();
            if !unused.is_empty() {
                self.schema.return_ids(unused);
                open.txn
                    .owned_mut()
                    .created
                    .clone_from(&open.access.own_ids);
            }
            result
        })
    }

    /// Returns none if the run must be undone and repeated.
    async fn run_once(
        &self,
        open: &mut OpenTxn,
        request: &Request,
    ) -> Result<Option<StatementResult>> {
        let deadline = request.bounds.end().into();
        let is_dynamic = request.plan.is_dynamic();
        if is_dynamic {
            Box::pin(self.provide_ids(open, request)).await?;
        }
        self.renew_if_large(open, request).await?;
        let committed = self.schema.catalog();
        open.follow_layout(self.placement.partitions())?;
        let plan = self.current(&request.plan, &open.catalog(&committed))?;
        open.check_snapshot(&plan)?;
        check_ids(&committed, &open.access)?;
        let isolation = plan.prepared.takes_snapshot().then_some(request.isolation);
        let isolation = isolation.unwrap_or(Isolation::ReadCommitted);
        if isolation != Isolation::ReadCommitted {
            open.snapshot_version.get_or_insert(committed.version);
        }
        if plan.is_dynamic() && !is_dynamic {
            Box::pin(self.provide_ids(open, request)).await?;
        }
        let report = plan.is_dynamic().then(|| new_report(&open.access));
        let scope = self.scope_of(&plan, request, &open.env)?;
        let job = Job {
            scope: Arc::clone(&scope),
            read_only: request.read_only,
            bounds: request.bounds.clone(),
            body: Statement {
                plan: Arc::clone(&plan),
                params: Arc::clone(&request.params),
                encoded: request.encoded.clone(),
                system: request.system.clone(),
                env: open.env.clone(),
                partition: partition_in(&scope),
                progress: Progress {
                    state: open.state.clone(),
                    answers: request.calls.borrow().answers(),
                },
                committed: Arc::clone(&committed),
                dynamic: report.clone().map(|report| (open.access.clone(), report)),
                group: self.only_group(&plan, &scope),
                stream: request.stream_of(&plan),
                stream_homes: self.stream_homes(request, &plan, &scope),
                fetch: request.fetch.clone(),
            },
        };
        let result = open.txn.run(job, isolation).await;
        let mut is_stale = false;
        if let Some(report) = report {
            let (access, read) = take_report(&report);
            open.access = access;
            if !result.as_ref().is_err_and(is_final) {
                let error = result.as_ref().err();
                is_stale = Box::pin(self.after_dynamic(open, request, &read, error)).await?;
            }
        }
        if !result.as_ref().is_err_and(is_final) {
            let met = self.version_met(open, &scope)?;
            self.schema.catch_up(met, deadline).await?;
            let outcome = result.as_ref().map(|output| &output.0);
            is_stale |= request.is_outdated(&plan, outcome, (&committed, &self.schema.catalog()));
        }
        if is_stale {
            return Ok(None);
        }
        let (outcome, progress) = *result?;
        open.state = progress.state;
        if isolation != Isolation::ReadCommitted && !open.locked_after_snapshot.is_empty() {
            Box::pin(open.check_locked_tables(&plan, request)).await?;
        }
        request.calls.borrow_mut().finish(progress.answers);
        Ok(Some(outcome))
    }

    /// See [`kernel_sql::exec::Stream::homes`].
    fn stream_homes(&self, request: &Request, plan: &CachedPlan, scope: &[u32]) -> Vec<Slot> {
        if request.stream.is_none() || scope.len() == 1 {
            return Vec::new();
        }
        let is_read = |home: &Slot| scope.contains(&self.placement.group_of(*home));
        Vec::from_iter(BTreeSet::from_iter(plan.homes().filter(is_read)))
    }

    /// The one group of `scope`, if the plan is short and reads or writes only tables there.
    fn only_group(&self, plan: &CachedPlan, scope: &[u32]) -> Option<u32> {
        let suits = plan.prepared.touches_tables()
            && !plan.prepared.is_dynamic()
            && !plan.reads_system()
            && !self.is_long(plan);
        scope.first().copied().filter(|_| suits && scope.len() == 1)
    }

    async fn renew_if_large(&self, open: &mut OpenTxn, request: &Request) -> Result<()> {
        if request.plan.prepared.is_large
            && let Some(context) = open.env.context.clone()
        {
            let catalog = open.catalog(&self.schema.catalog());
            self.renew_large(&request.plan, &catalog, &context).await?;
        }
        Ok(())
    }

    fn scope_of(&self, plan: &CachedPlan, request: &Request, env: &TxnEnv) -> Result<Arc<[u32]>> {
        match request.encoded {
            Some(_) => Ok(self.placement.partition_groups().collect()),
            None => self.scope([(&*plan.prepared, &*request.params)], env),
        }
    }

    /// A schema version that is at least that of all rows that the last statement has read.
    fn version_met(&self, open: &OpenTxn, scope: &[u32]) -> Result<u64> {
        let reported = open.txn.schema_version();
        if open.txn.has_current_version() {
            return Ok(reported);
        }
        Ok(reported.max(self.schema.version_read(scope)?))
    }

    async fn provide_ids(&self, open: &mut OpenTxn, request: &Request) -> Result<()> {
        let access = &mut open.access;
        (access.read_only, access.no_wait) = (request.read_only, false);
        access.wanted.clear();
        let count = match access.lacks_ids {
            true => access.own_ids.last().map_or(0, |ids| ids.len() as u32),
            false if access.ids.is_empty() => 0,
            false => return Ok(()),
        };
        let count = count.saturating_mul(8).clamp(STATEMENT_IDS, 1 << 20);
        access.reserve(
            self.schema
                .take_ids(count, request.bounds.end().into())
                .await?,
        );
        open.txn.owned_mut().created.clone_from(&access.own_ids);
        Ok(())
    }

    /// Takes the run's locks and refreshes the catalogue. Returns true if the run must be repeated.
    async fn after_dynamic(
        &self,
        open: &mut OpenTxn,
        request: &Request,
        read: &Dependencies,
        error: Option<&Error>,
    ) -> Result<bool> {
        let restarts = error.is_some_and(|error| error.is_restart(Restart::SchemaLock));
        let locks = (restarts || error.is_none()) && !open.access.wanted.is_empty();
        let mut exclusive = Vec::new();
        if locks {
            exclusive = open
                .take_wanted(&self.schema.catalog(), &request.bounds)
                .await?;
        }
        self.schema.refresh(request.bounds.end().into()).await?;
        let catalog = self.schema.catalog();
        for id in exclusive {
            let table = catalog.table_by_id(id);
            let first_new = table.map_or(u16::MAX, |table| table.next_index_id);
            open.txn.owned_mut().locked.entry(id).or_insert(first_new);
            if open.snapshot_version.is_some() {
                open.locked_after_snapshot.push(id);
            }
        }
        open.looked_up = read.keys().filter_map(Key::oid).collect();
        // A listing is outdated by any change. It counts only once, when it must reflect new locks.
        Ok(restarts || (read.changed_in(&catalog)).any(|key| locks || key != Key::ALL))
    }

    /// Runs the deferred constraint checks. They read the newest rows at every isolation level.
    pub(super) async fn check_deferred(&self, open: &mut OpenTxn, bounds: &Bounds) -> Result<()> {
        let request = Request {
            plan: self.plan(
                self.schema.catalog().scope(),
                "SET CONSTRAINTS ALL IMMEDIATE",
                &[],
            )?,
            params: [].into(),
            encoded: None,
            system: Arc::clone(&self.views.plain),
            isolation: Isolation::ReadCommitted,
            read_only: false,
            bounds: bounds.clone(),
            calls: Rc::default(),
            stream: None,
            fetch: None,
        };
        self.run_in(open, &request).await.map(drop)
    }

    /// Commits, and makes a schema change known to all nodes. After an error nothing has happened,
    /// unless its class is Unknown.
    pub(super) fn commit_open<'a>(
        &'a self,
        mut open: OpenTxn,
        record: Option<Recorded>,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Ended>> {
        Box::pin(async move {
            if open.state.deferred.has_checks() {
                Box::pin(self.check_deferred(&mut open, bounds)).await?;
            }
            open.txn.lock_writes(bounds).await?;
            if let Some(pending) = open.state.outbox.take() {
                open.txn.append_notifications(pending, bounds).await?;
            }
            match open.state.schema.clone() {
                Some(schema) => Box::pin(self.commit_schema(open, schema, record, bounds)).await,
                None => open.txn.commit_or_relock(&[], record, bounds).await,
            }
        })
    }

    /// A time after all commits so far, even on a node whose clock is ahead. None if no right needs
    /// one, or if an upgrade keeps it from being stored.
    async fn start_of_rights(&self, schema: &Uncommitted, bounds: &Bounds) -> Result<Option<i64>> {
        if !schema.begins_rights() || !self.schema.dates_rights() {
            return Ok(None);
        }
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        let fresh = self
            .txns
            .fresh(&groups, LargeCommits::Pass, None, bounds.end());
        let newest = fresh.await?.ts.cast_signed();
        Ok(Some(newest.max(kernel_host::clock::wall_us())))
    }

    /// The rest of `commit_open` for a transaction that has changed the schema.
    async fn commit_schema(
        &self,
        mut open: OpenTxn,
        mut schema: Uncommitted,
        record: Option<Recorded>,
        bounds: &Bounds,
    ) -> Result<Ended> {
        // Other holders of the version rows are committing, or are read leases, which expire.
        let patient = Bounds {
            lock_wait: None,
            ..bounds.clone()
        };
        if let Some(own) = &self.schema.of_branch {
            branch_ddl::hold(own.branch, &open.txn, &patient).await?;
        }
        let rights_at_us = self.start_of_rights(&schema, bounds).await?;
        let version_row = open.txn.lock_system_version(&patient).await?;
        // A repartitioning may have committed since the last statement, unknown to this gateway.
        let version = version_of(version_row.as_deref());
        self.schema.catch_up(version, bounds.end().into()).await?;
        open.follow_layout(self.placement.partitions())?;
        let groups = self.concerned_groups(&schema, &open.env);
        open.txn.lock_version_in(&groups, &patient).await?;
        schema.start_rights(rights_at_us.map(|at_us| Start {
            version: version + 1,
            at_us,
            transaction: open.state.transaction_id(),
        }));
        let due_us = self.schema.garbage_due_us();
        let (committed, version_row) = (self.schema.catalog(), version_row.as_deref());
        let mut rows = match &self.schema.of_branch {
            None => commit_rows(&schema, &committed, version_row, due_us)?,
            Some(own) => {
                let base = (own.branch, &*own.shared.base.then);
                let mut rows = commit_in_branch(base, &schema, &committed, version_row)?;
                branch_ddl::write_objects(&mut open.txn, std::mem::take(&mut rows.writes));
                rows
            }
        };
        let writes = std::mem::take(&mut rows.writes);
        open.txn.write_schema_in(&groups, &rows.version_row, writes);
        let is_partial = groups.len() < open.env.partitions as usize;
        let ended = open.txn.commit_locked(record, bounds).await?;
        match ended {
            Ended::Committed(_) if is_partial => self.schema.publish_partial(rows).await?,
            Ended::Committed(_) => self.schema.publish(rows).await,
            Ended::Repeated(_) => {}
        }
        Ok(ended)
    }

    /// The partitions that get the change's version row. The system group's must be locked.
    fn concerned_groups(&self, change: &Uncommitted, env: &TxnEnv) -> Vec<u32> {
        // A standing call runs at a leader, so it learns of a change only from a version row.
        let is_private = |context: &&Context| {
            let connection = self.connections.get(context.pid);
            connection.is_some_and(|connection| !connection.has_stood.get())
        };
        let context = env.context.as_deref().filter(is_private);
        let private_schema = context.map(|context| context.temp_schema.as_str());
        let slots = concerned_slots(change, &self.schema.catalog(), private_schema);
        let Some(slots) = slots.filter(|_| self.schema.may_leave_out_partitions()) else {
            return self.placement.partition_groups().collect();
        };
        let groups = slots.into_iter().map(|slot| self.placement.group_of(slot));
        BTreeSet::from_iter(groups).into_iter().collect()
    }
}

fn changed_since_snapshot(table: &str) -> Error {
    let message = format!("could not serialize access: table \"{table}\" was changed");
    Error::retry(sqlstate::SERIALIZATION_FAILURE, message).hint("run the transaction again")
}

/// True if `oid` was a table whose rows or indexes have been dropped since.
fn has_lost_storage(oid: u32, then: &Catalog, now: &Catalog) -> bool {
    match (then.table_by_oid(oid), now.table_by_oid(oid)) {
        (Some(old), Some(new)) => {
            let mut indexes = old.indexes.iter();
            old.id != new.id || indexes.any(|old| new.indexes.iter().all(|new| new.id != old.id))
        }
        (old, _) => old.is_some(),
    }
}

/// Fails if the transaction has taken ids on a node that did not know of a restore yet.
fn check_ids(catalog: &Catalog, access: &SchemaAccess) -> Result<()> {
    let mut taken = access.own_ids.iter().filter(|ids| !ids.is_empty());
    match taken.any(|ids| ids.start < catalog.id_floor()) {
        true => {
            let message = "could not serialize access: a backup was restored meanwhile";
            Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message)
                .hint("run the transaction again"))
        }
        false => Ok(()),
    }
}

fn new_report(access: &SchemaAccess) -> Report {
    Arc::new(Mutex::new((access.clone(), Dependencies::default())))
}

fn take_report(report: &Report) -> (SchemaAccess, Dependencies) {
    std::mem::take(&mut *report.lock().unwrap_or_else(PoisonError::into_inner))
}

/// True for a cancellation, a conflict or a lock timeout. Another run of the statement does not help.
fn is_final(error: &Error) -> bool {
    matches!(
        error.sqlstate(),
        sqlstate::QUERY_CANCELED
            | sqlstate::SERIALIZATION_FAILURE
            | sqlstate::DEADLOCK_DETECTED
            | sqlstate::LOCK_NOT_AVAILABLE
    )
}

struct LockMark {
    subtransaction: u32,
    /// The length of `LockMarks::schema_locks`.
    schema_locks: usize,
    /// As `Owned::locked`.
    tables: BTreeMap<u32, u16>,
}

#[derive(Default)]
struct LockMarks {
    /// By the savepoint's number. A new savepoint replaces the mark of a released one.
    marks: BTreeMap<usize, LockMark>,
    /// The schema locks in the order of their grants, each with the mode that was held before.
    pub schema_locks: Vec<(Lock, Option<Mode>)>,
}

impl OpenTxn {
    /// A rollback to a client's savepoint releases locks. A statement that the gateway undoes and
    /// repeats keeps its locks instead, so that it does not starve.
    pub fn client_savepoint(&mut self) -> usize {
        let number = self.savepoint();
        let mark = LockMark {
            subtransaction: self.txn.begin_subtransaction(),
            schema_locks: self.lock_marks.schema_locks.len(),
            tables: self.txn.owned().locked.clone(),
        };
        self.lock_marks.marks.insert(number, mark);
        number
    }

    /// Returns to a client's savepoint. The task releases the later locks at the leaders.
    pub fn release_locks(&mut self, number: usize) -> Option<Task<()>> {
        self.rollback_to(number);
        let mark = self.lock_marks.marks.get(&number)?;
        let release = self.txn.release_locks(mark.subtransaction)?;
        self.txn.owned_mut().locked.clone_from(&mark.tables);
        for (lock, before) in self
            .lock_marks
            .schema_locks
            .drain(mark.schema_locks..)
            .rev()
        {
            match before {
                Some(mode) => self.access.held.insert(lock, mode),
                None => self.access.held.remove(&lock),
            };
        }
        Some(release)
    }
}
