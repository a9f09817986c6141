//! When each right began.
//!
//! A role reads the past only with the rights that it had then and still has. Every object therefore
//! stores the start of each right that concerns it. A right without a start has always been held.
//! A `GRANT` after a `REVOKE` gives the right a new start.
//!
//! No statement sets a start itself. [`Catalog::date_rights`] compares the objects before and after
//! each one, and the commit replaces the placeholder. A catalogue for the past has a
//! [version of rights](Catalog::set_rights_version), and all its checks ignore later rights.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Catalog, Object, PUBLIC_ROLE, Privileges, RowSecurity, Secured, Table};

/// A table remembers this many earlier sets of policies.
const FORMER_POLICIES_MAX: usize = 16;

/// The commit with which a right began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Start {
    /// The schema version. It decides for rows, because each partition stores its version with them.
    pub version: u64,
    /// Microseconds since the epoch, just before the commit. It decides for provenance events.
    pub at_us: i64,
    /// The id of the transaction's own events. They are later than `at_us`, but precede the right.
    pub transaction: u64,
}

impl Start {
    pub const ALWAYS: Self = Self {
        version: 0,
        at_us: i64::MIN,
        transaction: 0,
    };

    /// Stands for the start of the rights that an open transaction has given.
    const PENDING: Self = Self {
        version: u64::MAX,
        at_us: i64::MAX,
        transaction: 0,
    };

    /// True if a provenance event is later than this start.
    pub fn precedes(self, at_us: i64, transaction: u64) -> bool {
        self.at_us < at_us && (self.transaction == 0 || self.transaction != transaction)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Right {
    /// The present owner's ownership.
    Ownership,
    /// One privilege of a grantee.
    Privilege(u32, Privileges),
    /// The present text of a view or a function. Another text lent other rows.
    Definition,
    /// The present name and schema. Before, a function's text meant another object by them.
    Name,
    /// A role's direct membership. That of PUBLIC begins when the role is created.
    Membership(u32),
    /// A role's freedom from the restrictive policies of a role that it has left.
    Departure(u32),
    Inheritance,
    BypassRls,
    /// One privilege of a grantee on the column with this number.
    ColumnPrivilege(u32, u16, Privileges),
}

impl Right {
    /// One privilege of a grantee in the list of `object`.
    pub(super) fn on(object: Secured<'_>, grantee: u32, privilege: Privileges) -> Self {
        match object.column {
            Some(number) => Self::ColumnPrivilege(grantee, number, privilege),
            None => Self::Privilege(grantee, privilege),
        }
    }
}

/// The policies that a table had until a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FormerPolicies {
    until: Start,
    /// None if they are no longer known.
    security: Option<RowSecurity>,
}

/// The starts of the rights on one object, or of one role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Since {
    rights: Vec<(Start, Vec<Right>)>,
    /// The oldest come first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    policies: Vec<FormerPolicies>,
}

impl Since {
    pub fn is_empty(&self) -> bool {
        self.rights.is_empty() && self.policies.is_empty()
    }

    pub(super) fn start_of(&self, right: Right) -> Start {
        let mut all = self.rights.iter();
        let found = all.find(|(_, rights)| rights.contains(&right));
        found.map_or(Start::ALWAYS, |(start, _)| *start)
    }

    pub(super) fn starts(&self) -> impl Iterator<Item = Start> {
        let rights = self.rights.iter().map(|(start, _)| *start);
        rights.chain(self.policies.iter().map(|former| former.until))
    }

    /// The roles that a role has left after a version.
    pub(super) fn left_after(&self, version: u64) -> impl Iterator<Item = u32> {
        let all = self.rights.iter();
        let later = all.filter(move |(start, _)| start.version > version);
        later
            .flat_map(|(_, rights)| rights)
            .filter_map(|right| match right {
                Right::Departure(role) => Some(*role),
                _ => None,
            })
    }

    /// None if the table's policies have not changed after `version`. `Some(None)` if those of that
    /// time are no longer known.
    pub(super) fn policies_at(&self, version: u64) -> Option<Option<&RowSecurity>> {
        let mut all = self.policies.iter();
        let found = all.find(|former| former.until.version > version);
        found.map(|former| former.security.as_ref())
    }

    pub fn is_pending(&self) -> bool {
        self.starts().any(|start| start == Start::PENDING)
    }

