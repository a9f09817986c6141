//! The state of a sequence, and how it advances. SQL and the partitions' leaders share it.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use crate::context::Context;
use crate::error::{Error, Notice, Result};

/// Where a sequence stands: PostgreSQL's `last_value` and `is_called`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Position {
    #[prost(sint64, tag = "1")]
    pub last: i64,
    /// False if `last` is the next value to hand out.
    #[prost(bool, tag = "2")]
    pub called: bool,
}

/// The definition of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Series {
    #[prost(sint64, tag = "1")]
    pub increment: i64,
    #[prost(sint64, tag = "2")]
    pub min: i64,
    #[prost(sint64, tag = "3")]
    pub max: i64,
    #[prost(bool, tag = "4")]
    pub cycle: bool,
    /// The position of a sequence that has no row yet.
    #[prost(message, required, tag = "5")]
    pub initial: Position,
}

/// Consecutive values of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Run {
    #[prost(sint64, tag = "1")]
    pub first: i64,
    #[prost(sint64, tag = "2")]
    pub increment: i64,
    /// 0 if the sequence has reached its limit.
    #[prost(uint64, tag = "3")]
    pub count: u64,
}

/// The stored state of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SequenceRow {
    #[prost(message, required, tag = "1")]
    pub position: Position,
    /// Counts the changes of the row, so that a late request can detect a newer one.
    #[prost(uint64, tag = "2")]
    pub version: u64,
    /// The position lies ahead of the values that were handed out. The leader that wrote it knows
    /// the exact one. A later leader continues after it.
    #[prost(bool, tag = "3")]
    pub is_ceiling: bool,
}

impl Series {
    /// True if both give the same values after the same position.
    pub fn has_rules_of(&self, other: &Self) -> bool {
        let initial = other.initial;
        Self { initial, ..*self } == *other
    }

    /// Up to `count` values that follow `position`. A run ends at the limit of the sequence.
    pub fn run(&self, position: Position, count: u64) -> Run {
        let (min, max) = (i128::from(self.min), i128::from(self.max));
        let step = i128::from(self.increment);
        let mut first = i128::from(position.last) + if position.called { step } else { 0 };
        if self.cycle && !(min..=max).contains(&first) {
            first = if step > 0 { min } else { max };
        }
        if !(min..=max).contains(&first) {
            return Run::default();
        }
        let limit = if step > 0 { max } else { min };
        let left = (limit - first).checked_div(step).unwrap_or(0) + 1;
        Run {
            first: first as i64,
            increment: self.increment,
            count: u64::try_from(left).unwrap_or(u64::MAX).min(count),
        }
    }
}

impl Run {
    /// The value at `index`, from 0.
    pub fn get(&self, index: u64) -> Option<i64> {
        let offset = i128::from(self.increment) * i128::from(index.min(self.count));
        let value = i64::try_from(i128::from(self.first) + offset).ok();
        value.filter(|_| index < self.count)
    }

    /// The position after the first `count` values. None if the run has no such value.
    pub fn position_after(&self, count: u64) -> Option<Position> {
        let last = self.get(count.checked_sub(1)?)?;
        Some(Position { last, called: true })
    }
}

impl SequenceRow {
    pub fn from_bytes(row: Option<&Bytes>) -> Result<Option<Self>> {
        let decoded = row.map(|row| Self::decode(&row[..])).transpose();
        decoded.map_err(|_| Error::internal("the row of a sequence is damaged"))
    }

    /// The row that replaces `before`.
    pub fn after(before: Option<Self>, position: Position) -> Self {
        let version = before.map_or(0, |row| row.version) + 1;
        Self {
            position,
            version,
            is_ceiling: false,
        }
    }

    pub fn to_bytes(self) -> Bytes {
        self.encode_to_vec().into()
    }
}

/// The severity of a notice that carries a [`Drawn`]. No client is sent such a notice.
const DRAWN_SEVERITY: &str = "SEQUENCE";
const LAST_SETTING: &str = "dbos.lastval";

/// A connection's newest value of a sequence. It travels among its statement's notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drawn {
    pub oid: u32,
    pub value: i64,
    /// `lastval` refers to this sequence from now on.
    pub is_last: bool,
}

impl Drawn {
    pub fn into_notice(self) -> Notice {
        let message = format!("{} {} {}", self.oid, self.value, self.is_last);
        Notice::new(DRAWN_SEVERITY, sqlstate::SUCCESSFUL_COMPLETION, message)
    }

    pub fn from_notice(notice: &Notice) -> Option<Self> {
        let mut words = (notice.severity == DRAWN_SEVERITY).then(|| notice.message.split(' '))?;
        Some(Self {
            oid: words.next()?.parse().ok()?,
            value: words.next()?.parse().ok()?,
            is_last: words.next()?.parse().ok()?,
        })
    }
}

/// What `currval` and `lastval` return on one connection.
#[derive(Debug, Default)]
pub struct SessionValues {
    by_oid: BTreeMap<u32, i64>,
    last: Option<u32>,
}

impl SessionValues {
    pub fn record(&mut self, drawn: Drawn) {
        self.by_oid.insert(drawn.oid, drawn.value);
        if drawn.is_last {
            self.last = Some(drawn.oid);
        }
    }

    /// Adds the values to the context of a statement that may ask for them.
    pub fn describe(&self, context: &mut Context) {
        context
            .settings
            .retain(|name, _| !name.starts_with(LAST_SETTING));
        context.put(LAST_SETTING, self.last.map(|oid| oid.to_string()));
        for (oid, value) in &self.by_oid {
            context.put(&format!("{LAST_SETTING}.{oid}"), Some(value.to_string()));
        }
    }
}

/// The value that [`SessionValues::describe`] has added for a sequence, or without one the oid of
/// the last sequence.
pub fn session_value(context: &Context, oid: Option<u32>) -> Option<i64> {
    let name = oid.map_or(LAST_SETTING.to_owned(), |oid| {
        format!("{LAST_SETTING}.{oid}")
    });
    context.setting(&name)?.parse().ok()
}

/// The count in the row of a plain counter, such as the one for a table's row ids.
pub fn count_of(row: Option<&Bytes>) -> Result<u64> {
    let Some(row) = row else { return Ok(0) };
    let count = row[..].try_into().map(u64::from_be_bytes);
    count.map_err(|_| Error::internal("a counter is damaged"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(series: Series, last: i64, called: bool, count: u64) -> Vec<i64> {
        let run = series.run(Position { last, called }, count);
        (0..=count).map_while(|index| run.get(index)).collect()
    }

    #[test]
    fn a_run_ends_at_the_limit_and_a_cycle_starts_over() {
        let up = Series {
            increment: 3,
            min: 1,
            max: 10,
            ..Series::default()
        };
        assert_eq!(values(up, 1, false, 2), [1, 4]);
        assert_eq!(values(up, 4, true, 5), [7, 10]);
        assert!(values(up, 10, true, 1).is_empty());
        assert_eq!(values(Series { cycle: true, ..up }, 10, true, 2), [1, 4]);
        let down = Series {
            increment: i64::MIN,
            min: i64::MIN,
            max: i64::MAX,
            ..up
        };
        assert_eq!(values(down, i64::MAX, false, 4), [i64::MAX, -1]);
    }
}
