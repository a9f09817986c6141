//! The pseudo-types, such as `trigger` and `anyarray`. No value has one, but `pg_type` lists them,
//! and the signatures of functions name them.

use std::sync::LazyLock;

use super::oid;
use super::rows::{Rows, row};
use kernel_sql_engine::catalog::PG_CATALOG;
use kernel_sql_types::quote::identifier_list;

/// A line of `pseudo_types.txt`.
pub(super) struct PseudoType {
    pub name: &'static str,
    pub oid: u32,
    length: i16,
    alignment: &'static str,
    storage: &'static str,
    /// The oids and names of the input, output, receive and send functions.
    functions: [(u32, &'static str); 4],
}

pub(super) static ALL: LazyLock<Vec<PseudoType>> = LazyLock::new(|| {
    let lines = include_str!("pseudo_types.txt").lines();
    lines.filter_map(read).collect()
});

fn read(line: &'static str) -> Option<PseudoType> {
    let words: [&str; 9] = Vec::from_iter(line.split(' ')).try_into().ok()?;
    let [name, oid, length, alignment, storage, functions @ ..] = words;
    Some(PseudoType {
        name,
        oid: oid.parse().ok()?,
        length: length.parse().ok()?,
        alignment,
        storage,
        functions: functions.map(super::relations::types::named),
    })
}

pub(super) fn by_oid(oid: u32) -> Option<&'static PseudoType> {
    ALL.iter().find(|own| own.oid == oid)
}

/// The oid of the pseudo-type that `text` names, with or without its schema.
pub(super) fn find(text: &str) -> Option<u32> {
    let mut parts = identifier_list(text, '.')?;
    let name = parts.pop()?;
    let found = ALL.iter().find(|own| own.name == name)?;
    (parts.is_empty() || parts == [PG_CATALOG]).then_some(found.oid)
}

/// Adds their rows to `pg_type`.
pub(super) fn list(rows: &mut Rows<'_>) {
    let selection = rows.selection();
    for own in ALL.iter().filter(|own| selection.has(own.oid, own.name)) {
        let [input, output, receive, send] = own.functions.map(|(oid, _)| oid);
        row!(rows;
            oid = own.oid,
            typname = own.name,
            typnamespace = oid::CATALOG_SCHEMA,
            typowner = oid::OWNER,
            typlen = own.length,
            typbyval = own.length > 0,
            typtype = "p",
            typcategory = "P",
            typisdefined = true,
            typdelim = ",",
            typinput = input,
            typoutput = output,
            typreceive = receive,
            typsend = send,
            typalign = own.alignment,
            typstorage = own.storage,
            typtypmod = -1,
        );
    }
}
