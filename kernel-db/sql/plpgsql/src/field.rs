//! The whole type of a variable, a field or a result column: with its modifier and its domain.

use sqlparser::ast::{self, SelectItem, SetExpr, Statement};

use kernel_sql_engine::catalog::{Catalog, ColumnDef};
use kernel_sql_engine::plan::{Expr, Plan, QueryBody};
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_syntax::parser::Syntax;
use kernel_sql_types::DataType;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FullType {
    /// The type of the values.
    pub base: DataType,
    /// A domain, an array of one, or else `base`.
    pub declared: DataType,
    pub modifier: Option<u32>,
}

impl FullType {
    pub fn plain(base: DataType) -> Self {
        Self {
            base,
            declared: base,
            modifier: None,
        }
    }

    /// Only a domain gives it a modifier.
    pub fn declared(catalog: &Catalog, declared: DataType) -> Self {
        let domain = catalog.domain_of(declared.scalar());
        Self {
            base: catalog.base_type(declared),
            declared,
            modifier: domain.and_then(|def| def.value.max_len),
        }
    }

    pub fn of(column: &ColumnDef) -> Self {
        Self {
            base: column.data_type,
            declared: column.declared_type(),
            modifier: column.max_len,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    pub of: FullType,
}

impl Field {
    pub fn of(column: &ColumnDef) -> Self {
        Self {
            name: column.name.clone(),
            of: FullType::of(column),
        }
    }
}

/// The columns of a statement's result. `variable` gives the type of a parameter that has a declaration.
pub fn result_fields(
    prepared: &Prepared,
    syntax: &Syntax,
    variable: &dyn Fn(usize) -> Option<FullType>,
) -> Vec<Field> {
    let catalog = prepared.catalog();
    let items = select_list(syntax).filter(|items| items.len() == prepared.columns.len());
    let mut fields = Vec::with_capacity(prepared.columns.len());
    for (index, (column, origin)) in prepared.columns.iter().zip(prepared.origins()).enumerate() {
        let base = column.data_type;
        // The plan has no node for a cast of a constant, or for one that only drops a modifier.
        let cast = items.and_then(|items| cast_type(catalog, &items[index]));
        let stored = origin.map(|origin| match origin.domain {
            Some(domain) => FullType::declared(catalog, domain),
            None => FullType {
                modifier: base.modifier_of(origin.type_modifier),
                ..FullType::plain(base)
            },
        });
        let found = cast
            .or(stored)
            .or_else(|| variable(parameter(&prepared.plan, index)?));
        let found = found.filter(|of| of.base == base);
        fields.push(Field {
            name: column.name.clone(),
            of: found.unwrap_or(FullType::plain(base)),
        });
    }
    fields
}

fn select_list(syntax: &Syntax) -> Option<&[SelectItem]> {
    if let Syntax::Standard(statement) = syntax
        && let Statement::Query(query) = &**statement
        && let SetExpr::Select(select) = &*query.body
    {
        return Some(&select.projection);
    }
    None
}

fn cast_type(catalog: &Catalog, item: &SelectItem) -> Option<FullType> {
    let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item else {
        return None;
    };
    let ast::Expr::Cast { data_type, .. } = expr else {
        return None;
    };
    Some(FullType::of(&catalog.column_of_type("", data_type).ok()?))
}

/// The parameter that a result column is.
fn parameter(plan: &Plan, index: usize) -> Option<usize> {
    if let Plan::Query(query) = plan
        && let QueryBody::Select { project, .. } = &query.body
        && let Expr::Param(slot) = project.get(index)?
    {
        return Some(*slot);
    }
    None
}
