//! Names that PostgreSQL gives to columns without an alias.

use sqlparser::ast::{self, SelectItem, SetExpr};

use super::call;
use crate::DataType;
use kernel_sql_syntax::ident;

/// The name PostgreSQL gives a column without alias.
pub fn column_name(e: &ast::Expr) -> String {
    named(e).map_or_else(|| "?column?".to_string(), |(name, _)| name)
}

/// A name and whether it is a strong one, which a cast or CASE around it keeps.
fn named(e: &ast::Expr) -> Option<(String, bool)> {
    use ast::Expr as E;
    let strong = |name: &str| Some((name.to_string(), true));
    match e {
        E::Identifier(id) => Some((ident(id), true)),
        E::CompoundIdentifier(parts) => parts.last().map(|id| (ident(id), true)),
        E::Function(call) => Some((call::call_name(call), true)),
        E::Nested(inner) => named(inner),
        E::Cast {
            expr, data_type, ..
        } => named(expr)
            .filter(|(_, strong)| *strong)
            .or_else(|| type_name(data_type)),
        E::TypedString(typed) => type_name(&typed.data_type),
        E::Interval(_) => Some(("interval".to_string(), false)),
        E::Case { else_result, .. } => {
            let inner = else_result
                .as_deref()
                .and_then(named)
                .filter(|(_, strong)| *strong);
            inner.or_else(|| Some(("case".to_string(), false)))
        }
        E::Array(_) => strong("array"),
        E::CompoundFieldAccess { root, access_chain } => match access_chain
            .iter()
            .rfind(|access| matches!(access, ast::AccessExpr::Dot(_)))
        {
            Some(ast::AccessExpr::Dot(field)) => named(field),
            _ => named(root),
        },
        E::Exists { .. } => strong("exists"),
        E::AtTimeZone { .. } => strong("timezone"),
        E::BinaryOp {
            op: ast::BinaryOperator::Overlaps,
            ..
        } => strong("overlaps"),
        E::Extract { .. } => strong("extract"),
        E::Ceil { .. } => strong("ceil"),
        E::Floor { .. } => strong("floor"),
        E::Overlay { .. } => strong("overlay"),
        E::Position { .. } => strong("position"),
        E::Substring {
            shorthand: true, ..
        } => strong("substr"),
        E::Substring { .. } => strong("substring"),
        E::Trim {
            trim_where: Some(ast::TrimWhereField::Leading),
            ..
        } => strong("ltrim"),
        E::Trim {
            trim_where: Some(ast::TrimWhereField::Trailing),
            ..
        } => strong("rtrim"),
        E::Trim { .. } => strong("btrim"),
        E::Tuple(_) => strong("row"),
        E::Subquery(query) => match query.body.as_ref() {
            SetExpr::Values(_) => strong("column1"),
            SetExpr::Select(select) => match select.projection.as_slice() {
                [SelectItem::UnnamedExpr(e)] => named(e),
                [SelectItem::ExprWithAlias { alias, .. }] => Some((ident(alias), true)),
                _ => None,
            },
            _ => None,
        },
        _ => None,
    }
}

/// The weak column name that a cast to `t` gives.
fn type_name(t: &ast::DataType) -> Option<(String, bool)> {
    if matches!(t, ast::DataType::Interval { .. }) {
        return Some(("interval".to_string(), false));
    }
    let element = match t {
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(element, _)) => element,
        scalar => scalar,
    };
    if let (ast::DataType::Custom(name, _), Err(_)) = (element, DataType::from_sql(t)) {
        return Some((kernel_sql_syntax::object_name(name).ok()?.1, false));
    }
    // An array's name is that of its elements, behind an underscore.
    DataType::from_sql(t)
        .ok()
        .map(|(t, _)| (t.internal_name().trim_start_matches('_').to_string(), false))
}

/// `table.user`: behind a table's name too the parser takes words such as `user` for functions without parentheses.
pub fn column_parts(call: &ast::Function) -> Option<Vec<ast::Ident>> {
    let bare = matches!(call.args, ast::FunctionArguments::None) && call.name.0.len() > 1;
    let parts = call.name.0.iter().map(|part| part.as_ident().cloned());
    if bare { parts.collect() } else { None }
}
