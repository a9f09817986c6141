//! The definitions of the system relations, read from `system.txt`. Their rows come from
//! `kernel-sql-system`.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::{ColumnDef, Table};
use crate::DataType;

/// The hidden last column of a catalogue table. A system view does not have it.
pub const TABLE_OID: &str = "tableoid";

struct Definitions {
    by_oid: BTreeMap<u32, Arc<Table>>,
    by_name: BTreeMap<&'static str, BTreeMap<&'static str, u32>>,
    /// The oids of the fallback relations, which are all in the schema `dbos`.
    fallbacks: BTreeMap<&'static str, u32>,
}

static DEFINITIONS: LazyLock<Definitions> = LazyLock::new(|| {
    let mut entries: Vec<(&str, Vec<ColumnDef>)> = Vec::new();
    let lines = include_str!("system.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match entries.last_mut().filter(|_| line.starts_with(' ')) {
            Some((_, columns)) => columns.extend(line.split_whitespace().map(column)),
            None => entries.push((line, Vec::new())),
        }
    }
    let (mut by_oid, mut by_name) = (BTreeMap::new(), BTreeMap::<_, BTreeMap<_, _>>::new());
    let mut fallbacks = BTreeMap::new();
    for (head, mut columns) in entries {
        let [schema, name, oid, kind] = head.split(['.', ' ']).collect::<Vec<_>>()[..] else {
            unreachable!("system.txt: {head}");
        };
        let id = oid.parse().expect("system.txt has numeric oids");
        if kind == "r" {
            columns.push(ColumnDef::new(TABLE_OID, DataType::Oid));
        }
        let table = Table {
            id,
            schema: schema.to_string(),
            name: name.to_string(),
            columns,
            hidden_row_id: kind == "r",
            is_system: true,
            ..Table::default()
        };
        by_oid.insert(id, Arc::new(table));
        match kind {
            "f" => fallbacks.insert(name, id),
            _ => by_name.entry(schema).or_default().insert(name, id),
        };
    }
    Definitions {
        by_oid,
        by_name,
        fallbacks,
    }
});

/// Reads `name:type`, where `!` after the type means NOT NULL.
fn column(word: &str) -> ColumnDef {
    let (name, type_name) = word.split_once(':').expect("system.txt has name:type");
    let plain = type_name.trim_end_matches(['!', '[', ']']);
    let found = DataType::from_internal_name(plain);
    let element = found.expect("system.txt names built-in types");
    let data_type = match type_name.contains('[') {
        true => element.array_of(),
        false => element,
    };
    ColumnDef {
        not_null: type_name.ends_with('!'),
        ..ColumnDef::new(name, data_type)
    }
}

pub fn table(schema: &str, name: &str) -> Option<&'static Arc<Table>> {
    by_oid(*DEFINITIONS.by_name.get(schema)?.get(name)?)
}

/// The fallback relation `dbos.name`; `system.txt` explains the term.
pub fn fallback(name: &str) -> Option<&'static Arc<Table>> {
    by_oid(*DEFINITIONS.fallbacks.get(name)?)
}

pub fn is_fallback(table: &Table) -> bool {
    table.is_system && DEFINITIONS.fallbacks.get(table.name.as_str()) == Some(&table.id)
}

/// The oid of a system relation is its `Table::id`.
pub fn by_oid(oid: u32) -> Option<&'static Arc<Table>> {
    DEFINITIONS.by_oid.get(&oid)
}

pub fn all() -> impl Iterator<Item = &'static Arc<Table>> {
    DEFINITIONS.by_oid.values()
}
