//! Plans and runs WATCH, AWAIT and UNWATCH.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use super::{Awaited, StandingCall, StandingStart};
use crate::backend::{Access, Bound, Column, Effect, Statement};
use crate::explicit::done;
use crate::queue::{Columns, Cursor, kept_bytes, shifted};
use crate::reader::Reader;
use crate::startup::parse_session;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::utility::{Standing, Watch};
use kernel_sql_types::{DataType, Value};

/// Standing calls of one connection.
const CALLS_MAX: usize = 1024;
/// Well below the number of responses that a session retains.
const CREDITS_MAX: u64 = 256;
/// What WATCH reserves for each credit, and once more for the call. A larger result counts itself.
const RESULT_BYTES: usize = 4 << 10;

/// The statement whose parameters `command` takes.
pub(crate) async fn plan(
    reader: &mut Reader,
    command: &Standing,
    oids: &[u32],
) -> Result<Option<Statement>> {
    match command {
        Standing::Watch(watch) => {
            let planned = reader.plan_query(&*watch.statement, oids).await;
            planned.map(Some).map_err(|e| shifted(e, watch.offset))
        }
        Standing::AwaitAll => Ok(Some(Statement {
            params: vec![
                DataType::Text.array_of(),
                DataType::Int8.array_of(),
                DataType::Bool,
            ],
            columns: None,
            effect: Effect::Reads,
            numbered: false,
            uses_session: false,
            effects: Default::default(),
            may_reshape: Cell::default(),
            handle: Arc::new(()),
        })),
        Standing::Await(_) | Standing::Unwatch(_) => Ok(None),
    }
}

pub(crate) fn columns(reader: &Reader, command: &Standing) -> Columns {
    let column = |(name, data_type): (&str, DataType)| Column {
        name: name.to_owned(),
        data_type,
        origin: None,
    };
    match command {
        Standing::Await(name) => Some(Rc::clone(&find(reader, name).ok()?.columns)),
        Standing::AwaitAll => {
            let columns = [
                ("name", DataType::Text),
                ("request", DataType::Int8),
                ("result", DataType::Bytea),
            ];
            Some(columns.map(column).into())
        }
        Standing::Watch(_) | Standing::Unwatch(_) => None,
    }
}

/// `bound` is the statement from [`plan`], with its parameters.
pub(crate) async fn run(
    reader: &mut Reader,
    command: &Standing,
    bound: Result<Bound>,
    text: Arc<str>,
) -> Result<Rc<Cursor>> {
    let is_alone = reader.explicit.is_none() && reader.txn.is_empty();
    let awaited = match command {
        Standing::Unwatch(name) => {
            unwatch(reader, name.as_deref())?;
            return Ok(Cursor::done(done("UNWATCH", None)));
        }
        _ if !is_alone => {
            let message = "WATCH and AWAIT cannot run inside a transaction";
            return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message)
                .hint("send the statement on its own, with autocommit"));
        }
        Standing::Watch(options) => {
            watch(reader, options, bound?).await?;
            return Ok(Cursor::done(done("WATCH", None)));
        }
        Standing::Await(name) => {
            let call = find(reader, name)?;
            if call.is_pushed && call.error.borrow().is_none() {
                let message = format!("standing call \"{name}\" pushes its results");
                return Err(
                    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                        .hint("AWAIT a call with PUSH only after its end, to learn the reason"),
                );
            }
            let timeout = reader.info.statement_timeout().of_session();
            Awaited::One {
                call,
                timeout: timeout.map(|timeout| Box::pin(tokio::time::sleep(timeout))),
            }
        }
        Standing::AwaitAll => await_all(reader, &bound?.params)?,
    };
    let cursor = Cursor::new(reader.offset);
    reader.part.cursors.push(Rc::clone(&cursor));
    reader.part.awaited = Some(awaited);
    reader.busy(text);
    Ok(cursor)
}

/// Grants the credits that the parameters of `AWAIT ALL` name. It skips unknown names, because a
/// call may have ended meanwhile.
fn await_all(reader: &Reader, params: &[Value]) -> Result<Awaited> {
    let items = |at: usize| match params.get(at) {
        Some(Value::Array { items, .. }) => &items[..],
        _ => &[],
    };
    let (names, ids) = (items(0), items(1));
    let wrong = || Error::invalid_parameter("AWAIT ALL needs one request id for each name");
    if names.len() != ids.len() {
        return Err(wrong());
    }
    for pair in names.iter().zip(ids) {
        let (Value::Text(name), Value::Int8(id @ 0..)) = pair else {
            return Err(wrong());
        };
        if let Some(call) = reader.queue.standing.borrow().get(&name[..]) {
            call.renew(id.unsigned_abs());
        }
    }
    Ok(Awaited::All {
        holds: matches!(params.get(2), Some(Value::Bool(true))),
    })
}

