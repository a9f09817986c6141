//! The input and output functions of the types, which convert from and to `cstring`.
//!
//! Left out: the input functions whose result type depends on an argument, such as `array_in`.

use super::overload::{ANY_ARRAY, ANY_ENUM, Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::Result;
use kernel_sql_types::DataType::{self, *};
use kernel_sql_types::cast::{CastContext, Session, cast_in, fit, read_with_fields};
use kernel_sql_types::{Value, text};

/// The text, the oid of an element type, which has no effect, and an `atttypmod`.
const WITH_MODIFIER: &[DataType] = &[Cstring, Oid, Int4];

// `byteaout` is immutable in PostgreSQL, although it follows `bytea_output`.
#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("boolin", &[Cstring], Bool, input),
    f("boolout", &[Bool], Cstring, output),
    f("int2in", &[Cstring], Int2, input),
    f("int2out", &[Int2], Cstring, output),
    f("int4in", &[Cstring], Int4, input),
    f("int4out", &[Int4], Cstring, output),
    f("int8in", &[Cstring], Int8, input),
    f("int8out", &[Int8], Cstring, output),
    f("float4in", &[Cstring], Float4, input),
    f("float4out", &[Float4], Cstring, output),
    f("float8in", &[Cstring], Float8, input),
    f("float8out", &[Float8], Cstring, output),
    f("textin", &[Cstring], Text, input),
    f("textout", &[Text], Cstring, output),
    f("namein", &[Cstring], Name, input),
    f("nameout", &[Name], Cstring, output),
    f("charin", &[Cstring], Char, input),
    f("charout", &[Char], Cstring, output),
    f("byteain", &[Cstring], Bytea, input),
    f("byteaout", &[Bytea], Cstring, output).stable(),
    f("oidin", &[Cstring], Oid, input),
    f("oidout", &[Oid], Cstring, output),
    f("xidin", &[Cstring], Xid, input),
    f("xidout", &[Xid], Cstring, output),
    f("tidin", &[Cstring], Tid, input),
    f("tidout", &[Tid], Cstring, output),
    f("uuid_in", &[Cstring], Uuid, input),
    f("uuid_out", &[Uuid], Cstring, output),
    f("json_in", &[Cstring], Json, input),
    f("json_out", &[Json], Cstring, output),
    f("jsonb_in", &[Cstring], Jsonb, input),
    f("jsonb_out", &[Jsonb], Cstring, output),
    f("inet_in", &[Cstring], Inet, input),
    f("inet_out", &[Inet], Cstring, output),
    f("cidr_in", &[Cstring], Cidr, input),
    f("cidr_out", &[Cidr], Cstring, output),
    f("int2vectorin", &[Cstring], Int2Vector, input),
    f("int2vectorout", &[Int2Vector], Cstring, output),
    f("oidvectorin", &[Cstring], OidVector, input),
    f("oidvectorout", &[OidVector], Cstring, output),
    f("tsvectorin", &[Cstring], Tsvector, input),
    f("tsvectorout", &[Tsvector], Cstring, output),
    f("tsqueryin", &[Cstring], Tsquery, input),
    f("tsqueryout", &[Tsquery], Cstring, output),
    f("pg_lsn_in", &[Cstring], PgLsn, input),
    f("pg_lsn_out", &[PgLsn], Cstring, output),
    f("cstring_in", &[Cstring], Cstring, input),
    f("cstring_out", &[Cstring], Cstring, output),
    f("date_in", &[Cstring], Date, input).stable(),
    f("date_out", &[Date], Cstring, output).stable(),
    f("regclassin", &[Cstring], Regclass, input).stable(),
    f("regclassout", &[Regclass], Cstring, output).stable(),
    f("regconfigin", &[Cstring], Regconfig, input).stable(),
    f("regconfigout", &[Regconfig], Cstring, output).stable(),
    f("regnamespacein", &[Cstring], Regnamespace, input).stable(),
    f("regnamespaceout", &[Regnamespace], Cstring, output).stable(),
    f("regprocin", &[Cstring], Regproc, input).stable(),
    f("regprocout", &[Regproc], Cstring, output).stable(),
    f("regprocedurein", &[Cstring], Regprocedure, input).stable(),
    f("regprocedureout", &[Regprocedure], Cstring, output).stable(),
    f("regrolein", &[Cstring], Regrole, input).stable(),
    f("regroleout", &[Regrole], Cstring, output).stable(),
    f("regtypein", &[Cstring], Regtype, input).stable(),
    f("regtypeout", &[Regtype], Cstring, output).stable(),
    f("numeric_in", WITH_MODIFIER, Numeric, input),
    f("numeric_out", &[Numeric], Cstring, output),
    f("varcharin", WITH_MODIFIER, Varchar, input),
    f("varcharout", &[Varchar], Cstring, output),
    f("bpcharin", WITH_MODIFIER, Bpchar, input),
    f("bpcharout", &[Bpchar], Cstring, output),
    f("bit_in", WITH_MODIFIER, Bit, input),
    f("bit_out", &[Bit], Cstring, output),
    f("varbit_in", WITH_MODIFIER, Varbit, input),
    f("varbit_out", &[Varbit], Cstring, output),
    f("time_in", WITH_MODIFIER, Time, input).stable(),
    f("time_out", &[Time], Cstring, output),
    f("timetz_in", WITH_MODIFIER, Timetz, input).stable(),
    f("timetz_out", &[Timetz], Cstring, output),
    f("timestamp_in", WITH_MODIFIER, Timestamp, input).stable(),
    f("timestamp_out", &[Timestamp], Cstring, output).stable(),
    f("timestamptz_in", WITH_MODIFIER, Timestamptz, input).stable(),
    f("timestamptz_out", &[Timestamptz], Cstring, output).stable(),
    f("interval_in", WITH_MODIFIER, Interval, input).stable(),
    f("interval_out", &[Interval], Cstring, output).stable(),
    f("array_out", &[ANY_ARRAY], Cstring, output).stable(),
    f("enum_out", &[ANY_ENUM], Cstring, output).stable(),
    f("record_out", &[Record], Cstring, output).stable(),
];

fn input(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let to = context.ret;
    let typmod = args.get(2).and_then(Value::as_int);
    let modifier = typmod.and_then(|typmod| to.modifier_of(typmod as i32));
    if let Some(modifier) = modifier {
        to.check_modifier(modifier)?;
    }
    let session = Session {
        catalog: context.catalog,
        now: Some(context.wall_us),
    };
    let value = match read_with_fields(args.text(0)?, to, modifier) {
        Some(interval) => interval?,
        None => cast_in(&args[0], to, CastContext::Explicit, Some(session))?,
    };
    match modifier {
        Some(modifier) => fit(value, modifier, CastContext::Assignment),
        None => Ok(value),
    }
}

fn output(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(text::to_text(&args[0]).map_or(Value::Null, Value::from))
}
