//! Binds lists whose items may be markers of [`long_lists`](kernel_sql_syntax::long_lists).

use sqlparser::ast;

use super::Binder;
use kernel_base::error::Result;

/// Visits each item of `IN (...)` or `ARRAY[...]`.
pub(super) fn each_item<'a>(
    binder: &mut Binder<'a>,
    list: &[ast::Expr],
    visit: &mut dyn FnMut(&mut Binder<'a>, &ast::Expr) -> Result<()>,
) -> Result<()> {
    for item in list {
        match binder.condensed.and_then(|own| own.items_of(item)) {
            Some(long) => {
                long.for_each(&mut |items| items.iter().try_for_each(|item| visit(binder, item)))?
            }
            None => visit(binder, item)?,
        }
    }
    Ok(())
}

/// Visits each row of `VALUES`.
pub(super) fn each_row<'a>(
    binder: &mut Binder<'a>,
    rows: &[ast::Parens<Vec<ast::Expr>>],
    mut visit: impl FnMut(&mut Binder<'a>, &[ast::Expr]) -> Result<()>,
) -> Result<()> {
    for row in rows {
        match binder.condensed.and_then(|own| own.rows_of(row)) {
            Some(long) => long.for_each(&mut |row| visit(binder, row))?,
            None => visit(binder, row)?,
        }
    }
    Ok(())
}
