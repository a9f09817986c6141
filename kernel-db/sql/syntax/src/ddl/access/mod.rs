//! Statements about access: roles, memberships, privileges, owners and policies.

pub(super) mod grant;
pub(super) mod policy;
pub(super) mod role;

use std::mem::discriminant;

use sqlparser::ast::Expr;
use sqlparser::parser::Parser;

use super::namespace::{Action, Kind, Target};
use super::options::PolicyCommand;
use super::tokens::{Parsed, eat, name};

/// A role as a statement names it.
#[derive(Clone, Debug)]
pub enum RoleSpec {
    Public,
    Current,
    Session,
    Named(String),
}

impl RoleSpec {
    pub(super) fn parse(p: &mut Parser<'_>) -> Parsed<Self> {
        if eat(p, "current_user") || eat(p, "current_role") {
            return Ok(Self::Current);
        }
        if eat(p, "session_user") {
            return Ok(Self::Session);
        }
        Ok(match name(p)? {
            name if name == "public" => Self::Public,
            name => Self::Named(name),
        })
    }
}

#[derive(Debug)]
pub enum RoleStatement {
    Create {
        name: String,
        /// The default of the attribute LOGIN.
        login: bool,
        options: Vec<RoleOption>,
    },
    Alter(RoleSpec, Vec<RoleOption>),
    Rename(RoleSpec, String),
    Setting(RoleSpec, Action),
    Drop {
        if_exists: bool,
        names: Vec<String>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attribute {
    Superuser,
    CreateDb,
    CreateRole,
    Inherit,
    Login,
    BypassRls,
}

#[derive(Debug)]
pub enum RoleOption {
    Attribute(Attribute, bool),
    Password(Option<String>),
    ValidUntil(String),
    InRoles(Vec<RoleSpec>),
    Members(Vec<RoleSpec>),
    Admins(Vec<RoleSpec>),
    /// `QUOTA name value`, or `QUOTA name NONE`.
    Quota(String, Option<String>),
    /// The role shares the quotas of another.
    QuotaOf(RoleSpec),
    Unsupported(&'static str),
}

impl RoleOption {
    pub fn repeats(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Attribute(own, _), Self::Attribute(other, _)) => own == other,
            (Self::Quota(own, _), Self::Quota(other, _)) => own == other,
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// The value, if it sets an attribute that only a superuser may give.
    pub fn reserved(&self) -> Option<bool> {
        match self {
            Self::Attribute(Attribute::Superuser | Attribute::BypassRls, on) => Some(*on),
            _ => None,
        }
    }
}

/// Both statements reach the objects of the current database, and the databases themselves.
#[derive(Debug)]
pub enum OwnedObjects {
    Reassign(Vec<RoleSpec>, RoleSpec),
    Drop { roles: Vec<RoleSpec>, cascade: bool },
}

#[derive(Debug)]
pub struct Membership {
    pub is_grant: bool,
    pub roles: Vec<String>,
    pub members: Vec<RoleSpec>,
    /// WITH ADMIN OPTION, or ADMIN OPTION FOR.
    pub admin: bool,
}

#[derive(Debug)]
pub struct GrantStatement {
    pub terms: Terms,
    pub kind: Kind,
    pub objects: Objects,
}

#[derive(Debug)]
pub enum Objects {
    Named(Vec<Target>),
    /// All of the statement's kind.
    InSchemas(Vec<String>),
}

/// A privilege with a list of columns.
#[derive(Debug)]
pub struct ColumnPrivilege {
    /// None means ALL.
    pub word: Option<String>,
    pub columns: Vec<String>,
}

/// What a statement grants or revokes, and to whom.
#[derive(Debug, Default)]
pub struct Terms {
    pub is_grant: bool,
    /// The privileges on whole objects. None means ALL.
    pub words: Option<Vec<String>>,
    pub on_columns: Vec<ColumnPrivilege>,
    pub grantees: Vec<RoleSpec>,
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    pub grant_option: bool,
    pub granted_by: Option<RoleSpec>,
    pub cascade: bool,
}

#[derive(Debug)]
pub struct DefaultPrivileges {
    /// The roles whose new objects get the privileges.
    pub roles: Vec<RoleSpec>,
    /// Empty for the whole database.
    pub schemas: Vec<String>,
    pub kind: Kind,
    pub terms: Terms,
}

#[derive(Debug)]
pub struct PolicyStatement {
    pub name: String,
    pub table: Target,
    pub action: PolicyAction,
}

#[derive(Debug)]
pub enum PolicyAction {
    Create {
        is_permissive: bool,
        command: PolicyCommand,
        clauses: Box<Clauses>,
    },
    Alter(Box<Clauses>),
    Rename(String),
    Drop {
        if_exists: bool,
    },
}

#[derive(Debug)]
pub struct Clauses {
    pub roles: Option<Vec<RoleSpec>>,
    pub using: Option<Expr>,
    pub check: Option<Expr>,
}
