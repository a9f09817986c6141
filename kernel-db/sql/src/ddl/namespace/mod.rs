//! Databases, schemas, views and temporary objects, and the statements that apply to every kind of
//! object: COMMENT, RENAME, SET SCHEMA and OWNER.

mod alter;
mod comment;
mod database;
mod drop;
mod follow;
pub(super) mod parse;
mod target;
mod temporary;
mod view;

use sqlparser::ast::{self, ObjectName};

use super::access::RoleSpec;
use super::{Change, DdlStatement};
use crate::exec::Notice;
pub(super) use follow::column_pairs;
use kernel_base::error::Result;
pub(super) use parse::try_parse;
pub(super) use target::{Kind, Target, describe, is_missing};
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
        /// None: named after its owner.
        name: Option<String>,
        owner: RoleSpec,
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
pub(super) enum Action {
    Rename(String),
    RenameColumn(String, String),
    SetSchema(String),
    Owner(RoleSpec),
    /// SET of a database, a function or a role.
    Set(String, SettingValue),
    /// None: RESET ALL.
    Reset(Option<String>),
}

#[derive(Debug)]
pub(super) enum SettingValue {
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
                owner,
                if_not_exists,
            } => (
                "CREATE SCHEMA",
                change.create_schema(name.as_deref(), owner, *if_not_exists),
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
            Self::DiscardTemp => ("DISCARD TEMP", change.discard_temporary()),
            Self::CommitActions => ("DISCARD TEMP", change.run_commit_actions()),
            Self::Unsupported(what) => return Err(kernel_base::Error::unsupported(what)),
        };
        done.map(|()| tag.to_string())
    }
}

impl Change<'_> {
    pub(super) fn warn(&mut self, sqlstate: &str, message: String) {
        self.notify(Notice {
            severity: "WARNING".to_string(),
            sqlstate: sqlstate.to_string(),
            message,
            detail: None,
            hint: None,
        });
    }
}
