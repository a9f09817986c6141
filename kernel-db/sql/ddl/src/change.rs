//! One DDL statement under way, and what it can ask of its transaction.

use std::sync::Arc;

use sqlparser::ast::Statement;

use super::DdlStatement;
use super::access::{audit_access, date_rights};
use super::backfill_end::index_ready;
use super::namespace::{follow_changes, report_temporary_schema};
use super::tables::{
    Target, build_index, check_no_personal_source, check_personal_tables, note_former_columns,
    note_schema_changes, time_captures,
};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::{Store, TxnEnv};
use kernel_sql_engine::catalog::{
    Actor, Catalog, Cause, Dependencies, Dropped, IndexState, Key, NameScope, Object, Sequence,
    Table,
};
use kernel_sql_engine::exec::{self, Done, ExecCtx, NoStore, Notice, SystemTables, TxnState};
use kernel_sql_engine::extensions::DdlPlan;
use kernel_sql_engine::prepare::{self, ParamScope, Prepared};
use kernel_sql_engine::schema::{KeyIndexBuild, Lock, Mode, PENDING, SchemaAccess, Uncommitted};
use kernel_sql_types::Value;

/// A transaction may commit this long after its TRUNCATE ran without shortening the history.
const COMMIT_DELAY_US: i64 = 60_000_000;

/// One run of a DDL statement: its catalogue, locks, store and notices. The statements themselves
/// are functions that take a change.
pub struct Change<'a> {
    /// The transaction's catalogue, with the statement's changes so far.
    pub catalog: Catalog,
    pub env: &'a mut TxnEnv,
    pub state: &'a mut TxnState,
    /// Until when the rows that TRUNCATE removes stay readable, in microseconds since the epoch.
    pub(super) kept_until_us: Option<i64>,
    store: &'a mut dyn Store,
    system: Option<&'a dyn SystemTables>,
    access: &'a mut SchemaAccess,
    params: (&'a ParamScope, &'a [Value]),
    pub(super) notices: Vec<Notice>,
    /// The text that the statement's positions refer to.
    pub(super) text: &'a str,
    /// Functions being called around the statement.
    depth: u32,
    /// The statement changes nothing that concerns the writers of a table.
    pub(super) spares_writers: bool,
    /// The statement needs the checks and locks of a schema change, but changes only rows. It then
    /// commits no new schema version, for which queries would wait.
    pub(super) keeps_definitions: bool,
}

/// Runs the statement and returns its command tag. Notices are left in `ctx`.
pub(super) fn run(
    statement: &dyn DdlStatement,
    plan: &DdlPlan,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
) -> Result<String> {
    if let Err(error) = ctx.require_present("change the schema") {
        return statement.tag_in_the_past().map(str::to_owned).ok_or(error);
    }
    ctx.step()?;
    let before = Arc::clone(ctx.catalog());
    let depth = ctx.depth();
    let Some(access) = ctx.schema_access.as_deref_mut() else {
        return Err(Error::unsupported("DDL in this position"));
    };
    access.awaits_move = None;
    let mut catalog = Catalog::clone(&before);
    let mut scope = with_temporary_schema(&plan.scope, ctx.env);
    if !plan.has_query {
        // Definitions and rewritten rows must not depend on the session's purpose.
        Arc::make_mut(&mut scope).purpose = None;
    }
    catalog.set_scope(scope);
    catalog.next_id = access.ids.start;
    catalog.dropped.clear();
    let mut change = Change {
        catalog,
        kept_until_us: kept_until_us(ctx.env.wall_us, access.history_s),
        env: &mut *ctx.env,
        state: &mut ctx.state,
        store: &mut *ctx.store,
        system: ctx.system,
        access,
        params: (&plan.params, params),
        notices: Vec::new(),
        text: &plan.text,
        depth,
        spares_writers: false,
        keeps_definitions: false,
    };
    let (tag, read) = Dependencies::record(&before, || {
        let tag = statement.apply(&mut change)?;
        if statement.has_consequences() {
            // The texts that only follow a rename keep their meaning, so they come later.
            date_rights(&mut change, &before, Cause::Statement);
            follow_changes(&mut change, &before)?;
            crate::types::follow_types(&mut change, &before)?;
            note_former_columns(&mut change, &before);
        } else {
            date_rights(&mut change, &before, Cause::Replacement);
        }
        check_personal_tables(&change.catalog, tag == super::restore::TAG)?;
        check_no_personal_source(&change.catalog)?;
        time_captures(&mut change, &before, &tag)?;
        note_schema_changes(&mut change, &before)?;
        audit_access(&mut change, &before, &plan.text)?;
        report_temporary_schema(&mut change);
        Ok(tag)
    });
    let tag = tag.map_err(|error| kernel_sql_syntax::parser::at_unknown_type(&plan.text, error));
    let tag = change.use_ids().and(tag);
    let tag = tag.and_then(|tag| change.finish(&before, &read, &tag).map(|()| tag));
    for notice in std::mem::take(&mut change.notices) {
        ctx.notify(notice)?;
    }
    tag
}

