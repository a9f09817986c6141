//! The grammar of CREATE, ALTER and DROP ROLE, and of REASSIGN OWNED and DROP OWNED.

use sqlparser::parser::Parser;

use super::{Attribute, OwnedObjects, RoleOption, RoleSpec, RoleStatement};
use crate::ddl::namespace::parse::setting_action;
use crate::ddl::tokens::{Parsed, eat, expect, is_at_end, name, string, value};
use crate::ddl::{Ddl, Parse, refused};
use kernel_base::error::Error;

const ATTRIBUTES: [(&str, Attribute); 6] = [
    ("superuser", Attribute::Superuser),
    ("createdb", Attribute::CreateDb),
    ("createrole", Attribute::CreateRole),
    ("inherit", Attribute::Inherit),
    ("login", Attribute::Login),
    ("bypassrls", Attribute::BypassRls),
];

pub(in crate::ddl) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let mappings = ["create", "alter", "drop"].map(|verb| format!("{verb} user mapping for"));
    if mappings.iter().any(|words| eat(p, words)) {
        return Ok(Some(refused(p, Error::unsupported("a user mapping"))));
    }
    let is_user = eat(p, "create user");
    let statement: Ddl = if is_user || eat(p, "create role") || eat(p, "create group") {
        Ddl::Role(RoleStatement::Create {
            name: name(p)?,
            login: is_user,
            options: options(p)?,
        })
    } else if eat(p, "alter role") || eat(p, "alter user") {
        alter(p)?
    } else if eat(p, "drop role") || eat(p, "drop user") || eat(p, "drop group") {
        Ddl::Role(RoleStatement::Drop {
            if_exists: eat(p, "if exists"),
            names: p.parse_comma_separated(name)?,
        })
    } else if eat(p, "reassign owned by") {
        let roles = p.parse_comma_separated(RoleSpec::parse)?;
        expect(p, "to")?;
        Ddl::Owned(OwnedObjects::Reassign(roles, RoleSpec::parse(p)?))
    } else if eat(p, "drop owned by") {
        let roles = p.parse_comma_separated(RoleSpec::parse)?;
        let cascade = !eat(p, "restrict") && eat(p, "cascade");
        Ddl::Owned(OwnedObjects::Drop { roles, cascade })
    } else {
        return Ok(None);
    };
    Ok(Some(statement))
}

fn alter(p: &mut Parser<'_>) -> Parsed<Ddl> {
    if eat(p, "all") {
        let error = Error::unsupported("ALTER ROLE ALL").hint("use ALTER DATABASE ... SET");
        return Ok(refused(p, error));
    }
    let role = RoleSpec::parse(p)?;
    if eat(p, "in database") {
        return Ok(refused(p, Error::unsupported("ALTER ROLE ... IN DATABASE")));
    }
    Ok(Ddl::Role(if eat(p, "rename to") {
        RoleStatement::Rename(role, name(p)?)
    } else if let Some(action) = setting_action(p)? {
        RoleStatement::Setting(role, action)
    } else {
        RoleStatement::Alter(role, options(p)?)
    }))
}

fn options(p: &mut Parser<'_>) -> Parsed<Vec<RoleOption>> {
    eat(p, "with");
    let mut options = Vec::new();
    while !is_at_end(p) {
        options.extend(option(p)?);
    }
    Ok(options)
}

/// None for an option that states a default.
fn option(p: &mut Parser<'_>) -> Parsed<Option<RoleOption>> {
    for (word, attribute) in ATTRIBUTES {
        let is_on = eat(p, word);
        if is_on || eat(p, &format!("no{word}")) {
            return Ok(Some(RoleOption::Attribute(attribute, is_on)));
        }
    }
    let roles = |p: &mut Parser<'_>| p.parse_comma_separated(RoleSpec::parse);
    Ok(Some(
        if eat(p, "password") || eat(p, "encrypted password") {
            RoleOption::Password((!eat(p, "null")).then(|| string(p)).transpose()?)
        } else if eat(p, "valid until") {
            RoleOption::ValidUntil(string(p)?)
        } else if eat(p, "in role") || eat(p, "in group") {
            RoleOption::InRoles(roles(p)?)
        } else if eat(p, "role") || eat(p, "user") {
            RoleOption::Members(roles(p)?)
        } else if eat(p, "admin") {
            RoleOption::Admins(roles(p)?)
        } else if eat(p, "noreplication") {
            return Ok(None);
        } else if eat(p, "replication") {
            RoleOption::Unsupported("the role attribute REPLICATION")
        } else if eat(p, "connection limit") {
            let limit = Some(value(p)?).filter(|limit| limit != "-1");
            RoleOption::Quota("connections".into(), limit)
        } else if eat(p, "quota of") {
            RoleOption::QuotaOf(RoleSpec::parse(p)?)
        } else if eat(p, "quota") {
            RoleOption::Quota(name(p)?, Some(value(p)?).filter(|limit| limit != "none"))
        } else {
            return p.expected("a role option", p.peek_token());
        },
    ))
}
