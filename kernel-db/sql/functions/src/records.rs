//! Functions of records: filling them from JSON, replacing a field, and the test for NULL.

use std::collections::HashMap;

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{self, Bool, Int8, Json, Jsonb};
use kernel_sql_types::cast::{CastContext, Session, cast_in, fit, read_with_fields};
use kernel_sql_types::json::scan::{self, Kind};
use kernel_sql_types::record::Record;
use kernel_sql_types::{Value, array};

use crate::json::document;
use crate::overload::{ANY_ELEMENT, Overload, f};
use crate::{Args, Eval, FnCtx, Function, Volatility, mismatch};
use kernel_sql_types::array::DIMENSIONS_MAX;

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("json_populate_record", &[ANY_ELEMENT, Json], ANY_ELEMENT, populate).stable().accepts_null(),
    f("jsonb_populate_record", &[ANY_ELEMENT, Jsonb], ANY_ELEMENT, populate).stable().accepts_null(),
];

impl<'a> FnCtx<'a> {
    pub fn session(&self) -> Session<'a> {
        Session {
            catalog: self.catalog,
            now: Some(self.wall_us),
        }
    }
}

fn internal(name: &'static str, args: &[DataType], ret: DataType, eval: Eval) -> Function {
    Function {
        name,
        args: args.to_vec(),
        ret,
        strict: false,
        volatility: Volatility::Immutable,
        eval,
    }
}

/// `record IS NULL`, or with true `IS NOT NULL`. Indexes and vectors must not take it for a test of
/// the value itself.
pub fn row_is_null() -> Function {
    internal(
        "row is null",
        &[DataType::Record, Bool],
        Bool,
        |args, _| match args {
            [Value::Record(fields), Value::Bool(negated)] => {
                Ok(fields.iter().all(|own| own.is_null() != *negated).into())
            }
            [_, Value::Bool(negated)] => Ok((!negated).into()),
            _ => Err(mismatch(args)),
        },
    )
}

/// A record with another value in the field at an index.
pub fn with_field(of: DataType, field: DataType) -> Function {
    internal("with field", &[of, Int8, field], of, |args, _| match args {
        [Value::Record(record), _, value] => Ok(Value::Record(
            record.with_field(args.int(1)? as usize, value.clone()),
        )),
        _ => Err(mismatch(args)),
    })
}

/// The name of [`populate_each`] in a plan.
pub const POPULATE_EACH: &str = "populate each";

/// The rows of `json_populate_recordset`, as an array.
pub fn populate_each(of: DataType, json: DataType) -> Function {
    let function = internal(POPULATE_EACH, &[of, json], of.array_of(), |args, ctx| {
        if args[1].is_null() {
            return Ok(Value::Null);
        }
        let objects = scan::children(expect(document(args, 1)?, Kind::Array)?);
        let (of, session) = (ctx.ret.scalar(), ctx.session());
        array::value(
            of,
            objects
                .map(|own| filled(&args[0], own, of, session))
                .collect::<Result<Vec<_>>>()?,
        )
    });
    Function {
        volatility: Volatility::Stable,
        ..function
    }
}

fn populate(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    if args[1].is_null() {
        return Ok(args[0].clone());
    }
    filled(&args[0], document(args, 1)?, ctx.ret, ctx.session())
}

fn expect(json: &str, kind: Kind) -> Result<&str> {
    let message = || format!("cannot fill a record from a JSON non-{}", kind.name());
    (Kind::of(json) == kind)
        .then_some(json)
        .ok_or_else(|| Error::invalid_parameter(message()))
}

