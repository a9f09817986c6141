//! A whole catalogue as one JSON value.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Catalog, Dropped, FunctionDef, Meta, Object, PUBLIC_SCHEMA, Sequence, Table};
use kernel_base::error::{Error, Result};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    version: u64,
    next_id: u32,
    dropped: Vec<Dropped>,
    /// Absent up to store format 5, which has the three maps below. All their objects belong to
    /// the schema `public` of the default database.
    objects: Option<Vec<Object>>,
    #[serde(skip_serializing)]
    tables: BTreeMap<String, Table>,
    #[serde(skip_serializing)]
    sequences: BTreeMap<String, Sequence>,
    #[serde(skip_serializing)]
    functions: BTreeMap<String, Vec<FunctionDef>>,
}

impl Catalog {
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        let stored = Stored {
            version: self.version,
            next_id: self.next_id,
            dropped: self.dropped.clone(),
            objects: Some(self.objects().cloned().collect()),
            ..Stored::default()
        };
        serde_json::to_vec(&stored).map_err(|e| Error::internal(format!("catalogue: {e}")))
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let stored: Stored = serde_json::from_slice(bytes)
            .map_err(|e| Error::internal(format!("catalogue: {e}")))?;
        let mut catalog = match stored.objects {
            Some(_) => Self::default(),
            None => Self::new(),
        };
        (catalog.version, catalog.next_id) = (stored.version, stored.next_id);
        catalog.dropped = stored.dropped;
        for object in stored.objects.into_iter().flatten() {
            catalog.install(object);
        }
        let tables = stored.tables.into_values().map(|t| (t.id, t.into()));
        let sequences = stored.sequences.into_values().map(|s| (s.id, s.into()));
        let functions = stored.functions.into_values().flatten();
        let functions = functions.map(|f| (f.id, Object::from(f)));
        let mut released = Vec::new();
        for (oid, mut object) in functions.chain(tables).chain(sequences) {
            *object.meta_mut() = Meta {
                version: stored.version,
                ..Meta::new(oid, PUBLIC_SCHEMA)
            };
            catalog.install(object.clone());
            released.push(object);
        }
        // Their defaults and checks name functions and sequences without a schema.
        for mut object in released {
            let mut depends = Vec::new();
            for text in object.texts_mut() {
                let (qualified, named) = crate::bind::stored::renamed(&catalog, &catalog, text);
                *text = qualified;
                depends.extend(named);
            }
            depends.sort_unstable();
            depends.dedup();
            object.meta_mut().depends = depends;
            catalog.install(object);
        }
        catalog.link_released_sequences();
        Ok(catalog)
    }

    /// Store format 5 records only the name of the table that owns a sequence. The owning column
    /// is the one whose default names the sequence.
    fn link_released_sequences(&mut self) {
        let mut linked = Vec::new();
        for sequence in self.sequences().filter(|s| s.meta.depends.is_empty()) {
            let owner = sequence.owner.as_deref();
            let Some(table) = owner.and_then(|name| self.table(Some(super::PUBLIC), name)) else {
                continue;
            };
            let names_it = |text: &String| {
                let (_, named) = crate::bind::stored::renamed(self, self, text);
                named.contains(&sequence.meta.oid)
            };
            let column = table
                .columns
                .iter()
                .position(|c| c.default.iter().any(names_it));
            let mut sequence = Sequence::clone(sequence);
            sequence.meta.depends = vec![table.meta.oid];
            sequence.owner_column = column.map(|position| table.number_of(position));
            let data_type =
                column.and_then(|c| super::SequenceType::of(table.columns[c].data_type));
            let fits = |own: &super::SequenceType| {
                own.range().0 <= sequence.min && sequence.max <= own.range().1
            };
            sequence.value_type = data_type.filter(fits).unwrap_or_default();
            linked.push(sequence);
        }
        for sequence in linked {
            self.install(sequence.into());
        }
    }
}
