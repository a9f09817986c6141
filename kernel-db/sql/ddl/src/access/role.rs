//! CREATE, ALTER and DROP ROLE.

use super::membership::add_member;
use super::quota::{set_quota, share_quotas};
use super::{role_oid, session_actor};
use crate::namespace::{alter_object, describe};
use crate::{Change, DdlStatement};
use kernel_base::context::LOGIN_JOB;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::catalog::{
    BOOTSTRAP_ROLE, Catalog, DEFAULT_DATABASE, Database, Meta, Object, Role, denied,
};
use kernel_sql_syntax::ddl::access::{Attribute, RoleOption, RoleSpec, RoleStatement};
use kernel_sql_syntax::ddl::namespace::Action;
use kernel_sql_types::{DataType, Value, text};

/// PostgreSQL's limit for a name.
const NAME_BYTES_MAX: usize = 63;
const PASSWORD_BYTES_MAX: usize = 1024;
/// Objects that the error of DROP ROLE lists.
const LISTED_MAX: usize = 100;

impl DdlStatement for RoleStatement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::Create {
                name,
                login,
                options,
            } => ("CREATE ROLE", create_role(change, name, *login, options)),
            Self::Alter(role, options) => ("ALTER ROLE", alter_role(change, role, options)),
            Self::Rename(role, name) => ("ALTER ROLE", rename_role(change, role, name)),
            Self::Setting(role, action) => ("ALTER ROLE", configure_role(change, role, action)),
            Self::Drop { if_exists, names } => {
                let drop = |name: &String| drop_role(change, name, *if_exists);
                ("DROP ROLE", names.iter().try_for_each(drop))
            }
        };
        done.map(|()| tag.to_string())
    }
}

/// True if the current role has an attribute. Attributes are not inherited.
pub(crate) fn has_attribute(catalog: &Catalog, attribute: impl Fn(&Role) -> bool) -> bool {
    let role = catalog.role_by_oid(catalog.current_role());
    catalog.is_superuser() || role.is_some_and(|role| attribute(role))
}

/// 42501 unless the current role may `verb` the role. CREATEROLE does not reach a superuser.
fn require_role_manager(catalog: &Catalog, role: &Role, verb: &str) -> Result<()> {
    if role.superuser {
        return catalog.require_superuser(&format!("{verb} superuser roles"));
    }
    match has_attribute(catalog, |own| own.create_role) {
        true => Ok(()),
        false => Err(denied(format!("permission denied to {verb} role"))),
    }
}

/// A copy of a role that statements may change.
pub(super) fn changeable_role(catalog: &Catalog, oid: u32) -> Result<Role> {
    let missing = || {
        Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("role {oid} does not exist"),
        )
    };
    let role = catalog.role_by_oid(oid).ok_or_else(missing)?;
    match role.is_predefined() {
        true => Err(reserved(&role.name)),
        false => Ok(Role::clone(role)),
    }
}

fn check_role_name(catalog: &Catalog, name: &str) -> Result<()> {
    if name.starts_with("pg_") || matches!(name, "public" | "none") {
        return Err(reserved(name));
    }
    if name.len() > NAME_BYTES_MAX {
        let message = format!("a role name is longer than {NAME_BYTES_MAX} bytes");
        return Err(Error::new(sqlstate::NAME_TOO_LONG, message));
    }
    match catalog.role(name) {
        None => Ok(()),
        Some(_) => Err(Error::new(
            sqlstate::DUPLICATE_OBJECT,
            format!("role \"{name}\" already exists"),
        )),
    }
}

fn create_role(
    change: &mut Change<'_>,
    name: &str,
    login: bool,
    options: &[RoleOption],
) -> Result<()> {
    let mut role = Role {
        meta: Meta::new(change.catalog.take_id(), 0),
        name: name.to_string(),
        inherit: true,
        login,
        ..Role::default()
    };
    require_role_manager(&change.catalog, &role, "create")?;
    if options.iter().any(|option| option.reserved() == Some(true)) {
        change
            .catalog
            .require_superuser("create a role with SUPERUSER or BYPASSRLS")?;
    }
    check_role_name(&change.catalog, name)?;
    set_attributes(change, &mut role, options)?;
    let oid = role.meta.oid;
    change.catalog.put(role);
    options
        .iter()
        .try_for_each(|option| add_listed_members(change, oid, option))
}

