//! GRANT and REVOKE of privileges.

use std::collections::HashMap;

use super::{column_grants, grantees, role_oid};
use crate::namespace::{find_target, stored};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Acl, AclKind, Catalog, Grant, Object, PUBLIC_ROLE, Privileges, Secured, no_schema,
};
use kernel_sql_syntax::ddl::access::{GrantStatement, Objects, Terms};
use kernel_sql_syntax::ddl::namespace::Kind;

/// The privileges of the kind of objects that a statement names.
pub(super) fn acl_kind(kind: Kind) -> AclKind {
    match kind {
        Kind::Database => AclKind::Database,
        Kind::Schema => AclKind::Schema,
        Kind::Sequence => AclKind::Sequence,
        Kind::Function | Kind::Procedure | Kind::Routine | Kind::Aggregate => AclKind::Function,
        Kind::Type | Kind::Domain => AclKind::Type,
        Kind::Table
        | Kind::View
        | Kind::MaterializedView
        | Kind::Index
        | Kind::Column
        | Kind::Constraint
        | Kind::Trigger => AclKind::Table,
    }
}

/// The privileges that the statement names. Each must be among `valid`.
pub(super) fn named_privileges(terms: &Terms, valid: Privileges) -> Result<Privileges> {
    let Some(words) = &terms.words else {
        return Ok(valid);
    };
    let add = |all: Privileges, word: &String| Ok(all | named_privilege(word, valid)?);
    words.iter().try_fold(Privileges::NONE, add)
}

pub(super) fn named_privilege(word: &str, valid: Privileges) -> Result<Privileges> {
    match Privileges::named(word) {
        Some(one) if valid.contains(one) => Ok(one),
        Some(_) => {
            let word = word.to_uppercase();
            let message = format!("invalid privilege type {word} for this kind of object");
            Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message))
        }
        None => {
            let message = format!("unrecognized privilege type \"{word}\"");
            Err(Error::syntax(message))
        }
    }
}

/// Grants or revokes `privileges` in `acl`.
pub(super) fn edit_acl(
    terms: &Terms,
    acl: &mut Acl,
    grantor: u32,
    grantees: &[u32],
    privileges: Privileges,
) -> Result<()> {
    for &grantee in grantees {
        let mut entry = Grant::new(grantee, grantor, privileges);
        if terms.grant_option {
            entry.options = privileges;
        }
        if !terms.is_grant {
            entry.privileges = entry.privileges - entry.options;
            acl.revoke(entry);
        } else if terms.grant_option && grantee == PUBLIC_ROLE {
            let message = "grant options can only be granted to roles";
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
        } else {
            acl.grant(entry);
        }
    }
    Ok(())
}

impl DdlStatement for GrantStatement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let terms = &self.terms;
        if let Some(spec) = &terms.granted_by
            && role_oid(change, spec)? != change.catalog.current_role()
        {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "grantor must be current user",
            ));
        }
        let oids = granted_objects(change, self)?;
        let grantees = grantees(change, &terms.grantees)?;
        // GRANT ... ON TABLE also takes sequences.
        let valid = match acl_kind(self.kind) {
            AclKind::Table => AclKind::Table.all() | AclKind::Sequence.all(),
            kind => kind.all(),
        };
        let wanted = named_privileges(terms, valid)?;
        // The writers of a table meet the new version at their next statement.
        change.spares_writers = true;
        for oid in oids {
            grant_on(change, oid, terms, &grantees, wanted)?;
        }
        Ok(if terms.is_grant { "GRANT" } else { "REVOKE" }.to_string())
    }
}

fn granted_objects(change: &mut Change<'_>, statement: &GrantStatement) -> Result<Vec<u32>> {
    let mut oids = Vec::new();
    match &statement.objects {
        Objects::Named(targets) => {
            for target in targets {
                oids.push(find_target(change, target)?.oid());
            }
        }
        Objects::InSchemas(names) => {
            for name in names {
                if !change.catalog.has_schema(name) {
                    return Err(no_schema(name));
                }
                let schema = change.catalog.schema(name).into_iter();
                let children = schema.flat_map(|own| change.catalog.children(own.meta.oid));
                let children = children.filter(|child| {
                    let def = child.as_function();
                    def.is_none_or(|def| crate::function::is_named_by(def, statement.kind))
                });
                let children = children.filter_map(Object::secured);
                let wanted = children.filter(|child| child.kind == acl_kind(statement.kind));
                oids.extend(wanted.map(|child| child.meta.oid));
            }
        }
    }
    Ok(oids)
}

fn grant_on(
    change: &mut Change<'_>,
    oid: u32,
    terms: &Terms,
    grantees: &[u32],
    wanted: Privileges,
) -> Result<()> {
    let object = stored(&change.catalog, oid)?;
    let Some(secured) = object.secured() else {
        return Ok(());
    };
    if terms.words.is_some() && secured.kind != AclKind::Sequence {
        named_privileges(terms, secured.kind.all())?;
    }
    let on_columns = column_grants::named(&object, terms)?;
    let mut changed = None;
    if terms.words.as_ref().is_none_or(|words| !words.is_empty()) {
        let wanted = wanted & secured.kind.all();
        let what = format!("\"{}\"", secured.name);
        check_grantable(change, secured, terms, wanted, terms.words.is_none(), &what)?;
        if let Some(acl) = edited(&change.catalog, secured, terms, grantees, wanted)? {
            changed = Some(with_acl(&object, acl));
        }
    }
    let mut on_columns = column_grants::checked(change, secured, terms, on_columns)?;
    if !terms.is_grant {
        // A REVOKE on a relation also takes the privilege from each of its columns.
        for number in secured.meta.column_acls.keys() {
            let privileges = on_columns.entry(*number).or_default();
            *privileges = *privileges | (wanted & Privileges::OF_COLUMNS);
        }
    }
    for (number, wanted) in on_columns {
        let column = secured.column(number);
        if let Some(acl) = edited(&change.catalog, column, terms, grantees, wanted)? {
            let changed = changed.get_or_insert_with(|| object.clone());
            changed.meta_mut().set_column_acl(number, acl);
        }
    }
    if let Some(changed) = changed {
        change.catalog.put(changed);
    }
    Ok(())
}

