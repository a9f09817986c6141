//! Runs the calls of a period in two sandboxes: with today's schema, and with a script applied.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::history::{Content, Found, History};
use super::sandbox::{Base, Sandbox};
use super::single::{name_of, scoped_for};
use crate::provenance::snapshot;
use kernel_base::error::{Class, Error, Result};
use kernel_base::journal::damaged;
use kernel_base::transaction::{Store, TxnEnv, Wait};
use kernel_sql_engine::catalog::{Catalog, FunctionDef, Object, Table};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::entries::Entry;
use kernel_sql_engine::exec::replay::call::{self, Call, encode_result, shown_result};
use kernel_sql_engine::exec::{ExecCtx, before_commit, eval, keys, row_bytes, writer::RowWriter};
use kernel_sql_engine::plan::{Plan, RowRules};
use kernel_sql_engine::prepare::{self, Kind, ParamScope, Prepared, SessionCommand};
use kernel_sql_engine::provenance::{Decoder, Event, EventKind, Origin, Shape};
use kernel_sql_engine::schema::SchemaAccess;
use kernel_sql_types::errors::no_function;
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{Value, codec};

/// No stored object has an id this high.
const FIRST_PRIVATE_ID: u32 = 0x4000_0000;

/// A sandbox with its schema.
struct World<'a> {
    store: Sandbox<'a>,
    catalog: Arc<Catalog>,
    /// By the table's oid: a DELETE, whose plan has the table's index expressions.
    deletes: HashMap<u32, Rc<Prepared>>,
}

/// Returns the rows of `dbos_replay_period`.
pub(super) fn replay(
    period: &Range<i64>,
    script: &str,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Vec<Value>>> {
    let (base, catalog) = base(period.start, ctx)?;
    let own = catalog.current_database().map(|own| own.name.clone());
    let keep = |origin: &Origin<'_>, rest: &Bytes| {
        let is_read = Event::take(&mut rest.clone()).is_some_and(|e| e.kind == EventKind::Read);
        rest.is_empty() || own.as_deref() == Some(origin.database) && !is_read
    };
    let history = History::read(&mut **base.present.borrow_mut(), period, &keep, ctx)?;
    let mut calls = history.records.iter().filter_map(Found::call);
    if history.is_trimmed || calls.any(|call| call.has(call::ERASED)) {
        let message = "the events at the start of the period have expired or were erased";
        return Err(Error::new(sqlstate::SNAPSHOT_TOO_OLD, message).hint("start the period later"));
    }
    let mut worlds = [(); 2].map(|()| World {
        store: Sandbox::new(&base),
        catalog: Arc::clone(&catalog),
        deletes: HashMap::new(),
    });
    worlds[1].run_script(script, ctx.env)?;
    let mut rows = run(&history, &mut worlds, ctx)?;
    rows.extend(different_rows(&mut worlds)?);
    Ok(rows)
}

/// The snapshot just before `start`, and today's catalogue as it can read that snapshot.
fn base(start: i64, ctx: &ExecCtx<'_>) -> Result<(Base, Arc<Catalog>)> {
    let present = snapshot(ctx)?;
    let (past, version) =
        cluster(ctx)?.snapshot_at(u64::try_from(start).unwrap_or(0).saturating_sub(1))?;
    let (mut catalog, mut missing) = (ctx.acting_catalog(), BTreeSet::new());
    if version < catalog.version {
        let then = catalog.as_of(version);
        (catalog, missing) = (Arc::new(then.catalog), then.without);
    }
    let base = Base {
        past: RefCell::new(past),
        present: RefCell::new(present),
        missing,
        bytes_max: ctx.env.budget.result_bytes_max(),
    };
    Ok((base, catalog))
}

/// An interrupted call may have had no end of its own.
fn can_run(call: &Call) -> bool {
    let is_unfinished = call.has(call::INTERRUPTED) && call.has_failed();
    !is_unfinished && !call.has(call::LARGE_ARGUMENTS | call::WITHOUT_VALUES)
}

