//! Casts: which there are, and how they convert.
//!
//! Whether a cast is allowed where it stands is decided when a statement is bound ([`can_cast`]); [`cast`] converts.

mod composite;
mod fit;
mod number;

pub use composite::Composite;
pub use fit::{fit, is_fitted, read_with_fields};
pub use number::to_float;

use super::compare::unpadded;
use super::types::{json, temporal};
use super::{Category, DataType, Value, array, text};
use kernel_base::error::{Error, Result};

/// The names that a catalogue gives to values. The engine downcasts it to its own catalogue.
pub trait Names: std::any::Any {
    /// Makes a value of an enum from a text, or a value of a `reg` type from a text or an oid.
    fn resolve(&self, value: &Value, to: DataType) -> Result<Value>;
    /// The composite type with this id.
    fn composite(&self, id: u32) -> Result<Composite>;
}

/// What a cast may depend on beside the value and the session's time zone.
#[derive(Clone, Copy)]
pub struct Session<'a> {
    /// For the labels of enums and the names of objects.
    pub catalog: &'a dyn Names,
    /// The transaction's time in microseconds since the epoch, for `now`, `today` and the like.
    pub now: Option<i64>,
}

/// Where a cast stands: PostgreSQL allows more the more visibly it was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastContext {
    /// In an expression, unasked.
    Implicit,
    /// Storing into a column or variable.
    Assignment,
    /// CAST or `::`.
    Explicit,
}

use crate::text_search::Config;
use CastContext::{Assignment, Explicit, Implicit};

/// The least context in which a cast is allowed; `None` if there is none.
fn least_context(from: DataType, to: DataType) -> Option<CastContext> {
    use DataType::*;
    if from == to || from == Unknown {
        return Some(Implicit);
    }
    let is_string = |data_type: DataType| data_type.category() == Category::String;
    let is_oid = |data_type: DataType| matches!(data_type, Oid | Regconfig) || data_type.is_reg();
    Some(match (from, to) {
        (Text | Varchar | Bpchar, Text | Varchar | Bpchar | Name) | (Name | Char, Text) => Implicit,
        (Text | Varchar | Bpchar, Char) => Assignment,
        (Int2, Int4 | Int8 | Float4 | Float8 | Numeric) => Implicit,
        (Int4, Int8 | Float4 | Float8 | Numeric) => Implicit,
        (Int8, Float4 | Float8 | Numeric) => Implicit,
        (Numeric | Float4, Float4 | Float8) => Implicit,
        _ if from.is_number() && to.is_number() => Assignment,
        (Int4, Bool | Char) | (Bool | Char, Int4) => Explicit,
        (Int2 | Int4 | Int8 | Oid, _) if is_oid(to) => Implicit,
        (_, Oid) if is_oid(from) => Implicit,
        (_, Int4 | Int8) if is_oid(from) => Assignment,
        (Regproc, Regprocedure) | (Regprocedure, Regproc) | (Text | Varchar, Regclass) => Implicit,
        (Date, Timestamp | Timestamptz) | (Timestamp, Timestamptz) => Implicit,
        (Time, Timetz | Interval) => Implicit,
        (Citext, Text | Varchar) | (Cidr, Inet) | (Bit, Varbit) | (Varbit, Bit) => Implicit,
        (Inet, Cidr) => Assignment,
        (Int4 | Int8, Bit) | (Bit, Int4 | Int8) => Explicit,
        (Timestamp, Date | Time) | (Timestamptz, Date | Time | Timetz | Timestamp) => Assignment,
        (Timetz | Interval, Time) | (Json, Jsonb) | (Jsonb, Json) => Assignment,
        (Jsonb, _) if to == Bool || to.is_number() => Explicit,
        (Record, Composite(_)) | (Composite(_), Record) => Implicit,
        (Void | Any(_), _) | (_, Void | Record | Unknown | Any(_)) => return None,
        (Array(_) | Int2Vector | OidVector, Array(_)) => {
            return least_context(from.scalar(), to.scalar());
        }
        // Through the text representation: out in an assignment, in only when asked for.
        _ if is_string(to) => Assignment,
        _ if is_string(from) => Explicit,
        _ => return None,
    })
}

/// Whether the result can depend on the time zone, the time or the catalogue. Such a cast is not
/// evaluated while a statement is planned.
pub fn is_stable(from: DataType, to: DataType) -> bool {
    let (from, to) = (from.scalar(), to.scalar());
    let is_zoned = |data_type| matches!(data_type, DataType::Timestamptz | DataType::Timetz);
    let reads_time = from.category() == Category::String && to.category() == Category::DateTime;
    from != to && (to.needs_catalog() || is_zoned(from) || is_zoned(to) || reads_time)
}

