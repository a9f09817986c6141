//! Databases, schemas, views and temporary objects, and the statements that apply to every kind of
//! object: COMMENT, RENAME, SET SCHEMA and OWNER.

mod alter;
mod comment;
mod database;
mod drop;
mod follow;
mod target;
mod temporary;
mod view;

use super::{Change, DdlStatement};
pub(super) use follow::column_pairs;
use kernel_base::error::Result;
use kernel_sql_engine::exec::Notice;
use kernel_sql_syntax::ddl::namespace::Statement;
pub(super) use target::{describe, is_missing};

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