fn add_listed_members(change: &mut Change<'_>, role: u32, option: &RoleOption) -> Result<()> {
    let (RoleOption::InRoles(list) | RoleOption::Members(list) | RoleOption::Admins(list)) = option
    else {
        return Ok(());
    };
    for spec in list {
        let other = role_oid(change, spec)?;
        match option {
            RoleOption::InRoles(_) => add_member(change, other, role, false)?,
            _ => add_member(change, role, other, matches!(option, RoleOption::Admins(_)))?,
        }
    }
    Ok(())
}

fn alter_role(change: &mut Change<'_>, spec: &RoleSpec, options: &[RoleOption]) -> Result<()> {
    let mut role = changeable_role(&change.catalog, role_oid(change, spec)?)?;
    if options.iter().any(|option| option.reserved().is_some()) {
        change
            .catalog
            .require_superuser("change SUPERUSER or BYPASSRLS")?;
    }
    let is_own = role.meta.oid == change.catalog.current_role();
    if !(is_own && matches!(options, [RoleOption::Password(_)])) {
        require_role_manager(&change.catalog, &role, "alter")?;
    }
    let is_membership = |option: &RoleOption| {
        use RoleOption::{Admins, InRoles, Members};
        matches!(option, InRoles(_) | Members(_) | Admins(_))
    };
    if options.iter().any(is_membership) {
        let error = Error::syntax("ALTER ROLE cannot change memberships");
        return Err(error.hint("use GRANT role TO member"));
    }
    set_attributes(change, &mut role, options)?;
    if role.meta.oid == BOOTSTRAP_ROLE && !(role.superuser && role.login) {
        let message = "the role \"dbos\" must keep SUPERUSER and LOGIN";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    change.catalog.put(role);
    Ok(())
}

fn set_attributes(change: &mut Change<'_>, role: &mut Role, options: &[RoleOption]) -> Result<()> {
    let is_job_login = change
        .env
        .context
        .as_ref()
        .is_some_and(|own| own.setting(LOGIN_JOB).is_some());
    for (at, option) in options.iter().enumerate() {
        if options[..at].iter().any(|earlier| earlier.repeats(option)) {
            return Err(Error::syntax("conflicting or redundant options"));
        }
        match option {
            RoleOption::Attribute(Attribute::Superuser, on) => role.superuser = *on,
            RoleOption::Attribute(Attribute::CreateDb, on) => role.create_db = *on,
            RoleOption::Attribute(Attribute::CreateRole, on) => role.create_role = *on,
            RoleOption::Attribute(Attribute::Inherit, on) => role.inherit = *on,
            RoleOption::Attribute(Attribute::Login, on) => role.login = *on,
            RoleOption::Attribute(Attribute::BypassRls, on) => role.bypass_rls = *on,
            // The password would outlast the job.
            RoleOption::Password(_) if is_job_login => {
                return Err(denied("the login of a job cannot set a password"));
            }
            RoleOption::Password(None) => role.password = None,
            RoleOption::Password(Some(password)) if password.is_empty() => {
                let message = "empty string is not a valid password, clearing password";
                change.tell(message);
                role.password = None;
            }
            RoleOption::Password(Some(password)) => role.password = Some(verifier(password)?),
            RoleOption::ValidUntil(time) => {
                if let Value::Timestamptz(us) = text::from_text(time, DataType::Timestamptz)? {
                    role.valid_until_us = Some(us);
                }
            }
            RoleOption::Quota(name, value) => set_quota(change, role, name, value.as_deref())?,
            RoleOption::QuotaOf(holder) => share_quotas(change, role, holder)?,
            RoleOption::Unsupported(what) => return Err(Error::unsupported(what)),
            RoleOption::InRoles(_) | RoleOption::Members(_) | RoleOption::Admins(_) => {}
        }
    }
    Ok(())
}

/// The roles that the connection is using.
fn is_in_use(change: &Change<'_>, oid: u32) -> bool {
    let actor = session_actor(change);
    let session = change.catalog.session_role(&actor).ok();
    let roles = [
        change.catalog.current_role(),
        change.catalog.role_of(&actor),
    ];
    roles.contains(&oid) || session == Some(oid) || actor.login == oid
}

fn rename_role(change: &mut Change<'_>, spec: &RoleSpec, name: &str) -> Result<()> {
    let mut role = changeable_role(&change.catalog, role_oid(change, spec)?)?;
    if role.meta.oid == BOOTSTRAP_ROLE || is_in_use(change, role.meta.oid) {
        let message = format!("role \"{}\" is in use and cannot be renamed", role.name);
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    check_role_name(&change.catalog, name)?;
    require_role_manager(&change.catalog, &role, "rename")?;
    role.name = name.to_string();
    change.catalog.put(role);
    Ok(())
}

fn configure_role(change: &mut Change<'_>, spec: &RoleSpec, action: &Action) -> Result<()> {
    let role = changeable_role(&change.catalog, role_oid(change, spec)?)?;
    if role.meta.oid != change.catalog.current_role() {
        require_role_manager(&change.catalog, &role, "alter")?;
    }
    alter_object(change, &role.into(), action)
}

/// The name of the last role must not become a superuser's when that role is dropped.
fn remember_roles(change: &mut Change<'_>) {
    let default = change.catalog.object(DEFAULT_DATABASE);
    if let Some(database) = default.and_then(Object::as_database)
        && !database.had_roles
        && change.may_write(Format::DroppedRoles)
    {
        change.catalog.put(Database {
            had_roles: true,
            ..Database::clone(database)
        });
    }
}

fn drop_role(change: &mut Change<'_>, name: &str, if_exists: bool) -> Result<()> {
    require_role_manager(&change.catalog, &Role::default(), "drop")?;
    let role = match change.catalog.existing_role(name) {
        Err(error) if if_exists => {
            change.skip_missing(&error);
            return Ok(());
        }
        found => Role::clone(found?),
    };
    let oid = role.meta.oid;
    if is_in_use(change, oid) {
        return Err(Error::new(
            sqlstate::OBJECT_IN_USE,
            "current user cannot be dropped",
        ));
    }
    require_role_manager(&change.catalog, &role, "drop")?;
    if oid == BOOTSTRAP_ROLE || role.is_predefined() {
        let message = format!("cannot drop role {name} because the system requires it");
        return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
    }
    check_role_is_unused(&change.catalog, &role)?;
    if role.is_made_by_user() {
        remember_roles(change);
    }
    let members = change.catalog.roles();
    let members = members.filter(|member| member.member_of.contains_key(&oid));
    for mut member in members.map(|own| Role::clone(own)).collect::<Vec<_>>() {
        member.member_of.remove(&oid);
        change.catalog.put(member);
    }
    change.catalog.remove(oid);
    Ok(())
}

/// 2BP01 if an object of any database refers to the role.
fn check_role_is_unused(catalog: &Catalog, role: &Role) -> Result<()> {
    let uses = role_uses(catalog, role.meta.oid);
    let uses: Vec<String> = uses.take(LISTED_MAX).collect();
    if uses.is_empty() {
        return Ok(());
    }
    let name = &role.name;
    let message = format!("role \"{name}\" cannot be dropped because some objects depend on it");
    Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .detail(uses.join("\n"))
        .hint("Run REASSIGN OWNED and DROP OWNED in each database first."))
}

/// Describes each object that refers to a role, apart from memberships.
pub fn role_uses(catalog: &Catalog, oid: u32) -> impl Iterator<Item = String> {
    let use_in = move |object: &Object| {
        if let Object::Role(other) = object {
            let mut lists = catalog.default_acls(other);
            let is_used = lists.any(|own| other.meta.oid == oid || own.acl.mentions(oid));
            return is_used.then(|| format!("default privileges of role {}", other.name));
        }
        let (meta, table) = (object.meta(), object.as_table());
        let mut policies = table.iter().flat_map(|t| &t.row_security.policies);
        let relation = if meta.owner == oid {
            "owner of"
        } else if meta
            .acl
            .iter()
            .chain(meta.column_acls.values())
            .any(|acl| acl.mentions(oid))
        {
            "privileges for"
        } else {
            policies.find(|policy| policy.roles.contains(&oid))?;
            "target of a policy on"
        };
        Some(format!("{relation} {}", describe(catalog, object)))
    };
    catalog.objects().filter_map(use_in)
}

fn reserved(name: &str) -> Error {
    Error::new(
        sqlstate::RESERVED_NAME,
        format!("role name \"{name}\" is reserved"),
    )
}

/// What is stored for a password. psql's `\password` and dumps send the verifier itself.
fn verifier(password: &str) -> Result<String> {
    if password.len() > PASSWORD_BYTES_MAX {
        let message = format!("a password is longer than {PASSWORD_BYTES_MAX} bytes");
        return Err(Error::limit_exceeded(message));
    }
    let digits = password.strip_prefix("md5").unwrap_or_default();
    if digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(Error::unsupported("an MD5 password").hint("set the password itself"));
    }
    let fields = password.strip_prefix("SCRAM-SHA-256$").unwrap_or_default();
    Ok(match fields.split([':', '$']).collect::<Vec<_>>()[..] {
        [iterations, _salt, _stored_key, _server_key] if iterations.parse::<u32>().is_ok() => {
            password.to_string()
        }
        _ => super::scram::verifier(password)?,
    })
}