/// 42501 if the current role has no privilege on the object. Warns if it may not grant what is
/// `wanted`; if the statement says ALL, only if it may grant nothing. `what` names the object.
pub(super) fn check_grantable(
    change: &mut Change<'_>,
    secured: Secured<'_>,
    terms: &Terms,
    wanted: Privileges,
    is_all: bool,
    what: &str,
) -> Result<()> {
    change
        .catalog
        .require(secured, secured.all())
        .or_else(|error| {
            // The owner may have revoked all of its own privileges.
            change.catalog.require_owner(secured).map_err(|_| error)
        })?;
    let (_, allowed) = grantor(&change.catalog, secured, wanted);
    if allowed.is_empty() || allowed != wanted && !is_all {
        let amount = if allowed.is_empty() { "no" } else { "not all" };
        let (sqlstate, verb) = match terms.is_grant {
            true => (sqlstate::PRIVILEGE_NOT_GRANTED, "were granted"),
            false => (sqlstate::PRIVILEGE_NOT_REVOKED, "could be revoked"),
        };
        change.warn(sqlstate, format!("{amount} privileges {verb} for {what}"));
    }
    Ok(())
}

/// The object's list after the statement. None if the current role can change nothing in it.
fn edited(
    catalog: &Catalog,
    secured: Secured<'_>,
    terms: &Terms,
    grantees: &[u32],
    wanted: Privileges,
) -> Result<Option<Acl>> {
    let (grantor, allowed) = grantor(catalog, secured, wanted);
    let mut acl = secured.acl().into_owned();
    edit_acl(terms, &mut acl, grantor, grantees, allowed)?;
    if !terms.is_grant {
        revoke_dependent(catalog, secured, &mut acl, terms.cascade)?;
    }
    Ok((!allowed.is_empty() && !grantees.is_empty()).then_some(acl))
}

pub(super) fn with_acl(object: &Object, acl: Acl) -> Object {
    let mut changed = object.clone();
    let meta = changed.meta_mut();
    meta.owner = object.secured().map_or(meta.owner, Secured::owner);
    meta.acl = Some(acl);
    changed
}

/// Removes the grants whose grantors have lost their grant options; 2BP01 without `cascade`.
pub(super) fn revoke_dependent(
    catalog: &Catalog,
    object: Secured<'_>,
    acl: &mut Acl,
    cascade: bool,
) -> Result<()> {
    let before = unsupported_grants(catalog, object, &object.acl());
    let mut lost = unsupported_grants(catalog, object, acl);
    lost.retain(|grant| !before.contains(grant));
    if !lost.is_empty() && !cascade {
        let error = Error::new(
            sqlstate::DEPENDENT_OBJECTS_STILL_EXIST,
            "dependent privileges exist",
        );
        return Err(error.hint("Use CASCADE to revoke them too."));
    }
    lost.into_iter().for_each(|grant| acl.revoke(grant));
    Ok(())
}

/// The role in whose name the current role grants, and which of the privileges that role may grant.
fn grantor(catalog: &Catalog, object: Secured<'_>, wanted: Privileges) -> (u32, Privileges) {
    let current = catalog.current_role();
    if catalog.owns(current, object) {
        return (object.owner(), wanted);
    }
    let acl = catalog.grants(object);
    let mut best = (current, Privileges::NONE);
    for role in catalog.memberships(current, true) {
        let own = acl.entries().iter().filter(|grant| grant.grantee == role);
        let options = own.fold(Privileges::NONE, |all, grant| all | grant.options) & wanted;
        if options.each().count() > best.1.each().count() {
            best = (role, options);
        }
    }
    best
}

/// The privileges in `acl` to which no chain of grant options leads from the owner.
fn unsupported_grants(catalog: &Catalog, object: Secured<'_>, acl: &Acl) -> Vec<Grant> {
    let mut options = HashMap::from([(object.owner(), object.kind.all())]);
    let options_of = |options: &HashMap<u32, Privileges>, grantor: u32| {
        let roles = catalog.memberships(grantor, true).into_iter();
        let held = roles.filter_map(|role| options.get(&role));
        held.fold(Privileges::NONE, |all, own| all | *own)
    };
    let mut has_grown = true;
    while std::mem::take(&mut has_grown) {
        for grant in acl.entries() {
            let passed = grant.options & options_of(&options, grant.grantor);
            let held = options.entry(grant.grantee).or_default();
            has_grown |= !held.contains(passed);
            *held = *held | passed;
        }
    }
    let unsupported = acl.entries().iter().map(|grant| {
        let privileges = grant.privileges - options_of(&options, grant.grantor);
        Grant::new(grant.grantee, grant.grantor, privileges)
    });
    unsupported
        .filter(|grant| !grant.privileges.is_empty())
        .collect()
}
