//! The rights that a role had at an earlier schema version and still has.
//!
//! `since.rs` stores their starts. A version of None means the present, in which all rights count.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::since::{Right, Start};
use super::{Acl, AclKind, Catalog, Grant, Meta, PUBLIC_ROLE, Privileges, Secured, Table};
use super::{Key, NameScope, Object, dependencies};

pub(super) const LATER_RIGHT: &str = "the right began after the time that is read: \
    read a later time, or rebase the branch";

impl Catalog {
    /// Makes this a catalogue for the rows of a schema version. Its checks ignore later rights.
    pub fn set_rights_version(&mut self, version: u64) {
        if self.rights_version != Some(version) {
            self.rights_version = Some(version);
            self.names.stamps.set(Key::RIGHTS_VERSION, version + 1);
            self.cache = super::Cache::default();
        }
    }

    /// True if a right that exists today had begun at `version`.
    pub(super) fn had(&self, meta: &Meta, right: Right, version: Option<u64>) -> bool {
        let Some(version) = version else {
            return true;
        };
        let start = meta.since.start_of(right);
        if start != Start::ALWAYS {
            // Branches with different bases share their plans.
            dependencies::note(|| Key::RIGHTS_VERSION);
        }
        start.version <= version
    }

    /// True if `role` has the privileges of the object's owner.
    pub fn owns(&self, role: u32, object: Secured<'_>) -> bool {
        self.owned_at(role, object, self.rights_version)
    }

    pub(super) fn owned_at(&self, role: u32, object: Secured<'_>, version: Option<u64>) -> bool {
        if self.is_superuser_role(role) {
            return true;
        }
        let roles = self.memberships_at(role, true, version);
        roles.contains(&object.owner()) && self.had(object.meta, Right::Ownership, version)
    }

