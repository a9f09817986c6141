//! Prints stored expressions and views in PostgreSQL's canonical form.
//!
//! The catalogue keeps SQL text. Clients expect what PostgreSQL's deparser makes of it: typed
//! literals, visible implicit casts, full parentheses, and names qualified as the search path
//! requires. The printer walks the syntax tree and asks the binder for the types of operands. It
//! prints a construct that it does not know as it is stored, which has the same meaning.

mod expr;
mod literal;
mod query;

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, Expr};

use super::reg;
use kernel_sql_engine::catalog::{Catalog, ColumnDef, Relation, Table};
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_syntax::{ident, object_name, walk};
use kernel_sql_types::DataType;
use kernel_sql_types::quote::qualified;
pub(super) use query::view;

/// The functions whose first argument names a sequence.
const SEQUENCE_FUNCTIONS: [&str; 3] = ["nextval", "currval", "setval"];

struct Printer<'a> {
    catalog: &'a Catalog,
    /// Leaves out the parentheses that PostgreSQL's pretty mode leaves out.
    pretty: bool,
    /// The FROM clause that the expressions belong to, with its keyword; may be empty.
    from: String,
    /// The relations of that clause by alias. Columns are printed with their alias if it is given.
    relations: Vec<(Option<String>, &'a [ColumnDef])>,
}

impl<'a> Printer<'a> {
    fn over(catalog: &'a Catalog, table: Option<&'a Table>, pretty: bool) -> Self {
        let from = |t: &Table| format!("FROM {}", qualified(catalog.schema_name(&t.meta), &t.name));
        Self {
            catalog,
            pretty,
            from: table.map(from).unwrap_or_default(),
            relations: Vec::from_iter(table.map(|table| (None, table.visible_columns()))),
        }
    }

    /// The relation's alias and the column that an unqualified name means.
    fn column(&self, name: &str) -> Option<(Option<&str>, &'a ColumnDef)> {
        self.relations.iter().find_map(|(alias, columns)| {
            Some((alias.as_deref(), columns.iter().find(|c| c.name == name)?))
        })
    }

    /// `Unknown` for a string literal or NULL. None if the expression cannot be bound by itself.
    fn type_of(&self, e: &Expr) -> Option<DataType> {
        match bare(e) {
            e if literal::is_untyped(e) => Some(DataType::Unknown),
            Expr::Identifier(name) if self.column(&ident(name)).is_some() => {
                Some(self.column(&ident(name))?.1.data_type)
            }
            e => {
                let (catalog, from) = (Arc::new(self.catalog.clone()), &self.from);
                let prepared =
                    kernel_sql_engine::bind::describe_text(&catalog, &format!("SELECT {e} {from}"));
                Some(prepared.ok()?.columns.first()?.data_type)
            }
        }
    }
}

/// The expression inside any parentheses.
fn bare(mut e: &Expr) -> &Expr {
    while let Expr::Nested(inner) = e {
        e = inner;
    }
    e
}

/// A stored expression over the columns of `table`, or a list of them.
pub(super) fn expression(
    catalog: &Catalog,
    table: Option<&Table>,
    text: &str,
    pretty: bool,
) -> String {
    let printer = Printer::over(catalog, table, pretty);
    match parse_expression(text) {
        Ok(e) => printer.expr(&e).text,
        Err(_) => match parse_expression(&format!("({text})")) {
            Ok(Expr::Tuple(items)) => printer.list(&items),
            _ => text.to_string(),
        },
    }
}

/// An index key. Anything but a function call needs parentheses of its own.
pub(super) fn index_key(catalog: &Catalog, table: &Table, text: &str, pretty: bool) -> String {
    let printed = expression(catalog, Some(table), text, pretty);
    match parse_expression(text).is_ok_and(|e| matches!(bare(&e), Expr::Function(_))) {
        true => printed,
        false => format!("({printed})"),
    }
}

/// The name and the type that `pg_attribute` shows for an index key that is an expression.
pub(super) fn index_column(catalog: &Catalog, table: &Table, text: &str) -> ColumnDef {
    let parsed = parse_expression(text).ok();
    let name = match parsed.as_ref().map(bare) {
        Some(Expr::Function(call)) => object_name(&call.name).ok().map(|(_, name)| name),
        _ => None,
    };
    let data_type = parsed.and_then(|e| Printer::over(catalog, Some(table), false).type_of(&e));
    let name = name.unwrap_or_else(|| "expr".to_string());
    ColumnDef::new(name, data_type.unwrap_or(DataType::Text))
}

/// A default with a cast to `to`, if it is a literal without a type.
pub(super) fn typed(catalog: &Catalog, text: &str, to: DataType) -> String {
    match parse_expression(text).is_ok_and(|e| literal::is_untyped(bare(&e))) {
        true => format!("{text}::{}", reg::type_name_with(catalog, to, None)),
        false => text.to_string(),
    }
}

fn visit(text: &str, mut each: impl FnMut(&Expr)) {
    if let Ok(parsed) = parse_expression(text) {
        let _ = walk::expressions(&parsed, |e| {
            each(e);
            ControlFlow::<()>::Continue(())
        });
    }
}

/// The `Meta::oid`s of the sequences, functions and types that an expression names.
pub(super) fn objects_in(catalog: &Catalog, text: &str) -> Vec<u32> {
    let mut found = Vec::new();
    visit(text, |e| match e {
        Expr::Cast { data_type, .. } => {
            let declared = catalog.column_of_type("", data_type);
            found.extend(declared.ok().and_then(|own| own.declared_type().user_id()));
        }
        Expr::Function(call) => {
            let Ok((schema, name)) = object_name(&call.name) else {
                return;
            };
            let overloads = catalog.functions_in(schema.as_deref(), &name);
            found.extend(overloads.iter().map(|def| def.meta.oid));
            if SEQUENCE_FUNCTIONS.contains(&name.as_str()) {
                found.extend(sequence_of(catalog, call));
            }
        }
        _ => {}
    });
    found.sort_unstable();
    found.dedup();
    found
}

fn sequence_of(catalog: &Catalog, call: &ast::Function) -> Option<u32> {
    let name = match *expr::plain_arguments(call)?.first()? {
        Expr::Cast { expr, .. } => expr,
        name => name,
    };
    match reg::relation(catalog, literal::string(name)?)
        .ok()?
        .relation
    {
        Relation::Sequence(sequence) => Some(sequence.meta.oid),
        _ => None,
    }
}
