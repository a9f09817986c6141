//! The index that finds objects by something other than their oid.

use std::collections::BTreeSet;

use rpds::RedBlackTreeSetSync;

use super::Object;
use super::dependencies::{Key, Stamps, note};

/// A set of keys within which an object is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Space {
    Database,
    /// By database.
    Schema,
    /// Tables, views, sequences and composite types, by schema.
    Relation,
    /// Tables, by schema and the name of an index or a primary key.
    Index,
    Function,
    Type,
    /// Tables, by the id in their rows' keys. The name is empty.
    Storage,
    /// Objects, by an object that they depend on. The name is empty.
    Dependent,
    Role,
    /// The tables of all databases that list opt-outs. The parent is 0, and the name is empty.
    OptOuts,
    /// By database.
    Extension,
    /// Extensions, by their parent.
    Installed,
}

/// Space, parent, name, oid.
type Entry = (Space, u32, String, u32);

/// The oid is part of each entry. So overloads share a name, and the objects of one change can be
/// put and removed in any order.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    entries: RedBlackTreeSetSync<Entry>,
    pub stamps: Stamps,
}

impl Names {
    pub fn add(&mut self, object: &Object) {
        self.stamps.add(object.oid(), object.lookup_keys());
        for entry in entries(object) {
            self.entries.insert_mut(entry);
        }
    }

    pub fn remove(&mut self, object: &Object) {
        self.stamps.remove(object.oid(), object.lookup_keys());
        for entry in entries(object) {
            self.entries.remove_mut(&entry);
        }
    }

    /// The oids under one name, in ascending order.
    pub fn named(&self, space: Space, parent: u32, name: &str) -> Vec<u32> {
        note(|| key(space, parent, name));
        let bound = |oid| (space, parent, name.to_string(), oid);
        let found = self.entries.range(bound(0)..=bound(u32::MAX));
        found.map(|entry| entry.3).collect()
    }

    /// The oids under one parent, in the order of their names.
    pub fn within(&self, space: Space, parent: u32) -> impl Iterator<Item = u32> {
        note(|| match space.has_names() {
            true => Key::ALL,
            false => key(space, parent, ""),
        });
        let found = self.entries.range((space, parent, String::new(), 0)..);
        let found = found.take_while(move |entry| (entry.0, entry.1) == (space, parent));
        found.map(|entry| entry.3)
    }
}

impl Space {
    fn has_names(self) -> bool {
        !matches!(self, Self::Storage | Self::Dependent | Self::OptOuts)
    }
}

/// An index cannot have the name of another relation, so the two spaces share their keys.
fn key(space: Space, parent: u32, name: &str) -> Key {
    let space = match space {
        Space::Index => Space::Relation,
        other => other,
    };
    Key::name(space as u8, parent, name)
}

impl Object {
    /// The keys of all lookups that find the object, except the lookup by oid.
    pub fn lookup_keys(&self) -> impl Iterator<Item = Key> + use<> {
        let entries = entries(self).into_iter();
        entries.map(|(space, parent, name, _)| key(space, parent, &name))
    }

    /// The keys of the names that the object occupies.
    pub fn name_keys(&self) -> BTreeSet<Key> {
        let named = entries(self).into_iter().filter(|e| e.0.has_names());
        let keys = named.map(|(space, parent, name, _)| key(space, parent, &name));
        keys.collect()
    }
}

impl super::Catalog {
    /// The oids of the objects that have a relation, index, type or function `name` in a schema.
    pub fn holders_of(&self, schema: u32, name: &str) -> impl Iterator<Item = u32> {
        let spaces = [Space::Relation, Space::Index, Space::Type, Space::Function].into_iter();
        spaces.flat_map(move |space| self.names.named(space, schema, name))
    }

    /// The other objects that have one of the object's names, or a function's signature.
    pub fn namesakes(&self, object: &Object) -> Vec<&Object> {
        let mut found = Vec::new();
        for (space, parent, name, _) in entries(object).into_iter().filter(|e| e.0.has_names()) {
            let spaces: &[Space] = match space {
                Space::Relation => &[Space::Relation, Space::Index, Space::Type],
                Space::Index => &[Space::Relation, Space::Index],
                Space::Type => &[Space::Relation, Space::Type],
                _ => &[space],
            };
            let oids = spaces
                .iter()
                .flat_map(|space| self.names.named(*space, parent, &name));
            found.extend(oids.filter_map(|oid| self.object(oid)));
        }
        let signature = |function: &Object| function.as_function().map(|def| def.arg_types());
        found.retain(|other| other.oid() != object.oid() && signature(other) == signature(object));
        found
    }
}

fn entries(object: &Object) -> Vec<Entry> {
    let meta = object.meta();
    let named = |space, name: &str| (space, meta.parent, name.to_string(), meta.oid);
    let space = match object {
        Object::Database(_) => Space::Database,
        Object::Schema(_) => Space::Schema,
        Object::Table(_) | Object::View(_) | Object::Sequence(_) | Object::Composite(_) => {
            Space::Relation
        }
        Object::Function(_) => Space::Function,
        Object::Enum(_) | Object::Domain(_) => Space::Type,
        Object::Extension(_) => Space::Installed,
        Object::Role(_) => Space::Role,
    };
    let mut entries = vec![named(space, object.name())];
    for &used in &meta.depends {
        entries.push((Space::Dependent, used, String::new(), meta.oid));
    }
    if let Object::Extension(own) = object {
        entries.push((Space::Extension, own.database, own.name.clone(), meta.oid));
    }
    if let Object::Table(table) = object {
        entries.push((Space::Storage, table.id, String::new(), meta.oid));
        entries.extend(table.indexes.iter().map(|i| named(Space::Index, &i.name)));
        if table.purpose_check().is_some() {
            entries.push((Space::OptOuts, 0, String::new(), meta.oid));
        }
        if !table.hidden_row_id {
            entries.push(named(Space::Index, &table.primary_key_name));
        }
    }
    entries
}