    /// Gives the rights of the open transaction their start. Without one, they count as always held.
    pub fn commit(&mut self, start: Option<Start>) {
        let Some(start) = start else {
            self.rights.retain(|(own, _)| *own != Start::PENDING);
            self.policies.retain(|own| own.until != Start::PENDING);
            return;
        };
        let rights = self.rights.iter_mut().map(|(own, _)| own);
        let all = rights.chain(self.policies.iter_mut().map(|own| &mut own.until));
        for own in all.filter(|own| **own == Start::PENDING) {
            *own = start;
        }
    }

    fn add(&mut self, right: Right, start: Start) {
        match self.rights.iter_mut().find(|(own, _)| *own == start) {
            Some((_, rights)) => rights.push(right),
            None if start == Start::ALWAYS => {}
            None => self.rights.push((start, vec![right])),
        }
    }

    /// Remembers the policies that a transaction replaces.
    fn retire(&mut self, security: &RowSecurity) {
        let is_retired = |last: &FormerPolicies| last.until == Start::PENDING;
        if self.policies.last().is_some_and(is_retired) {
            return;
        }
        self.policies.push(FormerPolicies {
            until: Start::PENDING,
            security: Some(security.clone()),
        });
        if self.policies.len() > FORMER_POLICIES_MAX {
            self.policies.remove(0);
            self.policies[0].security = None;
        }
    }

    /// The earlier policies have column names that may now mean other columns.
    fn forget_policies(&mut self) {
        for former in &mut self.policies {
            former.security.take_if(|security| security.is_enabled);
        }
    }
}

/// What has changed the objects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// One statement. If it renames something, the texts that it rewrites keep their meaning.
    Statement,
    /// A merge or a rollback, which stands for any number of statements.
    Replacement,
    /// An administrator who has asked that the new rights count as always held.
    Undated,
}

/// The rights that an object's state gives, without those that only a change gives.
fn rights(object: &Object) -> BTreeSet<Right> {
    let secured = match object {
        Object::Role(role) => {
            let groups = role.member_of.keys().copied().chain([PUBLIC_ROLE]);
            let mut all = BTreeSet::from_iter(groups.map(Right::Membership));
            all.extend(role.inherit.then_some(Right::Inheritance));
            all.extend(role.bypass_rls.then_some(Right::BypassRls));
            return all;
        }
        Object::Database(_) | Object::Schema(_) | Object::Table(_) | Object::View(_) => {
            object.secured()
        }
        Object::Function(def) if def.options.security_definer => object.secured(),
        // The others neither hold rows nor lend rights.
        _ => None,
    };
    let mut all = BTreeSet::new();
    if let Some(secured) = secured {
        all.insert(Right::Ownership);
        for part in secured.granted_columns().chain([secured]) {
            for grant in part.acl().entries() {
                let each = grant.privileges.each();
                all.extend(each.map(|(one, ..)| Right::on(part, grant.grantee, one)));
            }
        }
    }
    all
}

fn owner(object: &Object) -> Option<u32> {
    object.secured().map(|secured| secured.owner())
}

/// True if `new` may lend rows that `old` did not.
fn is_redefined(old: Option<&Object>, new: &Object) -> bool {
    let is_given_away = old.map(owner) != Some(owner(new));
    match (old, new) {
        (None, Object::View(_)) => true,
        (Some(Object::View(old)), Object::View(new)) => is_given_away || old.query != new.query,
        (None, Object::Function(new)) => new.options.security_definer,
        (Some(Object::Function(old)), Object::Function(new)) => {
            let lends_anew = is_given_away || !old.options.security_definer;
            old.body != new.body
                || old.args != new.args
                || old.strict != new.strict
                || old.options.settings != new.options.settings
                || new.options.security_definer && lends_anew
        }
        _ => false,
    }
}

/// True if the name of `new` may have led to other rows, to other code or to another role.
fn is_named_anew(old: Option<&Object>, new: &Object) -> bool {
    match (old, new) {
        (None, Object::Function(_)) => true,
        (
            Some(old),
            Object::Role(_)
            | Object::Schema(_)
            | Object::Table(_)
            | Object::View(_)
            | Object::Function(_),
        ) => old.name() != new.name() || old.meta().parent != new.meta().parent,
        _ => false,
    }
}