/// DDL may create the connection's temporary schema, so it needs the name before the schema exists.
fn with_temporary_schema(scope: &NameScope, env: &TxnEnv) -> Arc<NameScope> {
    let name = env.context.as_ref().map(|context| &context.temp_schema);
    Arc::new(NameScope {
        temp: name.filter(|name| !name.is_empty()).cloned(),
        ..scope.clone()
    })
}

pub(crate) fn kept_until_us(wall_us: i64, history_s: u64) -> Option<i64> {
    let window_us = i64::try_from(history_s.saturating_mul(1_000_000)).unwrap_or(i64::MAX);
    let until_us = wall_us.saturating_add(window_us);
    (history_s > 0).then_some(until_us.saturating_add(COMMIT_DELAY_US))
}

impl Change<'_> {
    /// Edits a copy of `catalog` outside of any transaction, for a result that is never stored.
    pub fn detached(
        catalog: &Catalog,
        edit: impl FnOnce(&mut Change<'_>) -> Result<()>,
    ) -> Result<Catalog> {
        Change::apart(catalog, &mut NoStore, &mut exec::detached_env(), edit)
    }

    /// As `detached`, over the rows of `store`.
    pub(super) fn apart(
        catalog: &Catalog,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        edit: impl FnOnce(&mut Change<'_>) -> Result<()>,
    ) -> Result<Catalog> {
        // No stored object has an id this high.
        let mut catalog = catalog.clone();
        catalog.next_id = u32::MAX - 1024;
        let mut change = Change {
            access: &mut SchemaAccess::single_user(catalog.next_id),
            catalog,
            env,
            state: &mut TxnState::default(),
            kept_until_us: None,
            store,
            system: None,
            params: (&ParamScope::default(), &[]),
            notices: Vec::new(),
            text: "",
            depth: 0,
            spares_writers: false,
            keeps_definitions: false,
        };
        edit(&mut change)?;
        Ok(change.catalog)
    }

    /// True if the statement is the whole transaction.
    pub fn is_alone(&self) -> bool {
        self.access.is_alone && self.depth == 0
    }

    pub(super) fn key_index_build(&self) -> KeyIndexBuild {
        self.access.key_index_build
    }

    pub(super) fn may_await_move(&self) -> bool {
        self.is_alone() && self.access.may_await_move
    }

    /// Asks the gateway to run the statement again when the move that is under way has ended.
    pub(super) fn await_move(&mut self, table: &Table) {
        self.access.awaits_move = Some(table.id);
    }

    /// 25001 unless the statement, named `what`, is the whole transaction.
    pub fn require_alone(&self, what: &str) -> Result<()> {
        let place = match self.depth {
            _ if self.is_alone() => return Ok(()),
            0 => "run inside a transaction block",
            _ => "be executed from a function",
        };
        Err(Error::new(
            sqlstate::ACTIVE_SQL_TRANSACTION,
            format!("{what} cannot {place}"),
        ))
    }

    /// Excludes all other writers of the table until the transaction ends. From here on the store
    /// shows the table's newest rows.
    pub fn lock_table(&mut self, table: &Table) -> Result<()> {
        let object = Lock::Catalog(Key::object(table.meta.oid));
        let locks = [object, Lock::Table(table.id)].map(|lock| (lock, Mode::Exclusive));
        self.lock(&locks, false)
    }

    /// Ends the run unless the transaction holds all of `locks`.
    pub(super) fn lock(&mut self, locks: &[(Lock, Mode)], no_wait: bool) -> Result<()> {
        let mut are_held = true;
        for &(lock, mode) in locks {
            are_held &= self.access.want(lock, mode);
        }
        if are_held {
            return Ok(());
        }
        self.access.no_wait = no_wait;
        Err(SchemaAccess::restart())
    }

    /// Runs `work` over the transaction's store and the catalogue as it is changed so far.
    pub fn with_executor<T>(
        &mut self,
        work: impl FnOnce(&mut ExecCtx<'_>) -> Result<T>,
    ) -> Result<T> {
        self.with_executor_in(&self.shared(), work)
    }

    /// As `with_executor`, with the role that `catalog` is scoped to.
    pub(super) fn with_executor_in<T>(
        &mut self,
        catalog: &Arc<Catalog>,
        work: impl FnOnce(&mut ExecCtx<'_>) -> Result<T>,
    ) -> Result<T> {
        self.use_ids()?;
        let mut ctx = ExecCtx::new(&mut *self.store, self.env, catalog, self.system);
        ctx.set_depth(self.depth);
        ctx.state = std::mem::take(self.state);
        let schema = ctx.state.schema.take();
        let result = work(&mut ctx);
        let result = kernel_sql_engine::exec::capture::finish(result, &mut ctx);
        ctx.state.schema = schema;
        *self.state = ctx.state;
        self.notices.append(&mut ctx.notices);
        result
    }

    /// Plans a part of the statement against the catalogue as it is changed so far. It may use the
    /// statement's parameters.
    pub fn prepare_statement(&self, statement: &Statement) -> Result<Prepared> {
        prepare::prepare_ast(&self.shared(), statement, self.params.0)
    }

    /// The values of the statement's parameters.
    pub(super) fn params(&self) -> Vec<kernel_sql_types::Value> {
        self.params.1.to_vec()
    }

    /// Plans and runs a statement that the kernel has written.
    pub(super) fn execute_as(&mut self, actor: Actor, sql: &str) -> Result<Done> {
        let catalog = self.shared().acting_as(actor);
        let prepared = prepare::prepare(&catalog, sql, &[])?;
        self.with_executor_in(&catalog, |ctx| prepared.run_quiet(ctx, &[]))
    }

    /// Runs a statement that must reach all rows of `table`. Its triggers run as the table's owner.
    pub(super) fn execute_on(&mut self, table: &Table, sql: &str) -> Result<Done> {
        let mut actor = self.shared().as_owner_of(table).scope().actor.clone();
        actor.exempt = Some(table.meta.oid);
        self.execute_as(actor, sql)
    }

    /// True if all nodes read the format.
    pub(super) fn may_write(&self, format: Format) -> bool {
        format.is_writable(self.access.protocol)
    }

    /// See [`SchemaAccess::led_here`].
    pub(super) fn is_led_here(&self, partition: u32) -> bool {
        self.access.led_here.contains(&partition)
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.access.read_only
    }

    /// The catalogue as it is changed so far, for binding expressions and bodies.
    pub fn shared(&self) -> Arc<Catalog> {
        Arc::new(self.catalog.clone())
    }

    /// The current definition of a table.
    pub(super) fn definition(&self, oid: u32) -> Result<Arc<Table>> {
        let found = self.catalog.table_by_oid(oid).cloned();
        found.ok_or_else(|| Error::internal("a table vanished while it was changed"))
    }

    /// Changes the definition of a table.
    pub(super) fn revise<T>(&mut self, oid: u32, edit: impl FnOnce(&mut Table) -> T) -> Result<T> {
        let mut table = Table::clone(&*self.definition(oid)?);
        let result = edit(&mut table);
        self.catalog.put(table);
        Ok(result)
    }

    /// Stands for the schema version that the transaction will commit.
    pub fn next_version(&self) -> u64 {
        PENDING
    }

    /// Adds a notice to the statement's response.
    pub fn tell(&mut self, message: impl Into<String>) {
        let notice = Notice::new("NOTICE", sqlstate::SUCCESSFUL_COMPLETION, message);
        self.notices.push(notice);
    }

    pub fn warn(&mut self, sqlstate: &str, message: String) {
        self.notices.push(Notice::warning(sqlstate, message));
    }

    /// Reports the error that IF EXISTS suppresses as a notice.
    pub fn skip_missing(&mut self, error: &Error) {
        self.tell(format!("{}, skipping", error.message()));
    }

    /// Reports the error that IF NOT EXISTS suppresses as a notice with the same SQLSTATE.
    pub fn skip_existing(&mut self, error: &Error) {
        let message = format!("{}, skipping", error.message());
        let notice = Notice::new("NOTICE", error.sqlstate(), message);
        self.notices.push(notice);
    }

    /// Removes all rows and index entries under a storage id, after the commit.
    pub fn drop_rows(&mut self, table: u32) {
        self.drop_storage(table, None);
    }

    /// Removes the entries of one index, or everything under a storage id, after the commit.
    pub fn drop_storage(&mut self, table: u32, index: Option<u16>) {
        let version = self.next_version();
        self.catalog.dropped.push(Dropped {
            table,
            index,
            version,
        });
    }

    /// Takes the ids that the catalogue has handed out from the transaction's reserve.
    fn use_ids(&mut self) -> Result<()> {
        if self.catalog.next_id > self.access.ids.end {
            self.access.lacks_ids = true;
            return Err(SchemaAccess::restart());
        }
        self.access.ids.start = self.catalog.next_id;
        Ok(())
    }

    /// Makes the statement's changes part of the transaction.
    fn finish(&mut self, before: &Arc<Catalog>, read: &Dependencies, tag: &str) -> Result<()> {
        let changed = self.catalog.take_changed();
        if changed.is_empty() {
            return Ok(());
        }
        if self.access.read_only {
            let message = format!("cannot execute {tag} in a read-only transaction");
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        if tag != super::restore::TAG
            && let Some(restore) = before.unfinished_restore()
        {
            return Err(restore.unfinished_error());
        }
        for oid in read.keys().filter_map(Key::oid) {
            self.access.want(Lock::Catalog(Key::object(oid)), Mode::Use);
        }
        for &oid in &changed {
            let object = before.object(oid).or(self.catalog.object(oid));
            if matches!(object, Some(Object::Role(_) | Object::Database(_))) {
                self.env.require_unconfined("change roles or databases")?;
            }
            if let Some(rules) = &before.branch {
                crate::branch::check_change(rules, before.object(oid), self.catalog.object(oid))?;
            }
            if let Some(object) = self.catalog.object(oid) {
                crate::formats::check(self, object)?;
            }
            self.lock_changed(before, oid)?;
        }
        if self.keeps_definitions && before.branch.is_none() {
            return Ok(());
        }
        let is_online = self.is_alone() && tag == "CREATE INDEX" && before.branch.is_none();
        for &oid in changed.iter().filter(|_| !is_online) {
            self.fill_indexes(before, oid)?;
        }
        let mut catalog = self.catalog.clone();
        catalog.take_changed();
        catalog.set_scope(Arc::clone(before.scope()));
        let new = || Uncommitted::over(Arc::clone(before));
        let schema = self.state.schema.get_or_insert_with(new);
        for oid in changed {
            schema.changed.insert_mut(oid);
        }
        for dropped in catalog.dropped.drain(..) {
            schema.dropped.push_front_mut(dropped);
        }
        schema.catalog = Arc::new(catalog);
        Ok(())
    }

    /// Locks a changed object, the names that it takes or frees, and the objects that it needs.
    fn lock_changed(&mut self, before: &Catalog, oid: u32) -> Result<()> {
        let old = before.object(oid);
        let new = self.catalog.object(oid).cloned();
        let names = |object: Option<&Object>| object.map(Object::name_keys).unwrap_or_default();
        let (old_names, new_names) = (names(old), names(new.as_ref()));
        let moved = old_names.symmetric_difference(&new_names).copied();
        for key in moved {
            self.access.want(Lock::Catalog(key), Mode::Exclusive);
        }
        // The record of a table's move does not wait for the schema changes in its database.
        let table_move = |object: Option<&Object>| object?.as_database()?.layout?.table_move;
        let mode = if table_move(old) == table_move(new.as_ref()) {
            Mode::Exclusive
        } else {
            Mode::Amend
        };
        self.access.want(Lock::Catalog(Key::object(oid)), mode);
        if let Some(meta) = new.as_ref().map(Object::meta) {
            for &used in meta.depends.iter().chain([&meta.parent]) {
                self.access
                    .want(Lock::Catalog(Key::object(used)), Mode::Use);
            }
        }
        // Only this connection writes to its temporary objects, so their removal waits for nobody.
        let temporary = self.catalog.scope().temp.as_deref();
        if new.is_none() && old.is_some_and(|old| temporary == Some(before.schema_name(old.meta())))
        {
            return Ok(());
        }
        if let Some(old) = old.and_then(Object::as_sequence) {
            // `nextval` waits, because a value of the old series could repeat in the new one.
            let series = |own: &Sequence| (own.id, own.increment, own.min, own.max, own.cycle);
            let new = new.as_ref().and_then(Object::as_sequence);
            if new.is_none_or(|new| series(new) != series(old)) {
                self.access
                    .want(Lock::Sequence(old.id, old.slot()), Mode::Exclusive);
            }
        }
        match old
            .and_then(Object::as_table)
            .filter(|_| !self.spares_writers)
        {
            // The function may go on to use the table's rows.
            Some(table) if self.depth > 0 && new.is_some() => self.lock_table(table)?,
            Some(table) => drop(self.access.want(Lock::Table(table.id), Mode::Exclusive)),
            None => {}
        }
        Ok(())
    }

    /// Fills the indexes that the statement has added to a table, and makes them readable.
    fn fill_indexes(&mut self, before: &Catalog, oid: u32) -> Result<()> {
        let Some(table) = self.catalog.table_by_oid(oid).cloned() else {
            return Ok(());
        };
        let old = before.table_by_oid(oid).filter(|old| old.id == table.id);
        let is_new = |id| old.is_none_or(|old| old.indexes.iter().all(|index| index.id != id));
        let indexes = table.indexes.iter();
        for index in indexes.filter(|i| i.state == IndexState::WriteOnly && is_new(i.id)) {
            build_index(self, Target::existing(oid), index)?;
            index_ready(self, table.id, index.id);
        }
        Ok(())
    }
}
