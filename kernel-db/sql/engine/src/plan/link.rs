//! A foreign key, resolved against the current definitions of its two tables.

use std::sync::Arc;

use crate::DataType;
use crate::catalog::{Catalog, ForeignKey, Index, IndexState, ReferentialAction, Table};
use kernel_base::error::{Error, Result};

/// A foreign key and the means to find a key's rows on both sides. A *key* is one value for each
/// of the foreign key's columns, in the order of its declaration.
#[derive(Debug)]
pub struct Link {
    pub key: ForeignKey,
    pub child: Side,
    pub parent: Side,
}

/// One of the two tables of a foreign key.
#[derive(Debug)]
pub struct Side {
    pub table: Arc<Table>,
    /// Positions of the key's columns.
    pub columns: Vec<usize>,
    /// The index whose first columns are the key's; 0 for the primary key.
    pub index: u16,
    /// The index's first columns, in its order.
    pub parts: Vec<Part>,
    pub placement: Placement,
    /// The values of the key that are `citext` here and text in the parent. They compare as text,
    /// but the index finds them in any case.
    pub text_fields: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// Which value of the key the column holds.
    pub field: usize,
    pub data_type: DataType,
    pub desc: bool,
}

/// Which partition holds a key's index entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// This value of the key is the table's partition key.
    Field(usize),
    /// The index is global, and the key fills it.
    Hashed,
    /// The key does not tell. The table may have a home.
    Anywhere,
}

impl Link {
    pub fn new(child: &Arc<Table>, key: &ForeignKey, parent: &Arc<Table>) -> Result<Self> {
        let damaged = || Error::internal(format!("foreign key \"{}\" is damaged", key.name));
        let columns = child.positions_of(&key.columns).ok_or_else(damaged)?;
        let index = index_for(child, &columns).ok_or_else(damaged)?;
        let parent_columns = parent.positions_of(&key.parent_columns);
        let parent_columns = parent_columns.ok_or_else(damaged)?;
        let parent = Side::new(parent, parent_columns, key.parent_index).ok_or_else(damaged)?;
        let mut child = Side::new(child, columns, index).ok_or_else(damaged)?;
        let is_citext = |side: &Side, field: usize| {
            side.table.columns[side.columns[field]].data_type == DataType::Citext
        };
        child.text_fields = (0..child.columns.len())
            .filter(|field| is_citext(&child, *field) && !is_citext(&parent, *field))
            .collect();
        let key = key.clone();
        Ok(Self { key, child, parent })
    }

    /// The foreign keys of `table`.
    pub fn outgoing(catalog: &Catalog, table: &Arc<Table>) -> Result<Vec<Arc<Self>>> {
        let link = |key: &ForeignKey| Self::new(table, key, &table_of(catalog, key.parent)?);
        let links = table.foreign_keys.iter().map(link);
        links.map(|link| link.map(Arc::new)).collect()
    }

    /// The foreign keys that refer to `table`.
    pub fn incoming(catalog: &Catalog, table: &Arc<Table>) -> Result<Vec<Arc<Self>>> {
        let mut links = Vec::new();
        for child in &table.referenced_by {
            let child = table_of(catalog, *child)?;
            let keys = child.foreign_keys.iter();
            for key in keys.filter(|key| key.parent == table.object_id()) {
                let link = Self::new(&child, key, table)?;
                if child
                    .indexes
                    .iter()
                    .any(|own| own.id == link.child.index && !own.is_written())
                {
                    let message =
                        format!("foreign key \"{}\" has only an empty GIN index", key.name);
                    return Err(
                        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                            .hint("create a btree index on its columns"),
                    );
                }
                links.push(Arc::new(link));
            }
        }
        Ok(links)
    }

    /// Identifies the constraint: the child table and the key's id.
    pub fn id(&self) -> (u32, u16) {
        (self.child.table.object_id(), self.key.id)
    }

    /// True if a child row is always in the partition of its parent row.
    pub fn is_colocated(&self) -> bool {
        self.has_one_home()
            || matches!(self.child.placement, Placement::Field(_))
                && self.child.placement == self.parent.placement
                && self.child.text_fields.is_empty()
    }

    pub fn has_one_home(&self) -> bool {
        self.child.table.home.is_some() && self.child.table.home == self.parent.table.home
    }

