//! A hash of the definitions that a compiled function depends on.

use serde::Serialize;
use xxhash_rust::xxh3::Xxh3;

use crate::catalog::{Catalog, FunctionDef, Key, Meta, Object, Table};

#[derive(Clone, Copy, Debug)]
pub struct Fingerprint {
    pub hash: u64,
    /// One of the tables has a column that events leave out.
    pub omits_columns: bool,
}

/// `def` is compiled. Privileges, comments, and the settings of capture and recording do not count.
pub fn fingerprint(def: &FunctionDef, catalog: &Catalog) -> Fingerprint {
    *def.fingerprint.get_or_init(|| {
        let (mut hash, mut omits_columns) = (Xxh3::new(), false);
        let others = def.depends_on().filter(|key| *key != Key::object(def.id));
        for oid in others.filter_map(Key::oid).chain([def.id]) {
            match catalog.object(oid) {
                Some(Object::Function(found)) => {
                    let mut plain = FunctionDef::clone(found);
                    (plain.meta, plain.options.is_recorded) = (Meta::default(), false);
                    add(&mut hash, &plain);
                }
                Some(Object::Table(found)) => {
                    omits_columns |= found.omits_columns();
                    let mut plain = Table::clone(found);
                    (plain.meta, plain.capture) = (Meta::default(), None);
                    add(&mut hash, &plain);
                }
                Some(view @ Object::View(_)) => {
                    let mut plain = view.clone();
                    *plain.meta_mut() = Meta::default();
                    add(&mut hash, &plain);
                }
                _ => {}
            }
        }
        Fingerprint {
            hash: hash.digest(),
            omits_columns,
        }
    })
}

fn add(hash: &mut Xxh3, definition: &impl Serialize) {
    hash.update(&serde_json::to_vec(definition).unwrap_or_default());
}