async fn watch(reader: &mut Reader, options: &Watch, mut bound: Bound) -> Result<()> {
    reader.catch_up().await?;
    if let Some(replanned) = reader.backend.replan(&reader.info, &bound.statement) {
        bound.statement = Rc::new(replanned.await?);
    }
    let columns = check_statement(reader, &bound.statement)?;
    let start = check_options(reader, options)?;
    let own = options.name.len() + options.statement.len() + kept_bytes(&bound.params);
    let reserved = RESULT_BYTES * (options.credits as usize + 1);
    let first = start.request.unwrap_or(1);
    let call = Rc::new(StandingCall {
        name: options.name.clone(),
        columns,
        credits: options.credits,
        credit_end: Cell::new(first),
        next: Cell::new(first),
        results: RefCell::default(),
        error: RefCell::default(),
        pending_error: RefCell::default(),
        is_settled: Cell::new(true),
        is_pushed: options.is_pushed,
        is_ready: Cell::new(false),
        signals: Rc::clone(&reader.info.signals),
        registration: OnceCell::new(),
        _memory: reader.remembered.hold(own + reserved)?,
    });
    let results = Rc::downgrade(&call);
    let registration = reader.backend.stand(&reader.info, bound, start, results)?;
    call.registration.get_or_init(|| registration);
    call.grant(first, options.credits);
    reader
        .queue
        .standing
        .borrow_mut()
        .insert(options.name.clone(), call);
    Ok(())
}

/// Returns the statement's columns.
fn check_statement(reader: &Reader, statement: &Statement) -> Result<Rc<[Column]>> {
    let reason = match (statement.effect, reader.info.access.get()) {
        (Effect::Writes, Access::ReadOnly) => {
            let message = "cannot watch a statement that may write in a read-only session";
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        (Effect::Schema | Effect::Dynamic, _) => "it may run DDL or dynamic SQL",
        (Effect::Past, _) | (_, Access::Past(_)) => "it reads the past, which does not change",
        _ if statement.uses_session => "it uses the state of its connection",
        _ => match &statement.columns {
            Some(columns) => return Ok(columns.as_slice().into()),
            None => "it returns no rows",
        },
    };
    Err(cannot_stand(reason))
}

fn check_options(reader: &Reader, options: &Watch) -> Result<StandingStart> {
    let calls = reader.queue.standing.borrow();
    if calls.contains_key(&options.name) {
        let message = format!("standing call \"{}\" already exists", options.name);
        return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
    }
    if calls.len() >= CALLS_MAX {
        let message = format!("a connection may have {CALLS_MAX} standing calls");
        return Err(Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
            .hint("UNWATCH those that are not needed"));
    }
    if options.credits > CREDITS_MAX {
        let message = format!("CREDITS must be at most {CREDITS_MAX}");
        return Err(Error::invalid_parameter(message));
    }
    if options.request == Some(0) {
        return Err(Error::invalid_parameter("REQUEST must be at least 1"));
    }
    if options.at_most_once && options.finishes {
        let message = "FINISH returns stored results, and AT MOST ONCE stores none";
        return Err(Error::invalid_parameter(message));
    }
    Ok(StandingStart {
        at_most_once: options.at_most_once,
        session: options.session.as_deref().map(parse_session).transpose()?,
        request: options.request,
        finishes: options.finishes,
    })
}

fn unwatch(reader: &Reader, name: Option<&str>) -> Result<()> {
    let mut calls = reader.queue.standing.borrow_mut();
    match name {
        Some(name) => drop(calls.remove(name).ok_or_else(|| unknown(name))?),
        None => calls.clear(),
    }
    reader.info.signals.forget_ended();
    Ok(())
}

fn find(reader: &Reader, name: &str) -> Result<Rc<StandingCall>> {
    let call = reader.queue.standing.borrow().get(name).cloned();
    call.ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> Error {
    let message = format!("standing call \"{name}\" does not exist");
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

/// The refusal of a statement as a standing call.
pub fn cannot_stand(reason: &str) -> Error {
    let message = format!("the statement cannot be a standing call: {reason}");
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
        .hint("watch a short statement that returns rows of one partition key")
}
