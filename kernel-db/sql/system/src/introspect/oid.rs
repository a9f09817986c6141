//! The oids that `pg_catalog` shows.
//!
//! | Range | Objects |
//! |---|---|
//! | below 16,384 | built-in objects, with PostgreSQL's oids |
//! | from 16,384 | catalogue objects: 16,384 + `Meta::oid` |
//! | the last 16,384 below 2^30 | the row types of system relations |
//! | from 2^30 | enums, composite types, domains and their array types (`DataType::oid`) |
//! | from 1.5 × 2^30 | parts of objects: indexes, constraints, defaults, rules, triggers, policies and enum labels |

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::OnceLock;

use xxhash_rust::xxh3::xxh3_64;

use super::model::constraints;
use kernel_base::error::Result;
use kernel_base::transaction::Budget;
pub(crate) use kernel_sql_engine::catalog::oid::{FIRST_OBJECT, object, object_id, table};
use kernel_sql_engine::catalog::{self, Catalog, KERNEL_SCHEMA, Meta, PG_CATALOG, PUBLIC};

/// The role `dbos`.
pub(super) const OWNER: u32 = 10;
/// The roles whose oids are PostgreSQL's, with their `Meta::oid`. 0 is PUBLIC.
const FIXED_ROLES: [(u32, u32); 7] = [
    (0, catalog::PUBLIC_ROLE),
    (OWNER, catalog::BOOTSTRAP_ROLE),
    (SESSION_ROLE, catalog::BOOTSTRAP_ROLE),
    (6171, catalog::DATABASE_OWNER_ROLE),
    (6181, catalog::READ_ALL_ROLE),
    (6182, catalog::WRITE_ALL_ROLE),
    (3373, catalog::MONITOR_ROLE),
];
/// The connection's user, if it has no role.
pub(super) const SESSION_ROLE: u32 = 16_383;
pub(super) const CATALOG_SCHEMA: u32 = 11;
pub(super) const TABLESPACE: u32 = 1663;
pub(super) const HEAP: u32 = 2;
pub(super) const BTREE: u32 = 403;
pub(super) const HASH: u32 = 405;
pub(super) const GIN: u32 = 2742;
pub(super) const BRIN: u32 = 3580;
/// The type `trigger`.
pub(super) const TRIGGER: u32 = 2279;
pub(super) const SQL: u32 = 14;
pub(super) const PLPGSQL: u32 = 13_563;
/// The built-in extension that holds the kernel's relations.
pub(super) const KERNEL_EXTENSION: u32 = 13_565;
pub(super) const DEFAULT_COLLATION: u32 = 100;
pub(super) const C_COLLATION: u32 = 950;

// The catalogue tables that `classid` and `classoid` columns refer to.
pub(super) const PG_TYPE: u32 = 1247;
pub(super) const PG_PROC: u32 = 1255;
pub(super) const PG_CLASS: u32 = 1259;
pub(super) const PG_DATABASE: u32 = 1262;
pub(super) const PG_ATTRDEF: u32 = 2604;
pub(super) const PG_CONSTRAINT: u32 = 2606;
pub(super) const PG_NAMESPACE: u32 = 2615;
pub(super) const PG_OPCLASS: u32 = 2616;
pub(super) const PG_REWRITE: u32 = 2618;
pub(super) const PG_TRIGGER: u32 = 2620;
pub(super) const PG_EXTENSION: u32 = 3079;

/// The schemas whose oid follows from their name.
pub(super) const FIXED_SCHEMAS: [(u32, &str); 4] = [
    (CATALOG_SCHEMA, PG_CATALOG),
    (2200, PUBLIC),
    (13_000, "information_schema"),
    (13_001, KERNEL_SCHEMA),
];

const FIRST_PART: u32 = 0x6000_0000;
const PARTS_MAX: u32 = 0x2000_0000;
/// The rows of `pg_default_acl` are numbered from here.
pub(super) const FIRST_DEFAULT_ACL: u32 = FIRST_PART + PARTS_MAX;

/// The oid that is shown for the role with this `Meta::oid`.
pub(super) fn role(id: u32) -> u32 {
    let fixed = FIXED_ROLES.iter().find(|(_, own)| *own == id);
    fixed.map_or(FIRST_OBJECT.saturating_add(id), |(oid, _)| *oid)
}

/// The inverse of [`role`]. The result need not be a role.
pub(super) fn role_id(oid: u32) -> u32 {
    let fixed = FIXED_ROLES.iter().find(|(own, _)| *own == oid);
    let stored = || object_id(oid).filter(|id| *id >= catalog::FIRST_TABLE_ID);
    fixed.map(|(_, id)| *id).or_else(stored).unwrap_or(u32::MAX)
}

pub(super) fn schema(catalog: &Catalog, name: &str) -> Option<u32> {
    match FIXED_SCHEMAS.iter().find(|(_, fixed)| *fixed == name) {
        Some((oid, _)) => catalog.has_schema(name).then_some(*oid),
        None => catalog.schema(name).map(|schema| object(&schema.meta)),
    }
}

/// A part of an object that has an oid in PostgreSQL and no id in the catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Part {
    /// By `Index::id`; 0 is the primary key.
    Index(u16),
    /// The constraint that this index implements.
    Key(u16),
    ForeignKey(u16),
    /// By the hash of its name.
    Check(u64),
    /// By column number.
    Default(u16),
    /// The rule that defines a view.
    Rule,
    /// By the hash of the label.
    Label(u64),
    /// By the hash of its name.
    Trigger(u64),
    /// By the hash of its name.
    Policy(u64),
}

