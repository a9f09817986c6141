//! Release 46ffae7 wrote store format 5.
//!
//! * Its catalogue is one value with three maps. Their objects belong to the schema `public` of the
//!   default database.
//! * It did not mark the index of a unique constraint.
//! * A sequence had a counter in each of P partitions, for every P-th value.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::bind::stored::renamed;
use crate::catalog::{
    Catalog, FunctionDef, Index, Meta, Object, PUBLIC, PUBLIC_SCHEMA, Sequence, SequenceType, Table,
};
use kernel_base::sequence::Position;

/// The objects of such a catalogue, by name.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(in crate::catalog) struct Maps {
    tables: BTreeMap<String, Table>,
    sequences: BTreeMap<String, Sequence>,
    functions: BTreeMap<String, Vec<FunctionDef>>,
}

/// The catalogue with these objects at `version`.
pub(in crate::catalog) fn convert_maps(maps: Maps, version: u64) -> Catalog {
    let mut catalog = Catalog::new();
    let tables = maps.tables.into_values().map(|t| (t.id, t.into()));
    let sequences = maps.sequences.into_values().map(|s| (s.id, s.into()));
    let functions = maps.functions.into_values().flatten();
    let functions = functions.map(|f| (f.id, Object::from(f)));
    let mut objects = Vec::new();
    for (oid, mut object) in functions.chain(tables).chain(sequences) {
        *object.meta_mut() = Meta {
            version,
            ..Meta::new(oid, PUBLIC_SCHEMA)
        };
        catalog.install(object.clone());
        objects.push(object);
    }
    // Their defaults and checks name functions and sequences without a schema.
    for mut object in objects {
        let mut depends = Vec::new();
        for text in object.texts_mut() {
            let (qualified, named) = renamed(&catalog, &catalog, text);
            *text = qualified;
            depends.extend(named);
        }
        depends.sort_unstable();
        depends.dedup();
        object.meta_mut().depends = depends;
        catalog.install(object);
    }
    link_sequences(&mut catalog);
    catalog
}

/// Store format 5 records only the name of the table that owns a sequence. The owning column
/// is the one whose default names the sequence.
fn link_sequences(catalog: &mut Catalog) {
    let mut linked = Vec::new();
    for sequence in catalog.sequences().filter(|s| s.meta.depends.is_empty()) {
        let owner = sequence.owner.as_deref();
        let Some(table) = owner.and_then(|name| catalog.table(Some(PUBLIC), name)) else {
            continue;
        };
        let names_it = |text: &String| {
            let (_, named) = renamed(catalog, catalog, text);
            named.contains(&sequence.meta.oid)
        };
        let column = table
            .columns
            .iter()
            .position(|c| c.default.iter().any(names_it));
        let mut sequence = Sequence::clone(sequence);
        sequence.meta.depends = vec![table.meta.oid];
        sequence.owner_column = column.map(|position| table.number_of(position));
        let data_type = column.and_then(|c| SequenceType::of(table.columns[c].data_type));
        let fits = |of: &SequenceType| of.range().0 <= sequence.min && sequence.max <= of.range().1;
        sequence.value_type = data_type.filter(fits).unwrap_or_default();
        linked.push(sequence);
    }
    for sequence in linked {
        catalog.install(sequence.into());
    }
}

impl Index {
    /// True if `DROP CONSTRAINT` and its relatives find the index. An unmarked unique one counts if it
    /// was made with its table.
    pub fn answers_as_constraint(&self) -> bool {
        self.is_constraint || self.unique && self.since.is_none()
    }
}

/// Whether a sequence may have counted in every partition. Its row then starts after the highest
/// value that any of those counters has given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stripes {
    /// Every later release stores this field.
    #[serde(default = "is_striped")]
    striped: bool,
    /// The increment of that time, if it was changed since.
    #[serde(default)]
    striped_increment: Option<i64>,
}

fn is_striped() -> bool {
    true
}

impl Sequence {
    /// True if [`Self::initial_position`] needs the counters of the partitions.
    pub fn has_counters(&self) -> bool {
        self.stripes.striped
    }

    /// Call it once the sequence has a row or a new id.
    pub fn forget_counters(&mut self) {
        self.stripes.striped = false;
    }

    /// Call it before the increment may change.
    pub fn remember_increment(&mut self) {
        if self.has_counters() {
            self.stripes.striped_increment.get_or_insert(self.increment);
        }
    }

    /// The position while the sequence has no row. `counts` has the number of values that each
    /// partition has given, and is empty for a sequence without counters.
    pub fn initial_position(&self, counts: &[u64]) -> Position {
        let partitions = counts.len() as i128;
        let used = (0..).zip(counts).filter(|(_, count)| **count > 0);
        let steps = used
            .map(|(partition, count)| (i128::from(*count) - 1) * partitions + partition)
            .max();
        let increment = self.stripes.striped_increment.unwrap_or(self.increment);
        let offset = i128::from(increment).saturating_mul(steps.unwrap_or(0));
        let last = offset.saturating_add(self.restart.unwrap_or(self.start).into());
        Position {
            last: last.clamp(i64::MIN.into(), i64::MAX.into()) as i64,
            called: steps.is_some(),
        }
    }
}