fn run(
    history: &History,
    worlds: &mut [World<'_>; 2],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Vec<Value>>> {
    let calls = history
        .records
        .iter()
        .filter(|f| f.call().is_some_and(can_run));
    let replayed: HashSet<_> = calls.map(|f| (f.transaction, &f.procedure)).collect();
    let (mut rows, mut bytes) = (Vec::new(), 0);
    let mut notes = BTreeMap::<String, u64>::new();
    for found in &history.records {
        ctx.step()?;
        match &found.content {
            Content::Call(call) if can_run(call) => {
                let row = compare((found, call), worlds, ctx)?;
                bytes += row_bytes(&row);
                ctx.env.budget.check_result(bytes)?;
                rows.push(row);
            }
            Content::Call(call) => {
                let (name, reason) = (name_of(found), call.obstacle().unwrap_or_default());
                let note = format!("a call of {name} was left out, because {reason}");
                *notes.entry(note).or_default() += 1;
            }
            Content::Gap(lost) => *notes.entry("an event was lost".into()).or_default() += lost,
            Content::Events(_) if replayed.contains(&(found.transaction, &found.procedure)) => {}
            Content::Events(events) => {
                let mut rest = events.clone();
                while !rest.is_empty() {
                    let event = Event::take(&mut rest).ok_or_else(damaged)?;
                    let decoder = history.decoders.get(&event.shape).ok_or_else(damaged)?;
                    if let Some(note) = decoder.note {
                        let name = decoder.name.as_str().unwrap_or_default();
                        let note = format!("a change of {name} ({}) was left out", note.name());
                        *notes.entry(note).or_default() += 1;
                        continue;
                    }
                    let first = worlds[0].apply(&event, decoder, ctx.env)?;
                    if let Some(problem) = worlds[1].apply(&event, decoder, ctx.env)?.or(first) {
                        let table = decoder.name.as_str().unwrap_or_default();
                        let note = format!("a write to {table} {problem}");
                        *notes.entry(note).or_default() += 1;
                    }
                }
            }
        }
    }
    let note = |(text, count): (String, u64)| {
        let text = Value::from(format!("{text} (count: {count})"));
        report(
            "note",
            None,
            [text, Value::Null],
            [const { Value::Null }; 3],
        )
    };
    rows.extend(notes.into_iter().map(note));
    Ok(rows)
}

fn report(kind: &str, found: Option<&Found>, what: [Value; 2], results: [Value; 3]) -> Vec<Value> {
    let mut row = vec![
        Value::text(kind),
        found.map_or(Value::Null, |found| Value::Timestamptz(found.at)),
        found.map_or(Value::Null, |f| Value::Int8(f.transaction.cast_signed())),
    ];
    row.extend(what.into_iter().chain(results));
    row
}

fn compare(
    (found, call): (&Found, &Call),
    [unchanged, changed]: &mut [World<'_>; 2],
    ctx: &ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let def = ctx.catalog().object(call.header.function as u32);
    let def = def.and_then(Object::as_function).map(|def| &**def);
    let before = unchanged.call((found, call), def, ctx.env)?;
    let after = changed.call((found, call), def, ctx.env)?;
    let recorded = &call.parts.result;
    let kind = match (before == recorded, after == recorded) {
        (true, true) => "same",
        (true, false) => "changed",
        (false, _) => "unreproduced",
    };
    let what = [name_of(found).into(), call.shown_arguments()?];
    let results = [
        shown_result(recorded)?,
        shown_result(&before)?,
        shown_result(&after)?,
    ];
    Ok(report(kind, Some(found), what, results))
}

impl World<'_> {
    /// Some errors end the whole replay.
    fn check<T>(&mut self, result: &Result<T>) -> Result<()> {
        match (self.store.failure.take(), result) {
            (Some(error), _) => Err(error),
            (_, Err(error)) if error.sqlstate() == sqlstate::QUERY_CANCELED => Err(error.clone()),
            _ => Ok(()),
        }
    }

    fn run_script(&mut self, script: &str, outer: &TxnEnv) -> Result<()> {
        let (mut env, catalog) = (outer.clone(), Arc::clone(&self.catalog));
        let mut access = SchemaAccess::single_user(FIRST_PRIVATE_ID);
        let mut ctx = ExecCtx::new(&mut self.store, &mut env, &catalog, None);
        ctx.schema_access = Some(&mut access);
        let mut run = |statement, text: &str| {
            let scope = ParamScope::default();
            let prepared = prepare::prepare_syntax(ctx.catalog(), statement, text, &scope)?;
            match prepared.kind {
                Kind::Empty | Kind::Session(SessionCommand::Begin | SessionCommand::Commit) => {
                    Ok(())
                }
                Kind::Session(_) => Err(Error::unsupported("a session command in a replay")),
                _ => prepared.run(&mut ctx, &[]).map(drop),
            }
        };
        let located = |place: String, error: Error| {
            let error = outside(error);
            Error::new(error.sqlstate(), format!("{place}: {}", error.message()))
        };
        let parsed = kernel_sql_syntax::parser::parse_many(script)
            .map_err(|e| located("the script".into(), e))?;
        for (number, (statement, text)) in (1..).zip(&parsed) {
            let place = || format!("statement {number} of the script");
            run(statement, text).map_err(|error| located(place(), error))?;
        }
        self.catalog = Arc::clone(ctx.catalog());
        drop(ctx);
        self.check(&Ok(()))
    }

    /// Runs a call as a transaction of its own, and returns its encoded result. `today` is its
    /// function outside of the sandbox.
    fn call(
        &mut self,
        (found, call): (&Found, &Call),
        today: Option<&FunctionDef>,
        outer: &TxnEnv,
    ) -> Result<Bytes> {
        let (mut env, args) = (
            call.env(outer.partitions, outer.budget.clone())?,
            call.arguments()?,
        );
        // Nothing else writes to the sandbox, so each wait is over at once.
        env.wait = env.wait.map(|_| Wait::after(u64::MAX));
        let catalog = scoped_for(&self.catalog, &env);
        // A function that was dropped and created again has another oid.
        let [schema, name] = &found.procedure;
        let is_same = |def: &Arc<FunctionDef>| match today {
            Some(today) => def.arg_types() == today.arg_types(),
            None => {
                let types = def.arg_types();
                types.len() == args.len()
                    && args
                        .iter()
                        .zip(types)
                        .all(|(arg, of)| arg.is_null() || arg.is_of(of))
            }
        };
        let by_oid = catalog.object(call.header.function as u32);
        let by_name = || {
            catalog
                .functions_in(Some(schema), name)
                .into_iter()
                .find(is_same)
        };
        let def = by_oid
            .and_then(Object::as_function)
            .cloned()
            .or_else(by_name);
        let missing = || no_function(name);
        self.store.begin(&call.parts.drawn)?;
        let mut ctx = ExecCtx::new(&mut self.store, &mut env, &catalog, None);
        let result = def.ok_or_else(missing).and_then(|def| {
            let def = catalog.callable(&def);
            let returned = eval::invoke(&def, def.compiled(&catalog)?, args, &mut ctx)?;
            ctx.state.outbox.take();
            before_commit(&mut ctx).map(|()| returned)
        });
        drop(ctx);
        self.check(&result)?;
        if result.is_err() {
            self.store.rollback_to(0);
        }
        Ok(encode_result(&result.map_err(outside)))
    }

    /// Applies another transaction's write. Its triggers and cascades have events of their own.
    /// Returns what keeps it from being exact.
    fn apply(
        &mut self,
        event: &Event,
        decoder: &Decoder,
        outer: &TxnEnv,
    ) -> Result<Option<&'static str>> {
        let Some(table) = self.catalog.table_by_oid(decoder.oid).cloned() else {
            return Ok(None);
        };
        let Some(image) = event.new.as_ref().or(event.old.as_ref()) else {
            return Ok(Some("was left out, because its event has no row"));
        };
        let delete = self.delete_from(&table)?;
        let Plan::Delete(plan) = &delete.plan else {
            return Err(Error::internal("a DELETE has another plan"));
        };
        let values = decoder.values_for(&table, image)?;
        let is_complete = event.new.is_none() || values.iter().all(Option::is_some);
        let mut env = outer.clone();
        self.store.begin(&Bytes::new())?;
        let mut ctx = ExecCtx::new(&mut self.store, &mut env, &self.catalog, None);
        replace(&plan.rules, values, event.new.is_some(), &mut ctx)?;
        Ok((!is_complete).then_some("was applied without the columns that its event lacks"))
    }

    fn delete_from(&mut self, table: &Table) -> Result<Rc<Prepared>> {
        if let Some(known) = self.deletes.get(&table.meta.oid) {
            return Ok(Rc::clone(known));
        }
        let sql = format!("DELETE FROM {}", qualified(&table.schema, &table.name));
        let prepared = Rc::new(prepare::prepare(&self.catalog, &sql, &[])?);
        self.deletes.insert(table.meta.oid, Rc::clone(&prepared));
        Ok(prepared)
    }

    /// The table and the JSON of the row under a key. None for any other key.
    fn shown(&mut self, key: &[u8]) -> Result<Option<(Value, Value)>> {
        let id = key.first_chunk().copied().map(u32::from_be_bytes);
        let table = id.and_then(|id| self.catalog.table_by_id(id));
        let is_row = |table: &&Arc<Table>| key.starts_with(&keys::start(table.id, 0));
        let Some(table) = table.filter(is_row).filter(|table| !table.is_audit()) else {
            return Ok(None);
        };
        let decoder = Decoder::new(&Shape::of(table, &[]).encoded)?;
        let row = match self.store.get(key, keys::slot_of_key(table, key))? {
            Some(stored) => decoder.row(&*table.arranged(&stored)?)?.1,
            None => Value::Null,
        };
        let text = kernel_sql_types::text::to_text(&row).map_or(Value::Null, Value::from);
        Ok(Some((decoder.name, text)))
    }
}

