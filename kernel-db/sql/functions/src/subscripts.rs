//! Subscripts and slices, which the binder plans as function calls.

use super::{Args, Eval, Function, Volatility};
use kernel_base::error::Error;
use kernel_sql_types::{DataType, Value, array, text};

fn function(name: &'static str, ret: DataType, eval: Eval) -> Function {
    let volatility = Volatility::Immutable;
    Function {
        name,
        args: Vec::new(),
        ret,
        strict: true,
        volatility,
        eval,
    }
}

/// `array[i][j]`. The arguments are the array and the subscripts.
pub fn array_element(ret: DataType) -> Function {
    function("array_element", ret, |args, _| {
        let subscripts: Vec<i64> = args[1..].iter().filter_map(Value::as_int).collect();
        Ok(array::element(&args[0], &subscripts).unwrap_or(Value::Null))
    })
}

/// `array[i:j]`. The arguments are the array, and a lower and an upper bound per dimension.
pub fn array_slice(ret: DataType) -> Function {
    function("array_slice", ret, |args, _| {
        let bounds: Vec<i64> = args[1..].iter().filter_map(Value::as_int).collect();
        array::slice(&args[0], bounds.as_chunks().0)
    })
}

/// `name[i]`: a byte of the name, counted from 0. Zero bytes pad the name.
pub fn name_byte() -> Function {
    function("name_byte", DataType::Char, |args, _| {
        let (bytes, index) = (args.text(0)?.as_bytes(), args.int(1)?);
        if !(0..DataType::Name.typlen().into()).contains(&index) {
            return Ok(Value::Null);
        }
        Ok(text::char_value(
            bytes.get(index as usize).copied().unwrap_or(0),
        ))
    })
}

/// An array with one element replaced. The arguments are the array, the element and the subscripts.
pub fn array_with_element(ret: DataType) -> Function {
    let eval: Eval = |args, context| {
        let subscripts: Option<Vec<i64>> = args[2..].iter().map(Value::as_int).collect();
        let null = || {
            Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "array subscript in assignment must not be null",
            )
        };
        array::with_element(
            &args[0],
            context.ret.scalar(),
            &subscripts.ok_or_else(null)?,
            args[1].clone(),
        )
    };
    Function {
        strict: false,
        ..function("array_with_element", ret, eval)
    }
}