pub fn can_cast(from: DataType, to: DataType, context: CastContext) -> bool {
    least_context(from, to).is_some_and(|least| least <= context)
}

pub fn cannot_cast(from: DataType, to: DataType) -> Error {
    Error::new(
        sqlstate::CANNOT_COERCE,
        format!("cannot cast type {from} to {to}"),
    )
}

/// Converts a value. Text converts to anything, since a literal of unknown type is held as text;
/// NULL stays NULL. A cast to an enum or a `reg` type needs [`cast_in`].
pub fn cast(value: &Value, to: DataType, context: CastContext) -> Result<Value> {
    cast_in(value, to, context, None)
}

/// As [`cast`], with what stable casts depend on.
pub fn cast_in(
    value: &Value,
    to: DataType,
    context: CastContext,
    session: Option<Session<'_>>,
) -> Result<Value> {
    match (value, to) {
        (Value::Null, _)
        | (Value::Text(_), DataType::Text | DataType::Varchar | DataType::Unknown) => {
            return Ok(value.clone());
        }
        (Value::Text(text), _) => return from_string(text, to, session),
        // The output function keeps the padding.
        (Value::Bpchar(text), DataType::Cstring) => return from_string(text, to, session),
        (Value::Bpchar(text), _) if to != DataType::Bpchar => {
            return from_string(unpadded(text), to, session);
        }
        _ if value.is_of(to) => return Ok(value.clone()),
        (Value::Packed(own), _) if own.data_type == DataType::Citext => {
            return from_string(&String::from_utf8_lossy(&own.bytes), to, session);
        }
        // A byte string is a parameter in binary format.
        (Value::Record(_) | Value::Bytea(_), DataType::Composite(_)) => {
            return resolve(value, to, session);
        }
        (Value::Array { .. }, DataType::Array(element)) => {
            let element = element.data_type();
            return array::map(value, element, |item| {
                cast_in(item, element, context, session)
            });
        }
        _ => {}
    }
    let from = value.data_type();
    if !can_cast(from, to, context) {
        return Err(cannot_cast(from, to));
    }
    if let Some(made) = crate::packed::cast(value, to) {
        return made;
    }
    match (value, to.category()) {
        // The cast spells out what the output function abbreviates.
        (Value::Bool(truth), Category::String) => to.parse(if *truth { "true" } else { "false" }),
        (_, Category::String) => to.parse(&text::to_text(value).unwrap_or_default()),
        (Value::Json(text) | Value::Jsonb(text), _) => json::cast(text, to),
        (Value::Packed(own), _) if from == DataType::Regconfig => {
            cast(&Value::Oid(Config::decode(&own.bytes).0), to, context)
        }
        _ if to == DataType::Regconfig => {
            Ok(Config(number::cast(value, DataType::Oid)?.as_int().unwrap_or(0) as u32).value())
        }
        (_, Category::DateTime | Category::Timespan) => {
            temporal::cast(value, to, session.and_then(|session| session.now))
        }
        _ if to.is_reg() => resolve(&number::cast(value, DataType::Oid)?, to, session),
        _ => number::cast(value, to),
    }
}

fn from_string(text: &str, to: DataType, session: Option<Session<'_>>) -> Result<Value> {
    let scalar = to.scalar();
    let needs_session = to.needs_catalog() || scalar.category() == Category::DateTime;
    match to {
        _ if !needs_session => to.parse(text),
        DataType::Array(_) => {
            array::parse_with(text, scalar, &|item| from_string(item, scalar, session))
        }
        _ if to.needs_catalog() => resolve(&Value::from(text), to, session),
        _ => temporal::parse_at(text, to, session.and_then(|session| session.now)),
    }
}

fn resolve(value: &Value, to: DataType, session: Option<Session<'_>>) -> Result<Value> {
    match (session, to) {
        (Some(session), DataType::Composite(id)) => {
            session.catalog.composite(id)?.read(value, session)
        }
        (Some(session), _) => session.catalog.resolve(value, to),
        (None, _) => Err(Error::unsupported(format!(
            "an implicit conversion to {to} in this place"
        ))
        .hint("write the cast out")),
    }
}

