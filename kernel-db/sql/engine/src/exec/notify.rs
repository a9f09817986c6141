//! NOTIFY: a transaction collects its notifications, and appends them to the log when it commits.

use std::time::Duration;

use rpds::{RedBlackTreeSetSync, VectorSync};
use xxhash_rust::xxh3::xxh3_64;

use super::ExecCtx;
use crate::Value;
use kernel_base::error::{Error, Result};
use kernel_base::notifications::{self, CHANNEL_BYTES_MAX, Notification, Page};

/// PostgreSQL's limit.
const PAYLOAD_BYTES_MAX: usize = 7999;
/// Limits of one transaction.
const COUNT_MAX: usize = 10_000;
const BYTES_MAX: usize = 4 << 20;

/// The notifications of an open transaction. A savepoint keeps a clone, which is cheap.
#[derive(Clone, Debug, Default)]
pub struct Outbox(Option<Box<Pending>>);

#[derive(Clone, Debug, Default)]
struct Pending {
    in_order: VectorSync<Notification>,
    distinct: RedBlackTreeSetSync<Notification>,
    bytes: usize,
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Empties it.
    pub fn take(&mut self) -> Option<Vec<Notification>> {
        Some(self.0.take()?.in_order.iter().cloned().collect())
    }

    /// As in PostgreSQL, a repetition within one transaction is dropped.
    pub(super) fn add(&mut self, notification: Notification) -> Result<()> {
        let pending = self.0.get_or_insert_default();
        if pending.distinct.contains(&notification) {
            return Ok(());
        }
        let bytes = pending.bytes + notification.payload.len();
        if pending.in_order.len() >= COUNT_MAX || bytes > BYTES_MAX {
            let hint = format!("a transaction may send {COUNT_MAX} notifications of 4 MiB in all");
            return Err(
                Error::limit_exceeded("too many notifications in the NOTIFY queue").hint(hint),
            );
        }
        pending.bytes = bytes;
        pending.distinct.insert_mut(notification.clone());
        pending.in_order.push_back_mut(notification);
        Ok(())
    }
}

/// `pg_notify(channel, payload)`. NULL counts as the empty string.
pub fn send(args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let text = |n: usize| args.get(n).and_then(Value::as_str).unwrap_or_default();
    let (channel, payload) = (text(0), text(1));
    if channel.is_empty() {
        return Err(Error::invalid_parameter("channel name cannot be empty"));
    } else if channel.len() > CHANNEL_BYTES_MAX {
        return Err(Error::invalid_parameter("channel name too long"));
    } else if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(Error::invalid_parameter("payload string too long"));
    }
    ctx.steps(4 + payload.len() as u64 / 256)?;
    let context = ctx.env.context.as_deref();
    let notification = Notification {
        position: 0,
        database_id: context.map_or(0, |context| context.database_id),
        pid: context.map_or(0, |context| context.pid),
        channel: channel.into(),
        payload: payload.into(),
    };
    if ctx.committed.branch.is_none() {
        return ctx.state.outbox.add(notification).map(|()| Value::text(""));
    }
    ctx.state.stamps = ctx.state.stamps.saturating_add(1);
    // Two transactions may begin in the same microsecond. Equal notifications count once anyway.
    let encoded = notification.to_bytes();
    let order = [
        ctx.env.wall_us.unsigned_abs(),
        ctx.state.stamps.into(),
        xxh3_64(&encoded),
    ];
    let key = order.map(u64::to_be_bytes);
    let space = kernel_base::branch::Space::Notifications;
    ctx.store.write_note(space, key.as_flattened(), encoded)?;
    Ok(Value::text(""))
}

/// The last writes of a transaction.
#[inline]
pub(super) fn append(ctx: &mut ExecCtx<'_>) -> Result<()> {
    match ctx.state.outbox.take() {
        Some(pending) => notifications::append(ctx.store, pending),
        None => Ok(()),
    }
}

/// `dbos_notifications(after, wait_ms)`: an encoded [`Page`]. A negative position reads the head.
pub fn read(args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let number = |n: usize| {
        args[n]
            .as_int()
            .and_then(|number| u64::try_from(number).ok())
    };
    let page = Page::read(ctx.store, number(0))?;
    if page.entries.is_empty()
        && let Some(wait) = &mut ctx.env.wait
    {
        let limit = Duration::from_millis(number(1).unwrap_or(0));
        wait.until(u64::try_from(limit.as_micros()).unwrap_or(u64::MAX))?;
    }
    Ok(Value::Bytea(page.to_bytes()))
}
