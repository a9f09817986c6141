//! Keeps the definitions that a node of the last release cannot read out of the catalogue, until
//! the upgrade has finished.

use super::Change;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::catalog::{ColumnDef, IndexMethod, Object};
use kernel_sql_types::DataType;

/// 0A000 if the changed object needs a format that is not active yet.
pub(super) fn check(change: &Change<'_>, object: &Object) -> Result<()> {
    let what = if !change.may_write(Format::BrinIndexes) && has_brin_index(object) {
        "USING brin"
    } else if !change.may_write(Format::LogPositions) && types_of(object).contains(&DataType::PgLsn)
    {
        "type pg_lsn in a definition"
    } else {
        return Ok(());
    };
    Err(Error::unsupported(format!("{what} during an upgrade")).hint("finish the upgrade"))
}

fn has_brin_index(object: &Object) -> bool {
    let mut indexes = object
        .as_table()
        .into_iter()
        .flat_map(|table| &table.indexes);
    indexes.any(|index| index.method == IndexMethod::Brin)
}

/// The types that the object's definition stores. An array stands as its element type.
fn types_of(object: &Object) -> Vec<DataType> {
    let of_column = |column: &ColumnDef| column.data_type.scalar();
    match object {
        Object::Table(table) => table.columns.iter().map(of_column).collect(),
        Object::View(view) => view.columns.iter().map(of_column).collect(),
        Object::Domain(def) => vec![of_column(&def.value)],
        Object::Composite(def) => def
            .numbered()
            .iter()
            .map(|field| of_column(field.1))
            .collect(),
        Object::Function(def) => {
            let types = def.args.iter().map(|arg| arg.data_type);
            let state = def
                .options
                .aggregate
                .iter()
                .map(|aggregate| aggregate.state);
            let types = types.chain(state).chain([def.returns.data_type]);
            types.map(DataType::scalar).collect()
        }
        _ => Vec::new(),
    }
}
