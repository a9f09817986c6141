//! Loops over a locking query with a LIMIT, on the fast path of a partition's leader.
//!
//! While no transaction holds a lock there, nobody can tell which rows were locked. The loop
//! therefore reads all its rows at once, with the compiled query. Only one difference to a cursor
//! remains: the cursor would leave out a row that the loop's body has changed. If the body changes
//! a later row, the statement runs again at the gateway.

use crate::exec::compiled::Rows;
use crate::exec::{ExecCtx, keys};
use crate::plan::{Expr, Plan, QueryBody, Source, TableLock};
use crate::{Value, codec};
use kernel_base::error::Result;

const COMPARISONS_PER_STEP: u64 = 8;

/// The stored rows of one table that a round of a loop has replaced or deleted.
pub(in crate::exec) struct WrittenRows {
    prefix: Vec<u8>,
    /// Their keys one after another, and the end of each.
    keys: Vec<u8>,
    ends: Vec<usize>,
}

impl WrittenRows {
    pub fn note(&mut self, key: &[u8]) {
        if key.starts_with(&self.prefix) {
            self.keys.extend_from_slice(key);
            self.ends.push(self.keys.len());
        }
    }
}

/// Tells the rows of a loop apart by the last column of their primary key.
pub struct ReadAhead {
    /// The place of that column in the select list.
    pub column: usize,
    table: u32,
    encoded: Vec<u8>,
}

/// The lock of a query that has a LIMIT and reads one table.
fn only_lock(plan: &Plan) -> Option<(&TableLock, &QueryBody)> {
    let Plan::Query(query) = plan else {
        return None;
    };
    let QueryBody::Select { steps, .. } = &query.body else {
        return None;
    };
    match (&steps[..], &query.locks[..], &query.limit) {
        ([step], [lock], Some(_)) if matches!(step.source, Source::Table { .. }) => {
            Some((lock, &query.body))
        }
        _ => None,
    }
}

impl ReadAhead {
    /// True if the query may run to its LIMIT here, although a loop fetches fewer rows.
    #[inline]
    pub fn is_unnoticed(plan: &Plan, ctx: &mut ExecCtx<'_>) -> bool {
        // Only a leader has heartbeats, and a gateway to return the statement to.
        ctx.is_overlay
            && !ctx.is_taped
            && only_lock(plan).is_some()
            && ctx.env.budget.cancel_flag().is_none()
            && ctx.store.heartbeats().is_some()
            && ctx.may_skip_row_locks()
    }

    /// None unless the query fixes all columns of the key but the last, and returns that
    /// one, which must be an integer.
    pub fn of(plan: &Plan, width: usize) -> Option<Self> {
        let (lock, QueryBody::Select { project, known, .. }) = only_lock(plan)? else {
            return None;
        };
        let (last, leading) = lock.key.split_last()?;
        let is_fixed = |place: &usize| known.iter().any(|(fixed, _)| fixed == place);
        let mut shown = project.iter().take(width);
        let column = shown.position(|expr| matches!(expr, Expr::Column(place) if place == last))?;
        // The key of a string may end with the key of a shorter one.
        let is_int = lock
            .table
            .types()
            .get(*last)
            .is_some_and(|column| column.is_int());
        (is_int && leading.iter().all(is_fixed)).then(|| Self {
            column,
            table: lock.table.id,
            encoded: Vec::new(),
        })
    }

    /// Runs the loop, whose body may call [`Self::check_round`].
    pub fn watch<'c, T>(
        &mut self,
        ctx: &mut ExecCtx<'c>,
        run: impl FnOnce(&mut Self, &mut ExecCtx<'c>) -> Result<T>,
    ) -> Result<T> {
        ctx.snapshots.watched.push(WrittenRows {
            prefix: keys::start(self.table, 0),
            keys: Vec::new(),
            ends: Vec::new(),
        });
        let result = run(self, ctx);
        ctx.snapshots.watched.pop();
        result
    }

    fn is_key_of(&mut self, key: &[u8], value: &Value) -> bool {
        self.encoded.clear();
        codec::key::encode_value(&mut self.encoded, value, false);
        key.ends_with(&self.encoded)
    }

    /// Ends the statement with a restart if the round of row number `n` may have changed a later
    /// row. `current` was that row's value in `self.column`.
    #[inline]
    pub fn check_round(
        &mut self,
        rows: &Rows,
        n: usize,
        current: &Value,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let watched = ctx.snapshots.watched.last_mut();
        let Some(written) = watched.filter(|written| !written.ends.is_empty()) else {
            return Ok(());
        };
        let column = self.column;
        let mut start = 0;
        for end in written.ends.drain(..) {
            let key = &written.keys[start..end];
            start = end;
            if self.is_key_of(key, current) {
                continue;
            }
            ctx.env
                .budget
                .step((rows.len() - n) as u64 / COMPARISONS_PER_STEP)?;
            let mut later = rows.iter().skip(n + 1);
            if later.any(|row| self.is_key_of(key, &row[column])) {
                ctx.env.budget.leave_event_loop()?;
            }
        }
        written.keys.clear();
        Ok(())
    }
}