/// The type that CASE, COALESCE, UNION, VALUES, IN, GREATEST and the like give their branches (PostgreSQL's
/// select_common_type). `what` names the construct in the error, 42804.
pub fn common_type(types: &[DataType], what: &str) -> Result<DataType> {
    let mut chosen = DataType::Unknown;
    for &next in types {
        if next == DataType::Unknown || next == chosen {
            continue;
        }
        if chosen == DataType::Unknown {
            chosen = next;
        } else if chosen.scalar().is_row() && next.scalar().is_row() {
            if chosen.scalar() == DataType::Record {
                chosen = next;
            }
        } else if chosen.category() != next.category() {
            let message = format!("{what} types {chosen} and {next} cannot be matched");
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        } else if !chosen.is_preferred()
            && can_cast(chosen, next, Implicit)
            && !can_cast(next, chosen, Implicit)
        {
            chosen = next;
        }
    }
    if chosen == DataType::Unknown {
        return Ok(DataType::Text);
    }
    for &next in types {
        if !can_cast(next, chosen, Implicit) {
            let message = format!("{what} could not convert type {next} to {chosen}");
            return Err(Error::new(sqlstate::CANNOT_COERCE, message));
        }
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(value: &Value, to: DataType) -> String {
        text::to_text(&cast(value, to, Explicit).unwrap()).unwrap()
    }

    #[test]
    fn contexts_are_postgresqls() {
        use DataType::*;
        for (from, to, least) in [
            (Int4, Int8, Some(Implicit)),
            (Int8, Int4, Some(Assignment)),
            (Float8, Int4, Some(Assignment)),
            (Float8, Numeric, Some(Assignment)),
            (Numeric, Float8, Some(Implicit)),
            (Int4, Text, Some(Assignment)),
            (Text, Int4, Some(Explicit)),
            (Bool, Int4, Some(Explicit)),
            (Bool, Int8, None),
            (Bytea, Int4, None),
            (Unknown, Timestamptz, Some(Implicit)),
            (Varchar, Text, Some(Implicit)),
            (Timestamptz, Int8, None),
        ] {
            assert_eq!(least_context(from, to), least, "{from} -> {to}");
        }
    }

    #[test]
    fn rounds_as_postgresql_does() {
        for (number, int) in [
            (0.5, "0"),
            (1.5, "2"),
            (2.5, "2"),
            (-0.5, "0"),
            (-1.5, "-2"),
        ] {
            assert_eq!(shown(&number.into(), DataType::Int4), int);
        }
        let half = text::from_text("2.5", DataType::Numeric).unwrap();
        assert_eq!(shown(&half, DataType::Int4), "3");
        assert_eq!(shown(&true.into(), DataType::Text), "true");
        assert_eq!(shown(&"  7 ".into(), DataType::Int8), "7");
    }

    #[test]
    fn errors_have_postgresql_codes() {
        let code = |value: Value, to| cast(&value, to, Explicit).unwrap_err();
        assert_eq!(code(3e9.into(), DataType::Int4).sqlstate(), "22003");
        assert_eq!(
            code(3e9.into(), DataType::Int4).message(),
            "integer out of range"
        );
        assert_eq!(code(f64::NAN.into(), DataType::Int8).sqlstate(), "22003");
        assert_eq!(
            code(9_223_372_036_854_775_807_f64.into(), DataType::Int8).sqlstate(),
            "22003"
        );
        assert_eq!(code(70_000_i32.into(), DataType::Int2).sqlstate(), "22003");
        assert_eq!(code("x".into(), DataType::Int4).sqlstate(), "22P02");
        assert_eq!(code(true.into(), DataType::Uuid).sqlstate(), "42846");
    }

    #[test]
    fn varchar_is_cut_only_on_request() {
        assert_eq!(fit("äöü".into(), 2, Explicit).unwrap(), "äö".into());
        assert_eq!(fit("äö  ".into(), 2, Assignment).unwrap(), "äö".into());
        assert_eq!(fit("äöü".into(), 3, Assignment).unwrap(), "äöü".into());
        assert_eq!(
            fit("äöü".into(), 2, Assignment).unwrap_err().sqlstate(),
            "22001"
        );
    }

    #[test]
    fn branches_find_their_type() {
        use DataType::*;
        assert_eq!(common_type(&[Int4, Unknown, Int8], "CASE").unwrap(), Int8);
        assert_eq!(
            common_type(&[Int8, Numeric, Float8, Int2], "CASE").unwrap(),
            Float8
        );
        assert_eq!(common_type(&[Unknown, Unknown], "CASE").unwrap(), Text);
        assert_eq!(common_type(&[Varchar, Text], "CASE").unwrap(), Varchar);
        assert_eq!(
            common_type(&[Int4, Text], "CASE").unwrap_err().sqlstate(),
            "42804"
        );
    }
}