impl Part {
    pub(super) fn check(name: &str) -> Self {
        Self::Check(xxh3_64(name.as_bytes()))
    }

    pub(super) fn label(label: &str) -> Self {
        Self::Label(xxh3_64(label.as_bytes()))
    }

    pub(super) fn trigger(name: &str) -> Self {
        Self::Trigger(xxh3_64(name.as_bytes()))
    }

    pub(super) fn policy(name: &str) -> Self {
        Self::Policy(xxh3_64(name.as_bytes()))
    }

    fn hash(self, owner: u32) -> u32 {
        let (kind, number): (u64, u64) = match self {
            Self::Index(id) => (0, id.into()),
            Self::Key(id) => (1, id.into()),
            Self::ForeignKey(id) => (2, id.into()),
            Self::Check(hash) => (3, hash),
            Self::Default(number) => (4, number.into()),
            Self::Rule => (5, 0),
            Self::Label(hash) => (6, hash),
            Self::Trigger(hash) => (7, hash),
            Self::Policy(hash) => (8, hash),
        };
        let words = [owner.into(), kind, number].map(u64::to_be_bytes);
        xxh3_64(words.as_flattened()) as u32
    }
}

/// The oids of all parts in one database. An oid is a hash, so it is the same on every node and in
/// every catalogue version. After a collision, the later part takes the next free oid.
#[derive(Debug, Default)]
pub struct PartOids {
    oids: HashMap<(u32, Part), u32>,
    parts: HashMap<u32, (u32, Part)>,
}

impl PartOids {
    pub(crate) fn of(catalog: &Catalog) -> Self {
        let mut all = Self::default();
        for table in catalog.tables() {
            let ids = table.indexes.iter().map(|index| index.id);
            let indexes = ids.chain([0]).map(Part::Index);
            let columns = table.visible_columns().iter().enumerate();
            let defaults = columns.filter(|(_, column)| column.declared_default().is_some());
            let defaults = defaults.map(|(position, _)| Part::Default(table.number_of(position)));
            let constraints = constraints(table).map(|constraint| constraint.part());
            let triggers = table.triggers.iter().map(|own| Part::trigger(&own.name));
            let policies = table.row_security.policies.iter();
            let named = triggers.chain(policies.map(|own| Part::policy(&own.name)));
            let rule = table.materialized.iter().map(|_| Part::Rule);
            let others = named.chain(rule);
            for part in indexes.chain(defaults).chain(constraints).chain(others) {
                all.add(table.meta.oid, part);
            }
        }
        for view in catalog.views() {
            all.add(view.meta.oid, Part::Rule);
            for trigger in &view.triggers {
                all.add(view.meta.oid, Part::trigger(&trigger.name));
            }
        }
        for def in catalog.domains() {
            def.checks
                .iter()
                .for_each(|own| all.add(def.meta.oid, Part::check(&own.name)));
        }
        for def in catalog.enums() {
            for label in super::model::labels(def) {
                all.add(def.meta.oid, Part::label(label));
            }
        }
        all
    }

    fn add(&mut self, owner: u32, part: Part) {
        let mut hash = part.hash(owner);
        loop {
            if let Entry::Vacant(free) = self.parts.entry(FIRST_PART + hash % PARTS_MAX) {
                self.oids.insert((owner, part), *free.key());
                free.insert((owner, part));
                return;
            }
            hash = hash.wrapping_add(1);
        }
    }
}

fn parts_cell(catalog: &Catalog) -> &OnceLock<PartOids> {
    catalog.part_oids(|_| OnceLock::new())
}

fn parts(catalog: &Catalog) -> &PartOids {
    parts_cell(catalog).get_or_init(|| PartOids::of(catalog))
}

/// Computes the oids of all parts on a thread, unless the catalogue has them.
pub(super) fn prepare_parts(catalog: &Catalog, budget: &mut Budget) -> Result<()> {
    if parts_cell(catalog).get().is_none() {
        budget.leave_event_loop()?;
        parts(catalog);
    }
    Ok(())
}

/// The oid of a part of `owner`; 0 if it has no such part.
pub(super) fn part(catalog: &Catalog, owner: &Meta, part: Part) -> u32 {
    let oids = &parts(catalog).oids;
    oids.get(&(owner.oid, part)).copied().unwrap_or(0)
}

/// The inverse of [`part`]: the owner's `Meta::oid`, and the part.
pub(super) fn part_of(catalog: &Catalog, oid: u32) -> Option<(u32, Part)> {
    if oid < FIRST_PART {
        return None;
    }
    parts(catalog).parts.get(&oid).copied()
}

/// `NAME_OID`, with the name cut so that the whole fits into an identifier.
pub(super) fn specific_name(name: &str, oid: u32) -> String {
    const NAME_BYTES_MAX: usize = 63;
    let suffix = format!("_{oid}");
    let kept = name.floor_char_boundary(NAME_BYTES_MAX - suffix.len());
    format!("{}{suffix}", &name[..kept])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_whose_hashes_collide_get_different_oids() {
        let mut all = PartOids::default();
        (0..100_000).for_each(|owner| all.add(owner, Part::Rule));
        let is_moved = |(&(owner, part), &oid): (&(u32, Part), &u32)| {
            oid != FIRST_PART + part.hash(owner) % PARTS_MAX
        };
        assert!(all.oids.iter().any(is_moved));
        assert_eq!(all.parts.len(), 100_000);
    }
}
