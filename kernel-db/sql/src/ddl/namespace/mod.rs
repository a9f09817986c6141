//! Databases, schemas, views and temporary objects, and the statements that apply to every kind of
//! object: COMMENT, RENAME, SET SCHEMA, OWNER, GRANT and REVOKE.
//!
//! Roles and privileges are not stored, and every user is a superuser. OWNER TO only checks that
//! the object exists. GRANT and REVOKE change nothing and say so with a warning.

mod alter;
mod comment;
mod database;
mod drop;
mod follow;
mod parse;
mod target;
mod temporary;
mod view;

use sqlparser::ast::{self, ObjectName};

use super::{Change, DdlStatement};
use crate::exec::Notice;
use kernel_base::error::Result;
pub(super) use parse::try_parse;
use target::{Kind, Target};
pub use temporary::{COMMIT_ACTIONS, DISCARD_TEMP};

#[derive(Debug)]
enum Statement {
    CreateDatabase {
        name: String,
        /// Lower-case name and value; none for DEFAULT.
        options: Vec<(String, Option<String>)>,
    },
    DropDatabase {
        name: String,
        if_exists: bool,
        force: bool,
    },
    CreateSchema {
        /// None: named after the current user.
        name: Option<String>,
        if_not_exists: bool,
    },
    CreateView(CreateView),
    Drop {
        kind: Kind,
        targets: Vec<Target>,
        if_exists: bool,
        cascade: bool,
    },
    Alter {
        target: Target,
        if_exists: bool,
        action: Action,
    },
    Comment {
        target: Target,
        text: Option<String>,
    },
    /// GRANT, REVOKE or ALTER DEFAULT PRIVILEGES, by its command tag.
    Privileges(&'static str),
    DiscardTemp,
    CommitActions,
    /// A form that is recognised in order to be refused with 0A000.
    Unsupported(String),
}

#[derive(Debug)]
struct CreateView {
    name: ObjectName,
    or_replace: bool,
    temporary: bool,
    columns: Vec<String>,
    query: Box<ast::Query>,
}

#[derive(Debug)]
enum Action {
    Rename(String),
    RenameColumn(String, String),
    SetSchema(String),
    Owner,
    /// SET of a database or a function.
    Set(String, SettingValue),
    /// None: RESET ALL.
    Reset(Option<String>),
}

#[derive(Debug)]
enum SettingValue {
    List(Vec<String>),
    FromCurrent,
}

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::CreateDatabase { name, options } => {
                ("CREATE DATABASE", change.create_database(name, options))
            }
            Self::DropDatabase {
                name,
                if_exists,
                force,
            } => (
                "DROP DATABASE",
                change.drop_database(name, *if_exists, *force),
            ),
            Self::CreateSchema {
                name,
                if_not_exists,
            } => (
                "CREATE SCHEMA",
                change.create_schema(name.as_deref(), *if_not_exists),
            ),
            Self::CreateView(create) => ("CREATE VIEW", change.create_view(create)),
            Self::Drop {
                kind,
                targets,
                if_exists,
                cascade,
            } => {
                change.drop_targets(targets, *if_exists, *cascade)?;
                return Ok(format!("DROP {}", kind.name().to_uppercase()));
            }
            Self::Alter {
                target,
                if_exists,
                action,
            } => {
                change.alter(target, *if_exists, action)?;
                return Ok(format!("ALTER {}", target.kind.name().to_uppercase()));
            }
            Self::Comment { target, text } => ("COMMENT", change.comment(target, text.clone())),
            Self::Privileges(tag) => {
                let sqlstate = if *tag == "REVOKE" { "01006" } else { "01007" };
                let message = format!("{tag} has no effect: every user has all privileges");
                change.warn(sqlstate, message);
                (*tag, Ok(()))
            }
            Self::DiscardTemp => ("DISCARD TEMP", change.discard_temporary()),
            Self::CommitActions => ("DISCARD TEMP", change.run_commit_actions()),
            Self::Unsupported(what) => return Err(kernel_base::Error::unsupported(what)),
        };
        done.map(|()| tag.to_string())
    }
}

impl Change<'_> {
    fn warn(&mut self, sqlstate: &str, message: String) {
        self.notify(Notice {
            severity: "WARNING".to_string(),
            sqlstate: sqlstate.to_string(),
            message,
            detail: None,
            hint: None,
        });
    }
}
