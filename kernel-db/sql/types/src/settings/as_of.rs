//! `dbos.as_of`: the time at which all queries of a session read.
//!
//! The time is fixed when it is set, so that consecutive queries see the same rows. Only a
//! connection can change it, between statements: a running statement has chosen its snapshot.

use crate::{DataType, Value, text, time};
use kernel_base::error::{Error, Result};

pub const AS_OF: &str = "dbos.as_of";

/// Resolves any spelling of AS OF SYSTEM TIME to a timestamp in UTC. The empty text is the present.
pub(super) fn check(value: &str) -> Result<String> {
    let mut canonical = String::new();
    if value.trim().is_empty() {
        return Ok(canonical);
    }
    let wall_us = kernel_base::clock::node_us();
    let stamp = moment(&Value::text(value), wall_us);
    let micros = stamp.and_then(|stamp| time::check_timestamp(stamp.into()));
    let micros = micros.map_err(|_| {
        Error::invalid_parameter("invalid value").hint(
            "use a time such as '2026-01-31 12:00:00+00', an interval such as '-10s', a commit \
             stamp in microseconds, a snapshot's name with SET, or '' for the present",
        )
    })?;
    time::write_timestamp(&mut canonical, micros);
    Ok(canonical + "+00")
}

/// The commit stamp of a checked value; none for the present.
pub fn as_of_stamp(value: &str) -> Option<u64> {
    let time = Some(value).filter(|value| !value.is_empty())?;
    moment(&Value::text(time), 0).ok()
}

/// 0A000 if `name` is this setting. `place` names where it was to be set.
pub fn refuse_as_of(name: &str, place: &str) -> Result<()> {
    match name.eq_ignore_ascii_case(AS_OF) {
        true => Err(Error::unsupported(format!("setting {AS_OF} {place}"))
            .hint("set it on the connection, in a statement of its own")),
        false => Ok(()),
    }
}

/// 25006, for something that would write under the setting.
pub fn write_in_the_past(what: &str) -> Error {
    Error::new(
        sqlstate::READ_ONLY_SQL_TRANSACTION,
        format!("cannot {what} while {AS_OF} is set"),
    )
    .hint("the session reads the past: RESET dbos.as_of returns to the present")
}

/// The hint for a time that AS OF SYSTEM TIME does not accept.
pub const AS_OF_HINT: &str = "write a time such as '2026-01-31 12:00:00+00', an interval such as '-10s', a commit stamp in microseconds, or a snapshot's name";

pub const SNAPSHOT_NAME_HINT: &str = "a name begins with a letter, has up to 63 letters, digits, \
    '.', '_' and '-', and is not a time such as 'today'";

pub fn is_snapshot_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.len() <= 63
        && text.chars().all(is_allowed)
        && time::parse(text, Some(0)).is_err()
}

/// An earlier moment, as a user names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Moment {
    Stamp(u64),
    Snapshot(String),
}

impl Moment {
    /// What `value` means when it is `wall_us`.
    pub fn of(value: &Value, wall_us: i64) -> Result<Self> {
        match value.as_str().map(str::trim) {
            Some(name) if is_snapshot_name(name) => Ok(Self::Snapshot(name.to_owned())),
            _ => moment(value, wall_us).map(Self::Stamp),
        }
    }
}

/// The commit stamp meant by `value` when it is `wall_us`; 22023 if it is none.
fn moment(value: &Value, wall_us: i64) -> Result<u64> {
    let invalid = || {
        let shown = text::to_text(value).unwrap_or_else(|| "NULL".to_string());
        Error::invalid_parameter(format!("invalid time for AS OF SYSTEM TIME: {shown}"))
            .hint(AS_OF_HINT)
    };
    let back = |interval: &Value| match interval {
        Value::Interval {
            months,
            days,
            micros,
        } => time::add_interval(wall_us, *months, *days, *micros),
        _ => Err(invalid()),
    };
    let micros = match value {
        Value::Text(said) => {
            let said = said.trim();
            if !said.is_empty() && said.bytes().all(|b| b.is_ascii_digit()) {
                said.parse().map_err(|_| invalid())?
            } else if said.starts_with('-') {
                back(&text::from_text(said, DataType::Interval)?)?
            } else {
                time::parse(said, Some(wall_us))?
            }
        }
        Value::Timestamptz(micros) => *micros,
        Value::Interval { .. } => back(value)?,
        Value::Numeric(number) => crate::numeric::to_i64(number).ok_or_else(invalid)?,
        other => other.as_int().ok_or_else(invalid)?,
    };
    u64::try_from(micros).map_err(|_| invalid())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checked_value_names_the_same_microsecond() {
        for given in ["1769860800000120", "2026-01-31T13:00:00.00012+01:00"] {
            let checked = check(given).unwrap();
            assert_eq!(checked, "2026-01-31 12:00:00.00012+00");
            assert_eq!(as_of_stamp(&checked), Some(1_769_860_800_000_120));
        }
        assert_eq!(as_of_stamp(&check(" ").unwrap()), None);
    }
}
