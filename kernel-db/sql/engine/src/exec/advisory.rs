//! Advisory locks: locks on keys that have no row.
//!
//! A transaction's advisory lock is an ordinary row lock. A session's lock outlives the transaction,
//! so the executor cannot take it. A call ends the run with `Restart::SessionLock`, the gateway
//! does what was asked, and the statement runs again with the answer.

use std::collections::BTreeMap;

use bytes::Bytes;
use rpds::RedBlackTreeSetSync;

use super::{ExecCtx, Notice};
use crate::{Value, codec};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::locks::{ADVISORY, LockMode, WaitPolicy};
use kernel_base::transaction::{RowLock, Slot};

/// Advisory locks of one transaction, and of one session.
pub const LOCKS_MAX: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct AdvisoryKey {
    pub key: Vec<u8>,
    pub slot: Slot,
}

/// A call that concerns the session's locks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum SessionCall {
    Lock {
        key: AdvisoryKey,
        shared: bool,
        waits: bool,
    },
    Unlock {
        key: AdvisoryKey,
        shared: bool,
    },
    UnlockAll,
}

/// The advisory locks of a transaction. A savepoint keeps a clone, which is cheap.
#[derive(Clone, Debug, Default)]
pub struct Held(Option<RedBlackTreeSetSync<Bytes>>);

impl Held {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

/// The gateway's answers to the calls of the running statement.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// For each call, in the order of its repetitions.
    pub given: BTreeMap<SessionCall, Vec<bool>>,
    /// How many of them this run has used.
    pub used: BTreeMap<SessionCall, usize>,
}

impl SessionCall {
    /// The call that has ended a run with this error, and how many answers the run had used.
    pub fn of_error(error: &Error) -> Option<(Self, usize)> {
        let detail = error
            .get_detail()
            .filter(|_| error.is_restart(Restart::SessionLock))?;
        serde_json::from_str(detail).ok()
    }

    fn into_error(self, used: usize) -> Error {
        let detail = serde_json::to_string(&(self, used)).unwrap_or_default();
        Error::restart(
            Restart::SessionLock,
            "a session's advisory lock cannot be used here",
        )
        .detail(detail)
    }
}

pub fn too_many_locks() -> Error {
    let hint = format!("a transaction and a session may each hold {LOCKS_MAX} advisory locks");
    Error::new(sqlstate::OUT_OF_MEMORY, "out of shared memory").hint(hint)
}

/// Calls the function `name`, such as `pg_try_advisory_xact_lock_shared`. No argument is NULL.
pub fn call(name: &str, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    ctx.steps(8)?;
    let (shared, waits) = (name.ends_with("_shared"), !name.starts_with("pg_try_"));
    let void = Value::text("");
    let Some(key) = key_of(args, ctx) else {
        return ask(SessionCall::UnlockAll, ctx).map(|_| void);
    };
    if name.contains("_unlock") {
        let released = ask(SessionCall::Unlock { key, shared }, ctx)?;
        if !released {
            ctx.notify(not_held(shared))?;
        }
        return Ok(Value::Bool(released));
    }
    super::branch::note_advisory_lock(&key.key, key.slot, mode(shared), ctx)?;
    let granted = match name.contains("_xact_") {
        true => lock_for_transaction(key, shared, waits, ctx)?,
        false => ask(SessionCall::Lock { key, shared, waits }, ctx)?,
    };
    Ok(if waits { void } else { Value::Bool(granted) })
}

/// One `bigint` and two `integer`s are separate key spaces, and so is each database and branch.
fn key_of(args: &[Value], ctx: &ExecCtx<'_>) -> Option<AdvisoryKey> {
    let mut slot = codec::slot(args.first()?);
    if let Some(layout) = ctx.committed.grown() {
        // A lock may be held across a repartitioning, so it stays in its first partition p, which
        // always owns the slot p.
        slot = (u32::from(slot) % layout.first) as Slot;
    }
    let database = ctx.env.context.as_ref().map_or(0, |c| c.database_id);
    let mut key = [ADVISORY, &database.to_be_bytes()].concat();
    key.push(args.len() as u8);
    key.extend(
        args.iter()
            .filter_map(Value::as_int)
            .flat_map(i64::to_be_bytes),
    );
    key.extend(
        super::branch::branch_of(ctx.env)
            .into_iter()
            .flat_map(|own| own.id.to_be_bytes()),
    );
    Some(AdvisoryKey { key, slot })
}

/// The database's id, and `classid`, `objid` and `objsubid` of `pg_locks`.
pub fn describe(key: &[u8]) -> Option<(u32, u32, u32, i16)> {
    let (database, rest) = key.strip_prefix(ADVISORY)?.split_first_chunk()?;
    let (count, numbers) = rest.split_first()?;
    let first = i64::from_be_bytes(*numbers.first_chunk()?);
    let last = i64::from_be_bytes(*numbers.get(..8 * usize::from(*count))?.last_chunk()?);
    let class = if *count == 1 { first >> 32 } else { first };
    Some((
        u32::from_be_bytes(*database),
        class as u32,
        last as u32,
        (*count).into(),
    ))
}

pub fn mode(shared: bool) -> LockMode {
    if shared {
        LockMode::Share
    } else {
        LockMode::Update
    }
}

fn lock_for_transaction(
    key: AdvisoryKey,
    shared: bool,
    waits: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<bool> {
    if ctx.committed.grown().is_some() && u32::from(key.slot) != ctx.env.partition {
        ctx.leave_partition()?;
    }
    let held = ctx.state.advisory.0.get_or_insert_default();
    if held.size() >= LOCKS_MAX && !held.contains(&key.key[..]) {
        return Err(too_many_locks());
    }
    let wait = if waits {
        WaitPolicy::Wait
    } else {
        WaitPolicy::SkipLocked
    };
    let mode = mode(shared);
    let granted = ctx
        .store
        .lock_advisory(&key.key, key.slot, RowLock { mode, wait })?;
    if granted {
        held.insert_mut(key.key.into());
    }
    Ok(granted)
}

/// The gateway's first answer to such a call that this run has not used yet.
fn ask(call: SessionCall, ctx: &mut ExecCtx<'_>) -> Result<bool> {
    let answers = ctx.answers.get_or_insert_default();
    let used = answers.used.get(&call).copied().unwrap_or(0);
    let given = answers.given.get(&call);
    let Some(&answer) = given.and_then(|given| given.get(used)) else {
        return Err(call.into_error(answers.used.values().sum()));
    };
    answers.used.insert(call, used + 1);
    Ok(answer)
}

fn not_held(shared: bool) -> Notice {
    let kind = if shared { "ShareLock" } else { "ExclusiveLock" };
    let message = format!("you don't own a lock of type {kind}");
    Notice::warning(sqlstate::WARNING, message)
}