    /// The child column whose value is the partition key of the parent row.
    pub fn routing_column(&self) -> Option<usize> {
        match self.parent.placement {
            Placement::Field(field) if self.child.text_fields.contains(&field) => None,
            Placement::Field(field) => Some(self.child.columns[field]),
            Placement::Hashed | Placement::Anywhere => None,
        }
    }
}

/// True if the referential actions of a write to a parent of `links` stay in the row's partition.
///
/// Looks up every table that the actions can reach, so that a plan depends on all of them.
pub fn actions_stay_local(
    catalog: &Arc<Catalog>,
    links: &[Arc<Link>],
    deletes: bool,
) -> Result<bool> {
    use ReferentialAction::{Cascade, NoAction, Restrict};
    let mut local = true;
    let mut seen = std::collections::HashSet::new();
    let mut open: Vec<_> = links.iter().map(|l| (Arc::clone(l), deletes)).collect();
    while let Some((link, deletes)) = open.pop() {
        local &= link.is_colocated();
        let action = match deletes {
            true => link.key.on_delete,
            false => link.key.on_update,
        };
        let child = &link.child.table;
        let deletes = deletes && action == Cascade;
        if matches!(action, NoAction | Restrict) || !seen.insert((child.object_id(), deletes)) {
            continue;
        }
        // An update of a child row may move it, and may check its other parents.
        local &= deletes && !child.indexes.iter().any(|index| child.is_global(index));
        local &= super::trigger::stay_local(catalog, child, deletes)?;
        if !deletes {
            Link::outgoing(catalog, child)?;
        }
        let next = Link::incoming(catalog, child)?;
        open.extend(next.into_iter().map(|link| (link, deletes)));
    }
    Ok(local)
}

fn table_of(catalog: &Catalog, oid: u32) -> Result<Arc<Table>> {
    let found = catalog.table_by_oid(oid).cloned();
    found.ok_or_else(|| Error::internal("a table of a foreign key does not exist"))
}

/// The id of an index of `table` that begins with `columns` in any order; 0 for the primary key.
/// An index beside its rows is preferred to a global one.
pub fn index_for(table: &Table, columns: &[usize]) -> Option<u16> {
    let begins = |keys: &[usize]| {
        let first = keys.get(..columns.len());
        first.is_some_and(|first| columns.iter().all(|column| first.contains(column)))
    };
    if begins(&table.primary_key) {
        return Some(0);
    }
    let serves = |index: &&Index| {
        let keys: Vec<usize> = index.columns.iter().map(|key| key.column).collect();
        index.state == IndexState::Ready
            && !index.is_inverted()
            && index.method != crate::catalog::IndexMethod::Brin
            && index.predicate.is_none()
            && begins(&keys)
    };
    let serving = table.all_indexes().filter(serves);
    let best = serving.min_by_key(|index| (!index.is_written(), table.is_global(index)));
    best.map(|index| index.id)
}

impl Side {
    fn new(table: &Arc<Table>, columns: Vec<usize>, id: u16) -> Option<Self> {
        let index = table.all_indexes().find(|index| index.id == id);
        let keys: Vec<(usize, bool)> = match index {
            Some(index) => index.columns.iter().map(|c| (c.column, c.desc)).collect(),
            None if id == 0 => table.primary_key.iter().map(|c| (*c, false)).collect(),
            None => return None,
        };
        let field_of = |column: usize| columns.iter().position(|own| *own == column);
        let part = |(column, desc): &(usize, bool)| {
            Some(Part {
                field: field_of(*column)?,
                data_type: table.columns[*column].data_type,
                desc: *desc,
            })
        };
        let parts = keys.get(..columns.len())?.iter().map(part);
        let parts = parts.collect::<Option<_>>()?;
        let placement = match index.is_some_and(|index| table.is_global(index)) {
            true if keys.len() == columns.len() => Placement::Hashed,
            true => Placement::Anywhere,
            false => {
                let field = table.partition_column().and_then(field_of);
                field.map_or(Placement::Anywhere, Placement::Field)
            }
        };
        Some(Self {
            table: Arc::clone(table),
            columns,
            index: id,
            parts,
            placement,
            text_fields: Vec::new(),
        })
    }
}