/// `base` with the members of a JSON object in the fields of their names.
fn filled(base: &Value, object: &str, of: DataType, session: Session<'_>) -> Result<Value> {
    let composite = of
        .user_id()
        .filter(|_| of.is_composite())
        .map(|id| session.catalog.composite(id))
        .transpose()?;
    let base = match (base, &composite) {
        (Value::Record(base), _) => base.clone(),
        (_, Some(composite)) => composite.empty(),
        _ => {
            return Err(Error::unsupported(
                "filling a record of an unknown type from JSON",
            ));
        }
    };
    let members = scan::members(expect(object, Kind::Object)?)
        .map(|(key, value)| Ok((scan::unquote(key)?, value)));
    let members: HashMap<_, _> = members.collect::<Result<_>>()?;
    let mut values = base.to_vec();
    for (index, value) in values.iter_mut().enumerate() {
        let Some(json) = members.get(&*base.name(index)) else {
            continue;
        };
        let declared = match (&composite, base.row_type()) {
            (Some(composite), _) => composite.types.get(index).copied(),
            (_, described) => described
                .and_then(|row_type| row_type.fields.get(index))
                .map(|field| (field.data_type, field.modifier)),
        };
        let (to, modifier) = declared.unwrap_or((value.data_type(), None));
        *value = field_from_json(json, value, to, modifier, session)?;
    }
    match composite {
        Some(composite) => composite.of(&values, session),
        None => Ok(Value::Record(Record::from(values).named_like(&base))),
    }
}

/// A JSON value as a value of a column. An object fills the fields of `base`.
pub fn field_from_json(
    json: &str,
    base: &Value,
    to: DataType,
    modifier: Option<u32>,
    session: Session<'_>,
) -> Result<Value> {
    let Some(modifier) = modifier else {
        return from_json(json, base, to, session);
    };
    let value = if to == DataType::Interval {
        let text = from_json(json, base, DataType::Text, session)?;
        let interval = text
            .as_str()
            .and_then(|text| read_with_fields(text, to, Some(modifier)));
        interval.unwrap_or(Ok(Value::Null))?
    } else {
        from_json(json, base, to, session)?
    };
    fit(value, modifier, CastContext::Assignment)
}

fn from_json(json: &str, base: &Value, to: DataType, session: Session<'_>) -> Result<Value> {
    let text = match (Kind::of(json), to.element()) {
        (Kind::Null, _) => None,
        _ if matches!(to, Json | Jsonb) => Some(json.into()),
        (Kind::String, _) => scan::as_text(json)?,
        (Kind::Array, Some(element)) => Some(array_literal(json, element, session)?.into()),
        (_, Some(_)) => {
            return Err(Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                "expected JSON array",
            ));
        }
        _ if to.is_composite() => return filled(base, json, to, session),
        _ => scan::as_text(json)?,
    };
    cast_in(
        &text.as_deref().into(),
        to,
        CastContext::Explicit,
        Some(session),
    )
}

/// A JSON array in the syntax of SQL arrays. As in PostgreSQL, the first elements decide how many
/// dimensions it has, and an array below those is an element.
fn array_literal(json: &str, element: DataType, session: Session<'_>) -> Result<String> {
    let mut dimensions = 0;
    let mut first = Some(json);
    while let Some(array) = first.filter(|item| Kind::of(item) == Kind::Array) {
        dimensions += 1;
        first = scan::children(array).next();
    }
    if first.is_none() && json.chars().all(|c| c.is_whitespace() || "[],".contains(c)) {
        return Ok("{}".to_string());
    }
    if dimensions > DIMENSIONS_MAX {
        let message = format!("an array has at most {DIMENSIONS_MAX} dimensions");
        return Err(Error::limit_exceeded(message));
    }
    dimension_literal(json, dimensions, element, session)
}

fn dimension_literal(
    json: &str,
    dimensions: usize,
    element: DataType,
    session: Session<'_>,
) -> Result<String> {
    let item = |item: &str| {
        if dimensions > 1 && Kind::of(item) == Kind::Array {
            return dimension_literal(item, dimensions - 1, element, session);
        }
        let text =
            kernel_sql_types::text::to_text(&from_json(item, &Value::Null, element, session)?);
        Ok(text.map_or_else(
            || "NULL".to_string(),
            |text| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        ))
    };
    let items = scan::children(json).map(item).collect::<Result<Vec<_>>>()?;
    Ok(format!("{{{}}}", items.join(",")))
}