/// An error that asks to run elsewhere would make the gateway repeat the whole replay.
fn outside(error: Error) -> Error {
    match error.class() {
        Class::Retry => Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            format!("not in a replay: {}", error.message()),
        ),
        _ => error,
    }
}

/// Removes the row with the key of `values`, and writes them if `is_put`. A missing value stays as it is.
fn replace(
    rules: &RowRules,
    values: Vec<Option<Value>>,
    is_put: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let table = &rules.table;
    let known = values
        .iter()
        .map(|value| value.clone().unwrap_or(Value::Null));
    let mut row: Vec<Value> = known.collect();
    let (key, slot) = (keys::row_key(table, &row), keys::slot_of(table, &row));
    if let Some(stored) = ctx.store.get(&key, slot)? {
        let old = codec::row::decode(&*table.arranged(&stored)?, &table.types())?;
        for index in table.all_indexes() {
            for entry in Entry::all(rules, index, &old, ctx)? {
                ctx.store.delete(&entry.key, None)?;
            }
        }
        ctx.store.delete(&key, None)?;
        row = (values.into_iter().zip(old))
            .map(|(new, old)| new.unwrap_or(old))
            .collect();
    }
    if is_put {
        RowWriter::new(rules).copy(&row, ctx)?;
    }
    Ok(())
}

fn different_rows([unchanged, changed]: &mut [World<'_>; 2]) -> Result<Vec<Vec<Value>>> {
    let (first, second) = (&unchanged.store.written, &changed.store.written);
    let keys = first.keys().chain(second.keys());
    let differs = |key: &&Bytes| first.get(*key) != second.get(*key);
    let keys: BTreeSet<Bytes> = keys.filter(differs).cloned().collect();
    let mut rows = Vec::new();
    for key in keys {
        let (before, after) = (unchanged.shown(&key)?, changed.shown(&key)?);
        let Some((table, _)) = before.clone().or(after.clone()) else {
            continue;
        };
        let [before, after] = [before, after].map(|own| own.map_or(Value::Null, |(_, row)| row));
        if before != after {
            rows.push(report(
                "row",
                None,
                [table, Value::Null],
                [Value::Null, before, after],
            ));
        }
    }
    Ok(rows)
}
