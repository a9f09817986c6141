//! The index that finds objects by something other than their oid.

use rpds::RedBlackTreeSetSync;

use super::Object;

/// A set of keys within which an object is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Space {
    Database,
    /// By database.
    Schema,
    /// Tables, views and sequences, by schema.
    Relation,
    /// Tables, by schema and the name of an index or a primary key.
    Index,
    Function,
    Type,
    /// Tables, by the id in their rows' keys. The name is empty.
    Storage,
    /// Objects, by an object that they depend on. The name is empty.
    Dependent,
}

/// Space, parent, name, oid.
type Entry = (Space, u32, String, u32);

/// The oid is part of each entry. So overloads share a name, and the objects of one change can be
/// put and removed in any order.
#[derive(Clone, Debug, Default)]
pub(super) struct Names(RedBlackTreeSetSync<Entry>);

impl Names {
    pub fn add(&mut self, object: &Object) {
        for entry in entries(object) {
            self.0.insert_mut(entry);
        }
    }

    pub fn remove(&mut self, object: &Object) {
        for entry in entries(object) {
            self.0.remove_mut(&entry);
        }
    }

    /// The oids under one name, in ascending order.
    pub fn named(&self, space: Space, parent: u32, name: &str) -> Vec<u32> {
        let bound = |oid| (space, parent, name.to_string(), oid);
        let found = self.0.range(bound(0)..=bound(u32::MAX));
        found.map(|entry| entry.3).collect()
    }

    /// The oids under one parent, in the order of their names.
    pub fn within(&self, space: Space, parent: u32) -> impl Iterator<Item = u32> {
        let found = self.0.range((space, parent, String::new(), 0)..);
        let found = found.take_while(move |entry| (entry.0, entry.1) == (space, parent));
        found.map(|entry| entry.3)
    }
}

fn entries(object: &Object) -> Vec<Entry> {
    let meta = object.meta();
    let named = |space, name: &str| (space, meta.parent, name.to_string(), meta.oid);
    let space = match object {
        Object::Database(_) => Space::Database,
        Object::Schema(_) => Space::Schema,
        Object::Table(_) | Object::View(_) | Object::Sequence(_) => Space::Relation,
        Object::Function(_) => Space::Function,
        Object::Enum(_) => Space::Type,
    };
    let mut entries = vec![named(space, object.name())];
    for &used in &meta.depends {
        entries.push((Space::Dependent, used, String::new(), meta.oid));
    }
    if let Object::Table(table) = object {
        entries.push((Space::Storage, table.id, String::new(), meta.oid));
        entries.extend(table.indexes.iter().map(|i| named(Space::Index, &i.name)));
        if !table.hidden_row_id {
            entries.push(named(Space::Index, &table.primary_key_name));
        }
    }
    entries
}
