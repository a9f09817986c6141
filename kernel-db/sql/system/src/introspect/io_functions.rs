//! The input and output functions that `pg_type` refers to. They cannot be called, but drivers
//! compare their names and signatures to classify types.

use std::sync::LazyLock;

use super::pseudo_types;
use super::relations::types::functions_by_type;
use kernel_sql_types::DataType;

/// The types whose input and receive functions also take a type's oid and a modifier.
const WITH_MODIFIER: &str = "anycompatiblemultirange anycompatiblerange anymultirange anyrange \
    array bit bpchar domain interval numeric record time timestamp timestamptz timetz varbit varchar";

pub(super) struct IoFunction {
    pub oid: u32,
    pub name: &'static str,
    /// The oids of the argument types.
    pub args: Vec<u32>,
}

pub(super) static ALL: LazyLock<Vec<IoFunction>> = LazyLock::new(|| {
    let pseudo = pseudo_types::ALL
        .iter()
        .map(|own| (own.name, own.functions));
    let mut all = Vec::new();
    for (type_name, functions) in functions_by_type().chain(pseudo) {
        for ((oid, name), args) in functions.into_iter().zip(signatures(type_name)) {
            let args = args.into_iter().filter_map(type_oid).collect();
            all.extend((oid != 0).then_some(IoFunction { oid, name, args }));
        }
    }
    all
});

/// The argument types of a type's input, output, receive and send functions.
fn signatures(name: &str) -> [Vec<&str>; 4] {
    let more: &[&str] = match name {
        "enum" => &["oid"],
        _ if WITH_MODIFIER.split(' ').any(|own| own == name) => &["oid", "int4"],
        _ => &[],
    };
    let value = match name {
        "array" => "anyarray",
        "enum" => "anyenum",
        name => name,
    };
    let reading = |from| [&[from], more].concat();
    [
        reading("cstring"),
        vec![value],
        reading("internal"),
        vec![value],
    ]
}

fn type_oid(name: &str) -> Option<u32> {
    pseudo_types::find(name).or_else(|| DataType::from_internal_name(name).map(DataType::oid))
}

/// Reads `name=oid`. A word without an oid gets 0.
pub(super) fn named(word: &str) -> (u32, &str) {
    match word.split_once('=') {
        Some((name, oid)) => (oid.parse().unwrap_or(0), name),
        None => (0, word),
    }
}
