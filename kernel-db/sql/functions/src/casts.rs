//! Casts that the binder plans as function calls.

use super::{Args, Function, Volatility};
use kernel_base::error::Error;
use kernel_sql_types::cast::{CastContext, Session, cast_in};
use kernel_sql_types::{DataType, Value, array};

/// The name of [`stable_cast`], which no call can mean.
pub const STABLE_CAST: &str = "cast";

/// A cast that depends on the session or the catalogue. As a stable function it is never evaluated
/// while a statement is planned or routed.
pub fn stable_cast(to: DataType) -> Function {
    Function {
        name: STABLE_CAST,
        args: vec![DataType::Unknown],
        ret: to,
        strict: true,
        volatility: Volatility::Stable,
        eval: |args, context| {
            let session = Session {
                catalog: context.catalog,
                now: Some(context.wall_us),
            };
            cast_in(&args[0], context.ret, CastContext::Explicit, Some(session))
        },
    }
}

/// The name of [`current_name`], which no call can mean.
pub const CURRENT_NAME: &str = "current name";

/// Looks up the name of a `regclass` again, or the names in an array of them.
pub fn current_name(of: DataType) -> Function {
    Function {
        name: CURRENT_NAME,
        eval: |args, context| {
            let oids = if context.ret == DataType::Regclass {
                DataType::Oid
            } else {
                DataType::Oid.array()?
            };
            let session = Session {
                catalog: context.catalog,
                now: None,
            };
            let oids = cast_in(&args[0], oids, CastContext::Explicit, None)?;
            cast_in(&oids, context.ret, CastContext::Explicit, Some(session))
        },
        ..stable_cast(of)
    }
}

/// A cast to a string that prints intervals and bytes as under the default settings.
pub fn default_output_cast(to: DataType) -> Function {
    Function {
        name: "default output",
        volatility: Volatility::Immutable,
        eval: |args, context| {
            let _style = kernel_sql_types::time::style::enter_default_output(true);
            cast_in(&args[0], context.ret, CastContext::Explicit, None)
        },
        ..stable_cast(to)
    }
}

/// The name of [`read_time`], which no call can mean.
pub const READ_TIME: &str = "relative time";

/// The stable cast of a literal such as `now` or `today`.
pub fn read_time(to: DataType) -> Function {
    Function {
        name: READ_TIME,
        ..stable_cast(to)
    }
}

/// The cast from `"char"` to integer. The value alone does not tell it from the cast of a text.
pub fn char_code() -> Function {
    Function {
        name: "int4",
        args: vec![DataType::Char],
        ret: DataType::Int4,
        strict: true,
        volatility: Volatility::Immutable,
        eval: |args, _| {
            let byte = kernel_sql_types::text::parse_escaped(args.text(0)?)
                .map_or(b'\\', |bytes| bytes.first().copied().unwrap_or(0));
            Ok(Value::Int4(byte.cast_signed().into()))
        },
    }
}

/// Makes an `oidvector` or an `int2vector` from an array of its elements.
pub fn to_vector(to: DataType) -> Function {
    Function {
        name: to.internal_name(),
        args: vec![DataType::Unknown],
        ret: to,
        strict: true,
        volatility: Volatility::Stable,
        eval: |args, context| {
            let (to, items) = (
                context.ret,
                array::items(&args[0]).map_or_else(Vec::new, |own| own.to_vec()),
            );
            if items.iter().any(Value::is_null) {
                return Err(Error::new(
                    sqlstate::DATATYPE_MISMATCH,
                    format!("array is not a valid {to}"),
                ));
            }
            array::vector(to.element().unwrap_or(to), items)
        },
    }
}
