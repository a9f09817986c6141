//! The catalogue of a branch: the definitions of its base with its own changes, under today's rights.
//! Only those rights count that had begun at the base.
//!
//! Roles, databases, owners, privileges, policies and marks are always the trunk's. So are the
//! objects through which an owner lends rights to others, and sequences, whose values are shared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Rules;
use super::names::with_names_of;
use crate::catalog::{Acl, Catalog, Key, Object, PUBLIC};
use kernel_base::branch::Branch;
use kernel_base::branch::registry::Kind;
use kernel_base::error::Result;
use kernel_base::transaction::Store;

/// The objects that a branch has changed, by oid. None for one that it has dropped.
pub type OwnObjects = BTreeMap<u32, Option<Object>>;

/// What all branches of one schema version share.
#[derive(Debug)]
pub struct Base {
    pub then: Arc<Catalog>,
    pub rules: Arc<Rules>,
}

pub fn own_objects(branch: Branch, store: &mut dyn Store) -> Result<OwnObjects> {
    let mut own = OwnObjects::new();
    for (key, row) in Kind::Object.rows_of(branch, store)? {
        let oid = key.last_chunk().map_or(0, |oid| u32::from_be_bytes(*oid));
        own.insert(
            oid,
            (!row.is_empty())
                .then(|| Object::from_bytes(&row))
                .transpose()?,
        );
    }
    Ok(own)
}

/// True for a temporary schema, and for an object in one.
pub fn is_temporary(catalog: &Catalog, object: &Object) -> bool {
    let is_temporary_schema = |object: &Object| {
        let schema = object.as_schema();
        schema.is_some_and(|schema| schema.name.starts_with("pg_temp_"))
    };
    let parent = catalog.object(object.meta().parent);
    is_temporary_schema(object) || parent.is_some_and(is_temporary_schema)
}

impl Base {
    pub fn new(then: Arc<Catalog>) -> Result<Self> {
        let rules = Arc::new(Rules::of(&then)?);
        Ok(Self { then, rules })
    }

    /// The branch's catalogue at the version of `today`. `earlier` is an earlier result with the
    /// trunk's catalogue of that time. Its plans stay valid if their objects have not changed.
    pub fn catalog(
        &self,
        today: &Catalog,
        own: &OwnObjects,
        earlier: Option<(&Catalog, &Catalog)>,
    ) -> Catalog {
        let (old, old_trunk) = earlier.unwrap_or((today, today));
        let mut catalog = old.clone();
        let all = [old, today, &self.then]
            .into_iter()
            .flat_map(Catalog::objects);
        let oids: BTreeSet<u32> = all.map(Object::oid).chain(own.keys().copied()).collect();
        let version = |object: Option<&Object>| object.map(|own| own.meta().version);
        for oid in oids {
            let (known, current) = (old.object(oid), today.object(oid));
            let is_as_planned = match (own.get(&oid), earlier) {
                (Some(own), Some(_)) => version(own.as_ref()) == version(known),
                (Some(_), None) => false,
                (None, Some(_)) => known.is_some() == self.then.object(oid).is_some(),
                (None, None) => {
                    version(current) == version(self.then.object(oid))
                        && !self.rules.substitutes.contains_key(&oid)
                }
            };
            if is_as_planned && !old_trunk.differs(today, Key::object(oid)) {
                continue;
            }
            match self.object(oid, today, own) {
                Some(new)
                    if known.is_some_and(|old| old.to_bytes().ok() == new.to_bytes().ok()) => {}
                Some(new) => catalog.install(new),
                None => drop(catalog.uninstall(oid)),
            }
        }
        (catalog.version, catalog.next_id) = (today.version, today.next_id);
        catalog.branch = Some(Arc::clone(&self.rules));
        catalog.set_rights_version(self.then.version);
        catalog
    }

