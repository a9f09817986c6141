//! Databases, schemas, views and temporary objects, and the statements that apply to every kind of
//! object: COMMENT, RENAME, SET SCHEMA and OWNER.

mod alter;
mod attributes;
mod comment;
mod database;
mod drop;
mod follow;
pub(crate) mod target;
mod temporary;
mod view;

pub(crate) use alter::{alter_object, checked_clause, move_object, rename_object, stored};
pub(crate) use comment::differ_in_comments;
pub(crate) use drop::{drop_views_grouping_by_key, drop_views_on, remove_objects, remove_schemas};
pub(crate) use follow::{column_pairs, follow_changes};
pub(crate) use target::{describe, find_overload, find_target, is_missing, kind_of};
pub(crate) use temporary::report_temporary_schema;
pub(crate) use view::{define_query, rename_view_column};

use super::tables::{create_materialized, refresh};
use super::{Change, DdlStatement};
use kernel_base::error::Result;
use kernel_sql_syntax::ddl::namespace::Statement;

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::CreateDatabase { name, options } => (
                "CREATE DATABASE",
                database::create_database(change, name, options),
            ),
            Self::DropDatabase {
                name,
                if_exists,
                force,
            } => (
                "DROP DATABASE",
                database::drop_database(change, name, *if_exists, *force),
            ),
            Self::CreateSchema {
                name,
                owner,
                if_not_exists,
            } => (
                "CREATE SCHEMA",
                alter::create_schema(change, name.as_deref(), owner, *if_not_exists),
            ),
            Self::CreateView(create) => ("CREATE VIEW", view::create_view(change, create)),
            Self::CreateMaterialized {
                view,
                if_not_exists,
                with_data,
            } => {
                return create_materialized(change, view, *if_not_exists, *with_data);
            }
            Self::Refresh(own) => ("REFRESH MATERIALIZED VIEW", refresh(change, own)),
            Self::Drop {
                kind,
                targets,
                if_exists,
                cascade,
            } => {
                drop::drop_targets(change, targets, *if_exists, *cascade)?;
                return Ok(format!("DROP {}", kind.name().to_uppercase()));
            }
            Self::Alter {
                target,
                if_exists,
                action,
            } => {
                alter::alter(change, target, *if_exists, action)?;
                return Ok(format!("ALTER {}", target.kind.name().to_uppercase()));
            }
            Self::Comment { target, text } => {
                ("COMMENT", comment::comment(change, target, text.clone()))
            }
            Self::DiscardTemp => ("DISCARD TEMP", temporary::discard_temporary(change)),
            Self::CommitActions => ("DISCARD TEMP", temporary::run_commit_actions(change)),
            Self::Unsupported(what) => return Err(kernel_base::Error::unsupported(what)),
        };
        done.map(|()| tag.to_string())
    }
}