    /// The object's grants, without those that are later than this catalogue's rights. Those of a
    /// column include its relation's.
    pub fn grants<'a>(&self, object: Secured<'a>) -> Cow<'a, Acl> {
        self.grants_at(object, self.rights_version)
    }

    pub(super) fn grants_at<'a>(&self, object: Secured<'a>, version: Option<u64>) -> Cow<'a, Acl> {
        let listed = self.listed_at(object, version);
        if object.column.is_none() {
            return listed;
        }
        let mut both = self.listed_at(object.whole(), version).into_owned();
        listed.entries().iter().for_each(|grant| both.grant(*grant));
        Cow::Owned(both)
    }

    fn listed_at<'a>(&self, object: Secured<'a>, version: Option<u64>) -> Cow<'a, Acl> {
        let all = object.acl();
        if version.is_none() {
            return all;
        }
        let mut held = Acl::clone(&all);
        for grant in all.entries() {
            for (one, ..) in grant.privileges.each() {
                if !self.had(object.meta, Right::on(object, grant.grantee, one), version) {
                    held.revoke(Grant::new(grant.grantee, grant.grantor, one));
                }
            }
        }
        Cow::Owned(held)
    }

    /// True if the grants to PUBLIC counted for `role`, which had to exist for that.
    pub(super) fn was_public(&self, role: u32, object: Secured<'_>, version: Option<u64>) -> bool {
        let Some(version) = version else {
            return true;
        };
        let leads_to_rows = match object.kind {
            AclKind::Database | AclKind::Schema | AclKind::Table => true,
            AclKind::Function => self.is_definer(object),
            AclKind::Sequence | AclKind::Type => false,
        };
        !leads_to_rows || self.existed(role, version)
    }

    fn existed(&self, role: u32, version: u64) -> bool {
        let public = Right::Membership(PUBLIC_ROLE);
        let role = self.role_by_oid(role);
        role.is_some_and(|role| self.had(&role.meta, public, Some(version)))
    }

    fn is_definer(&self, object: Secured<'_>) -> bool {
        let def = self.object(object.meta.oid).and_then(Object::as_function);
        def.is_some_and(|def| def.options.security_definer)
    }

    /// True if a view or a function has got its text after the time of this catalogue's rights. It
    /// then lends nothing of that time, except to its owner, who cannot pass that on as a definer.
    pub fn is_defined_later(&self, object: Secured<'_>) -> bool {
        !self.had(object.meta, Right::Definition, self.rights_version)
            && (self.is_lending_the_past() || !self.owns(self.current_role(), object))
    }

    /// True if a definer reads earlier rows with today's names and code. A branch has those of its
    /// base. The caller is unknown, because all callers share a definer's plans.
    fn is_lending_the_past(&self) -> bool {
        self.rights_version.is_some() && self.scope.actor.definer.is_some() && self.branch.is_none()
    }

    /// The handle for the functions that a view or a policy calls, and for all that those call.
    pub fn lending_rows(self: &Arc<Self>) -> Arc<Self> {
        if self.rights_version.is_none() {
            return Arc::clone(self);
        }
        self.scoped(&Arc::new(NameScope {
            lends_rows: true,
            ..NameScope::clone(&self.scope)
        }))
    }

    /// True if a function that lends rows names an object that had another name or text at the time
    /// that is read. A role's own objects lend it nothing, but a definer's caller is unknown.
    pub fn had_other_meaning(&self, object: Secured<'_>) -> bool {
        if self.rights_version.is_none() || !(self.scope.lends_rows || self.is_lending_the_past()) {
            return false;
        }
        let had = |meta: &Meta, right| self.had(meta, right, self.rights_version);
        let schema = self.object(object.meta.parent);
        // A branch has the names of its base.
        let had_name = self.branch.is_some()
            || had(object.meta, Right::Name)
                && schema.is_none_or(|schema| had(schema.meta(), Right::Name));
        let has_changed = !had_name || !had(object.meta, Right::Definition);
        has_changed
            && (self.scope.actor.definer.is_some() || !self.owns(self.current_role(), object))
    }

    /// As [`Catalog::is_defined_later`], for an object that runs with its owner's rights.
    pub(super) fn lends_later(&self, object: Secured<'_>) -> bool {
        self.is_defined_later(object) && (object.kind == AclKind::Table || self.is_definer(object))
    }

    /// True if the connection's user could connect to the database. A definer's caller was checked.
    pub(super) fn could_connect(&self, version: u64) -> bool {
        let actor = &self.scope.actor;
        let user = self.session_role(actor).ok();
        match (user, self.secured_database()) {
            (Some(user), Some(database)) if actor.definer.is_none() => {
                let (held, _) = self.privileges_at(user, database, Some(version));
                held.contains(Privileges::CONNECT)
            }
            _ => true,
        }
    }

    /// True if the connection's user could become the current role at `version`.
    pub fn could_set_role(&self, version: u64) -> bool {
        let role = self.current_role();
        let user = self.session_role(&self.scope.actor).unwrap_or(role);
        self.scope.actor.definer.is_some()
            || self.is_superuser_role(user)
            || self
                .memberships_at(user, false, Some(version))
                .contains(&role)
    }

    /// True if the current role may read all rows of the table, and could at `version`.
    pub fn could_read_all(&self, table: &Table, version: u64) -> bool {
        if self.is_superuser() {
            return true;
        }
        let role = self.current_role();
        let allowed = |object: Secured<'_>, privilege| {
            let (held, _) = self.privileges_at(role, object, Some(version));
            held.contains(privilege)
        };
        let schema = self.object(table.meta.parent).and_then(Object::secured);
        self.could_set_role(version)
            && self.could_connect(version)
            && schema.is_none_or(|schema| allowed(schema, Privileges::USAGE))
            && allowed(table.secured(), Privileges::SELECT)
            && self.restrictions_at(role, table, Some(version)).is_empty()
    }

    /// Since when the current role may read all rows of the table. None if it may not.
    pub fn reads_all_since(&self, table: &Table) -> Option<Start> {
        let objects = [table.meta.oid, table.meta.parent];
        self.held_since(&objects, |version| self.could_read_all(table, version))
    }

    /// Since when the current role has existed with the privileges of `other`, and `other` has had its
    /// name. None if it lacks them.
    pub fn has_privileges_since(&self, other: u32) -> Option<Start> {
        let role = self.current_role();
        let named = &self.role_by_oid(other)?.meta;
        self.held_since(&[], |version| {
            let existed = |oid| self.existed(oid, version);
            self.could_set_role(version)
                && self
                    .memberships_at(role, true, Some(version))
                    .contains(&other)
                && existed(role)
                && existed(other)
                && self.had(named, Right::Name, Some(version))
        })
    }

    /// The start from which `was_held` is true for all versions. It may depend on `objects`, on the
    /// database and on the connection's roles.
    fn held_since(&self, objects: &[u32], was_held: impl Fn(u64) -> bool) -> Option<Start> {
        let user = self.session_role(&self.scope.actor).ok();
        let roles = [self.current_role()].into_iter().chain(user);
        let roles = roles.flat_map(|role| self.memberships_at(role, false, None));
        let oids = roles
            .chain([self.scope.database])
            .chain(objects.iter().copied());
        let mut starts = BTreeSet::from([Start::ALWAYS]);
        for object in oids.filter_map(|oid| self.object(oid)) {
            starts.extend(object.meta().since.starts());
        }
        let newest_first = starts.into_iter().rev();
        newest_first
            .take_while(|start| was_held(start.version))
            .last()
    }
}
