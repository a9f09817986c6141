//! ALTER COLUMN, except for a change of type: defaults, NOT NULL and identity.

use super::columns::default_text;
use super::drop::drop_sequence;
use super::sequence::{add_column_sequence, alter_sequence, identity_sequence, identity_type};
use super::storage::validate_rows;
use super::{Target, column_of};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::Table;
use kernel_sql_syntax::ddl::tables::ColumnAction;

/// The SQLSTATE and the end of the message, if `action` does not apply to the column.
fn obstacle(
    table: &Table,
    position: usize,
    action: &ColumnAction,
) -> Option<(&'static str, &'static str)> {
    use ColumnAction::{
        AddIdentity, DropDefault, DropExpression, DropIdentity, DropNotNull, SetDefault,
        SetIdentity,
    };
    let column = &table.columns[position];
    let (is_identity, is_generated) = (column.identity.is_some(), column.generated.is_some());
    Some(match action {
        SetDefault(_) | DropDefault | DropNotNull if is_identity => {
            (sqlstate::SYNTAX_ERROR, "is an identity column")
        }
        SetDefault(_) | DropDefault if is_generated => {
            (sqlstate::SYNTAX_ERROR, "is a generated column")
        }
        DropNotNull if table.primary_key.contains(&position) => {
            (sqlstate::INVALID_TABLE_DEFINITION, "is in a primary key")
        }
        AddIdentity(..) if !column.not_null => (
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "must be declared NOT NULL before identity can be added",
        ),
        AddIdentity(..) if is_identity => (
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "is already an identity column",
        ),
        AddIdentity(..) if column.declared_default().is_some() => (
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "already has a default value",
        ),
        SetIdentity(..) | DropIdentity { .. } if !is_identity => (
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "is not an identity column",
        ),
        DropExpression { .. } if !is_generated => (
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "is not a stored generated column",
        ),
        _ => return None,
    })
}

pub(super) fn alter_column(
    change: &mut Change<'_>,
    target: Target,
    name: &str,
    action: &ColumnAction,
) -> Result<()> {
    let table = change.definition(target.oid)?;
    let position = column_of(&table, name)?;
    if matches!(action, ColumnAction::AddIdentity(..)) {
        identity_type(table.columns[position].data_type)?;
    }
    if let Some((code, why)) = obstacle(&table, position, action) {
        let message = format!("column \"{name}\" of relation \"{}\" {why}", table.name);
        let (ColumnAction::DropIdentity { if_exists: true }
        | ColumnAction::DropExpression { if_exists: true }) = action
        else {
            return Err(Error::new(code, message));
        };
        change.tell(format!("{message}, skipping"));
        return Ok(());
    }
    let mut column = table.columns[position].clone();
    match action {
        ColumnAction::SetDefault(expr) => {
            column.default = default_text(change, &column, expr)?;
            kernel_sql_engine::bind::bind_default(&change.shared(), &column)?;
        }
        ColumnAction::DropDefault => column.default = None,
        ColumnAction::SetNotNull => column.not_null = true,
        ColumnAction::DropNotNull => column.not_null = false,
        ColumnAction::DropExpression { .. } => column.generated = None,
        ColumnAction::AddIdentity(identity, options) => {
            return add_column_sequence(change, target, position, options, Some(*identity));
        }
        ColumnAction::SetIdentity(identity, options) => {
            let sequence = identity_sequence(change, &table, position)?;
            alter_sequence(change, &sequence, options)?;
            column.identity = identity.or(column.identity);
        }
        ColumnAction::DropIdentity { .. } => {
            let sequence = identity_sequence(change, &table, position)?;
            change.revise(target.oid, |table| {
                let column = &mut table.columns[position];
                (column.identity, column.default) = (None, None);
            })?;
            return drop_sequence(change, &sequence, false);
        }
        ColumnAction::SetType { .. } | ColumnAction::Nothing => return Ok(()),
    }
    let must_validate = column.not_null && !table.columns[position].not_null;
    change.revise(target.oid, |table| table.columns[position] = column)?;
    match must_validate {
        true => validate_rows(change, target, None),
        false => Ok(()),
    }
}
