//! Arithmetic on `pg_lsn`, and the positions in PostgreSQL's write-ahead log.
//!
//! Each partition has a log of its own, so the cluster has no position, and the functions that
//! report one return NULL.

use super::overload::{Overload, f};
use super::{FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Numeric, PgLsn, Timestamptz};
use kernel_sql_types::Value;
use kernel_sql_types::numeric::{self, Decimal};
use kernel_sql_types::packed::lsn;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("-", &[PgLsn, PgLsn], Numeric, difference),
    f("-", &[PgLsn, Numeric], PgLsn, |args, _| moved(args, numeric::subtract)),
    f("+", &[PgLsn, Numeric], PgLsn, |args, _| moved(args, numeric::add)),
    f("+", &[Numeric, PgLsn], PgLsn, |args, _| moved(args, numeric::add)),
    f("pg_wal_lsn_diff", &[PgLsn, PgLsn], Numeric, difference),
    f("pg_current_wal_lsn", &[], PgLsn, unknown).stable(),
    f("pg_current_wal_insert_lsn", &[], PgLsn, unknown).stable(),
    f("pg_current_wal_flush_lsn", &[], PgLsn, unknown).stable(),
    f("pg_last_wal_receive_lsn", &[], PgLsn, unknown).stable(),
    f("pg_last_wal_replay_lsn", &[], PgLsn, unknown).stable(),
    f("pg_last_xact_replay_timestamp", &[], Timestamptz, unknown).stable(),
];

fn unknown(_: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Null)
}

/// A position or a number of bytes.
fn number(args: &[Value], at: usize) -> Result<Decimal> {
    match &args[at] {
        Value::Packed(packed) => Ok(Decimal::new(lsn::position(&packed.bytes).into(), 0)),
        Value::Numeric(bytes) => Ok(bytes.clone()),
        Value::NonFinite(_) => Err(Error::unsupported("moving a pg_lsn by NaN or infinity")),
        _ => Err(mismatch(args)),
    }
}

fn difference(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    numeric::subtract(&number(args, 0)?, &number(args, 1)?).map(Value::numeric)
}

fn moved(args: &[Value], by: fn(&Decimal, &Decimal) -> Result<Decimal>) -> Result<Value> {
    let exact = by(&number(args, 0)?, &number(args, 1)?)?;
    let position = numeric::format(&numeric::round(&exact, 0)?).parse();
    let position = position.map_err(|_| Error::invalid_parameter("pg_lsn out of range"))?;
    Ok(lsn::value(position))
}