fn has_renamed_column(old: &Table, new: &Table) -> bool {
    let mut columns = old.visible_columns().iter().enumerate();
    columns.any(|(at, column)| {
        let same = new.position_of(old.number_of(at));
        same.is_some_and(|at| new.columns[at].name != column.name)
    })
}

/// The starts of the rights of `new`, which replaces `old`.
fn dated(old: Option<&Object>, new: &Object, cause: Cause) -> Since {
    let now = match cause {
        Cause::Undated => Start::ALWAYS,
        Cause::Statement | Cause::Replacement => Start::PENDING,
    };
    let none = Since::default();
    let before = old.map_or(&none, |old| &old.meta().since);
    let held = old.map(rights).unwrap_or_default();
    let ownership = match old {
        None => Start::ALWAYS,
        Some(old) if owner(old) == owner(new) => before.start_of(Right::Ownership),
        Some(_) => now,
    };
    let mut since = Since {
        rights: Vec::new(),
        policies: before.policies.clone(),
    };
    let is_moved = old.is_some_and(|old| old.meta().parent != new.meta().parent);
    for right in rights(new) {
        let start = match right {
            Right::Ownership => ownership,
            // The former schema may have been closed to the grantee.
            Right::Privilege(role, _) | Right::ColumnPrivilege(role, ..)
                if is_moved && Some(role) != owner(new) =>
            {
                before.start_of(right).max(now)
            }
            _ if held.contains(&right) => before.start_of(right),
            // An owner can always grant to itself.
            Right::Privilege(role, _) | Right::ColumnPrivilege(role, ..)
                if Some(role) == owner(new) =>
            {
                ownership
            }
            _ => now,
        };
        since.add(right, start);
    }
    for (right, is_new) in [
        (Right::Definition, is_redefined(old, new)),
        (Right::Name, is_named_anew(old, new)),
    ] {
        let start = before.start_of(right);
        since.add(right, if is_new { start.max(now) } else { start });
    }
    match (old, new) {
        (Some(Object::Role(old)), Object::Role(new)) => {
            let is_bound = |role: &u32| new.inherit && new.member_of.contains_key(role);
            let groups = old.member_of.keys().filter(|_| old.inherit).copied();
            let left = BTreeSet::from_iter(groups.filter(|role| !is_bound(role)));
            for role in before.left_after(0).filter(|role| !left.contains(role)) {
                let departure = Right::Departure(role);
                since.add(departure, before.start_of(departure));
            }
            for role in left {
                since.add(Right::Departure(role), now);
            }
        }
        (Some(Object::Table(old)), Object::Table(new)) => {
            let has_new_names = has_renamed_column(old, new);
            let is_renamed = has_new_names || old.name != new.name || old.schema != new.schema;
            let may_differ =
                cause == Cause::Replacement || cause == Cause::Statement && !is_renamed;
            if may_differ && old.row_security != new.row_security {
                since.retire(&old.row_security);
            }
            if has_new_names {
                since.forget_policies();
            }
        }
        _ => {}
    }
    since
}

impl Catalog {
    /// Notes which rights of the changed objects begin with the open transaction. `earlier` gives an
    /// object as it was before.
    pub fn date_rights<'a>(
        &mut self,
        changed: impl IntoIterator<Item = u32>,
        earlier: impl Fn(u32) -> Option<&'a Object>,
        cause: Cause,
    ) {
        for oid in changed {
            let Some(new) = self.object(oid) else {
                continue;
            };
            // A built-in role is stored at its first change.
            let built_in = Self::default().role_by_oid(oid).cloned().map(Object::Role);
            let old = earlier(oid).or(built_in.as_ref());
            let mut since = dated(old, new, cause);
            if let (None, Object::Role(role), Cause::Undated) = (old, new, cause) {
                // A task's login stands in for its owner, so it must not be older than that role.
                let public = Right::Membership(PUBLIC_ROLE);
                let groups = role.member_of.keys();
                let groups = groups.filter_map(|group| self.role_by_oid(*group));
                let youngest = groups.map(|group| group.meta.since.start_of(public)).max();
                since.add(public, youngest.unwrap_or(Start::ALWAYS));
            }
            if since != new.meta().since {
                let mut object = new.clone();
                object.meta_mut().since = since;
                self.install(object);
            }
        }
    }
}