    fn object(&self, oid: u32, today: &Catalog, own: &OwnObjects) -> Option<Object> {
        let (then, current) = (self.then.object(oid), today.object(oid));
        let mut object = match (own.get(&oid), self.rules.substitutes.get(&oid)) {
            (Some(own), _) => own.clone()?,
            (None, Some(substitute)) => substitute.clone(),
            _ if matches!(then.or(current)?, Object::Role(_) | Object::Database(_)) => {
                return current.cloned();
            }
            _ if current.is_some_and(|new| follows_trunk(new, then.is_some(), today)) => {
                let mut object = current?.clone();
                if let Some(then) = then {
                    object.set_name(then.name().to_owned());
                    object.meta_mut().parent = then.meta().parent;
                }
                if let (Object::View(view), Some(Object::View(then))) = (&mut object, then) {
                    let view = Arc::make_mut(view);
                    view.query = with_names_of(&self.then, today, &view.query);
                    for (column, old) in view.columns.iter_mut().zip(&then.columns) {
                        column.name.clone_from(&old.name);
                    }
                }
                return Some(object);
            }
            _ if then.is_none() => {
                return current.filter(|new| self.extends_service(new)).cloned();
            }
            _ => then?.clone(),
        };
        match current {
            Some(current) if current.meta().version > object.meta().version => {
                take_rights(&mut object, current, |text| {
                    with_names_of(&self.then, today, text)
                });
                // Columns that both sides have added may have the same number.
                let mut lists = current.meta().column_acls.clone();
                lists.retain(|number, _| {
                    object.has_column(*number) && then.is_some_and(|old| old.has_column(*number))
                });
                object.meta_mut().column_acls = lists;
            }
            // Nobody can revoke a privilege on a dropped object, so only its owner keeps it.
            None if then.is_some() && lends_or_holds_rows(&object) => {
                let owner = object.meta().owner;
                let mut acl = Acl::default();
                let grants = object.secured().map(|own| own.acl().entries().to_vec());
                let kept = grants
                    .into_iter()
                    .flatten()
                    .filter(|grant| grant.grantee == owner);
                kept.for_each(|grant| acl.grant(grant));
                object.meta_mut().acl = Some(acl);
                object.meta_mut().column_acls.clear();
            }
            _ => {}
        }
        Some(object)
    }

    /// True for a function that an upgrade has added to a service since the base. The service's
    /// clients call it in every branch. A service's own schema is one whose functions have substitutes.
    fn extends_service(&self, object: &Object) -> bool {
        let schema = object.meta().parent;
        let mut substitutes = self.rules.substitutes.values();
        object.as_function().is_some()
            && substitutes.any(|substitute| substitute.meta().parent == schema)
            && self
                .then
                .object(schema)
                .is_some_and(|own| own.name() != PUBLIC)
    }

    /// The objects without the temporary ones.
    pub fn lasting(&self, mut objects: OwnObjects) -> OwnObjects {
        let mut both = Catalog::clone(&self.then);
        objects
            .values()
            .flatten()
            .for_each(|object| both.install(object.clone()));
        let is_lasting = |oid: &u32| {
            both.object(*oid)
                .is_some_and(|object| !is_temporary(&both, object))
        };
        objects.retain(|oid, _| is_lasting(oid));
        objects
    }
}

fn lends_or_holds_rows(object: &Object) -> bool {
    match object {
        Object::Function(def) => def.options.security_definer,
        other => matches!(other, Object::Table(_) | Object::View(_)),
    }
}

/// True if a branch has today's definition of the object.
fn follows_trunk(object: &Object, is_in_base: bool, today: &Catalog) -> bool {
    match object {
        Object::Sequence(_) => is_in_base,
        Object::View(view) => {
            is_in_base && (view.meta.acl.is_some() || !view.meta.column_acls.is_empty())
        }
        Object::Function(def) => {
            let mut users = today.dependents(def.meta.oid).filter_map(Object::as_table);
            is_in_base && def.options.security_definer
                || users.any(|table| !table.row_security.policies.is_empty())
        }
        _ => false,
    }
}

fn take_rights(object: &mut Object, current: &Object, in_base: impl Fn(&str) -> String) {
    let meta = object.meta_mut();
    (meta.owner, meta.acl) = (current.meta().owner, current.meta().acl.clone());
    meta.since.clone_from(&current.meta().since);
    match (object, current) {
        (Object::Table(table), Object::Table(current)) => {
            let table = Arc::make_mut(table);
            table.row_security = current.row_security.clone();
            for policy in &mut table.row_security.policies {
                policy.texts_mut().for_each(|text| *text = in_base(text));
            }
            table.personal.clone_from(&current.personal);
            table.capture.clone_from(&current.capture);
        }
        (Object::Function(def), Object::Function(current)) => {
            Arc::make_mut(def).options.security_definer &= current.options.security_definer;
        }
        _ => {}
    }
}
