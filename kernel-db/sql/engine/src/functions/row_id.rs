//! The functions behind `ctid`. Only the binder calls them.

use kernel_sql_types::packed::tid;
use kernel_sql_types::{DataType, Value, array};

use super::{Args, Function, Volatility};

pub const CTID: &str = "ctid";

/// Takes the number of key columns, whether the key is a hidden row id, the key's values, and the
/// row's values.
pub fn ctid(args: Vec<DataType>) -> Function {
    Function {
        name: CTID,
        args,
        ret: DataType::Tid,
        strict: false,
        volatility: Volatility::Immutable,
        eval: |args, _| {
            let (key, row) = args[2..].split_at(args.int(0)? as usize);
            Ok(tid::of_row(key, row, args[1] == Value::Bool(true)))
        },
    }
}

/// Takes a `tid` and the index of a key column. If `ret` is an array, it takes an array of them.
pub fn key_field(ret: DataType) -> Function {
    let from = ret
        .element()
        .map_or(DataType::Tid, |_| DataType::Tid.array_of());
    Function {
        name: "key of tid",
        args: vec![from, DataType::Int8],
        ret,
        strict: true,
        volatility: Volatility::Immutable,
        eval: |args, ctx| {
            let (index, of) = (args.int(1)? as usize, ctx.ret.scalar());
            let field = |own: &Value| tid::key_field(own, index, of);
            match array::items(&args[0]) {
                Some(all) => array::value(of, all.iter().map(field).collect()),
                None => Ok(field(&args[0])),
            }
        },
    }
}
