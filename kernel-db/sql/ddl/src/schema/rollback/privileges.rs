//! A rollback keeps today's owner, and leaves a role only the privileges that it had then and has now.

use std::sync::Arc;

use super::chosen::describe;
use super::{Keeper, visible};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Acl, AclKind, Catalog, Grant, Meta, Object, PUBLIC_ROLE, Privileges, Secured,
};

impl Keeper<'_> {
    /// `is_known` is false for a dropped object whose last privileges have left the history.
    pub(super) fn keep_privileges(&mut self, oid: u32, is_known: bool) -> Result<()> {
        let (Some(old), Some(last)) = (visible(self.then, oid), visible(self.latest, oid)) else {
            return Ok(());
        };
        let (Some(earlier), Some(later)) = (old.secured(), last.secured()) else {
            return Ok(());
        };
        let Some(mut object) = self.target.object(oid).cloned() else {
            return Ok(());
        };
        let owner = later.owner();
        let is_withheld = !is_known && guards_data(old, earlier.kind);
        let is_open = |role| !is_withheld && self.reaches(role, old, last);
        let acl = self.still_held(earlier, later, &is_open);

        let mut meta = Meta {
            version: object.meta().version,
            parent: old.meta().parent,
            comment: old.meta().comment.clone(),
            depends: object.meta().depends.clone(),
            ..last.meta().clone()
        };
        meta.column_acls.clear();
        for &number in later.meta.column_acls.keys() {
            if old.has_column(number) {
                let kept = self.still_held(earlier.column(number), later.column(number), &is_open);
                meta.set_column_acl(number, kept);
            }
        }
        let column_acls = meta.column_acls.clone();
        if acl != *later.acl() {
            let is_initial = old.meta().acl.is_none()
                && owner == earlier.owner()
                && acl.grants_the_same(&earlier.acl());
            meta.owner = if is_initial { old.meta().owner } else { owner };
            meta.acl = (!is_initial).then(|| acl.clone());
        }
        *object.meta_mut() = meta;
        if owner != earlier.owner() {
            self.check_new_owner(old, last)?;
            if let Object::Function(def) = &mut object {
                Arc::make_mut(def).options.owner = None;
            }
            let name = role_name(self.latest, self.then, owner);
            self.note(oid, format!("{name} stays the owner"));
        }
        self.target.put(object);
        self.note_revocations(earlier, None, &acl, owner, is_withheld);
        for (number, column) in old.fields() {
            let mut left = column_acls.get(&number).cloned().unwrap_or_default();
            acl.entries().iter().for_each(|grant| left.grant(*grant));
            let name = Some(column.name.as_str());
            self.note_revocations(earlier.column(number), name, &left, owner, is_withheld);
        }
        Ok(())
    }

    /// The list of `later`, without the privileges that their grantees lacked on `earlier`. A
    /// grantee for which `is_open` is false keeps none.
    fn still_held(
        &self,
        earlier: Secured<'_>,
        later: Secured<'_>,
        is_open: &dyn Fn(u32) -> bool,
    ) -> Acl {
        let mut acl = later.acl().into_owned();
        let then = self.then.grants(earlier);
        for grant in later.acl().entries() {
            if grant.grantee == later.owner() {
                continue;
            }
            let (mut privileges, mut options) = held(self.then, &then, grant.grantee);
            if !is_open(grant.grantee) {
                privileges = Privileges::NONE;
                options = Privileges::NONE;
            }
            acl.revoke(Grant {
                privileges: grant.privileges - privileges,
                options: grant.options - options,
                ..*grant
            });
        }
        acl
    }

    /// False if the object returns from a schema that is closed to `role`.
    fn reaches(&self, role: u32, old: &Object, last: &Object) -> bool {
        let parent = last.meta().parent;
        if parent == old.meta().parent {
            return true;
        }
        let schema = self.latest.object(parent).and_then(Object::secured);
        schema.is_some_and(|schema| {
            let (privileges, _) = held(self.latest, &schema.acl(), role);
            privileges.intersects(Privileges::USAGE)
        })
    }

    fn note_revocations(
        &mut self,
        earlier: Secured<'_>,
        column: Option<&str>,
        acl: &Acl,
        owner: u32,
        is_withheld: bool,
    ) {
        for grant in earlier.acl().with_owner(earlier.owner(), owner).entries() {
            let left = acl.entries().iter();
            let left = left.filter(|own| own.grantee == grant.grantee);
            let (privileges, options) = sum(left);
            let lost = grant.privileges - privileges;
            let mut words: Vec<String> = lost.each().map(|(_, name, _)| name.into()).collect();
            let lost_options = (grant.options - options - lost).each();
            words.extend(lost_options.map(|(_, name, _)| format!("GRANT OPTION FOR {name}")));
            if words.is_empty() {
                continue;
            }
            let role = role_name(self.latest, self.then, grant.grantee);
            let mut privileges = words.join(", ");
            if let Some(column) = column {
                privileges += &format!(" on the column {column}");
            }
            let mut change = format!("{role} does not get {privileges} back");
            if is_withheld {
                change += ", because the last privileges before the DROP are unknown";
            }
            self.note(earlier.meta.oid, change);
        }
    }

    /// A view and a SECURITY DEFINER function run with their owner's privileges. Those of the new
    /// owner must not go to text that the former owner has written, and that was replaced since.
    fn check_new_owner(&self, old: &Object, last: &Object) -> Result<()> {
        let is_other_code = match (old, last) {
            (Object::View(old), Object::View(last)) => old.query != last.query,
            (Object::Function(old), Object::Function(last)) => {
                old.options.security_definer
                    && (old.body != last.body || !last.options.security_definer)
            }
            _ => false,
        };
        let former = old.meta().owner;
        if !is_other_code || self.latest.has_privileges_of(former, last.meta().owner) {
            return Ok(());
        }
        let message = format!(
            "the earlier definition of {} would run with the privileges of its new owner",
            describe(self.then, old)
        );
        let former = role_name(self.latest, self.then, former);
        let hint = format!("make {former} its owner again, or pass --restore-access");
        Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
    }
}

/// False if the privileges on the object open no rows by themselves.
fn guards_data(object: &Object, kind: AclKind) -> bool {
    match kind {
        AclKind::Database | AclKind::Table | AclKind::Sequence => true,
        AclKind::Function => object
            .as_function()
            .is_some_and(|def| def.options.security_definer),
        AclKind::Schema | AclKind::Type => false,
    }
}

/// The privileges and the grant options that a list gives to a role, also through other roles.
fn held(catalog: &Catalog, acl: &Acl, role: u32) -> (Privileges, Privileges) {
    let mut roles = catalog.memberships(role, true);
    roles.push(PUBLIC_ROLE);
    let grants = acl.entries().iter();
    sum(grants.filter(|grant| roles.contains(&grant.grantee)))
}

fn sum<'a>(grants: impl Iterator<Item = &'a Grant>) -> (Privileges, Privileges) {
    let none = (Privileges::NONE, Privileges::NONE);
    grants.fold(none, |(privileges, options), grant| {
        (privileges | grant.privileges, options | grant.options)
    })
}

fn role_name<'a>(latest: &'a Catalog, then: &'a Catalog, oid: u32) -> &'a str {
    let role = latest.role_by_oid(oid).or_else(|| then.role_by_oid(oid));
    role.map_or("PUBLIC", |role| &role.name)
}
