//! Finds and renames the references to one column of a relation in the stored text of a view.

use std::ops::ControlFlow;

use sqlparser::ast::{self, JoinConstraint, JoinOperator, TableFactor, VisitorMut};

use super::freeze::star_of;
use crate::bind::rows::unnested;
use crate::bind::stored::{OutputNames, identifier};
use crate::catalog::{Catalog, Object, Relation, Table, View};
use kernel_base::error::Result;
use kernel_sql_syntax::clauses::is_all_fields;
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_syntax::print::query_text;
use kernel_sql_syntax::{ident, object_name, walk};

/// How a view uses a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ColumnUse {
    None,
    /// By `table.column`.
    Renamable,
    /// In a way that a rename cannot follow: in USING, by position, or as a field of a whole row.
    Fixed,
}

/// How `view` uses the column `name` of the relation `oid`, or of that function's result.
pub fn column_use(catalog: &Catalog, view: &View, oid: u32, name: &str) -> Result<ColumnUse> {
    Ok(rename_column(catalog, &view.query, oid, name, name)?.1)
}

/// The views that read a column of `table` from a function that returns the table's rows.
pub fn readers_through_functions(
    catalog: &Catalog,
    table: &Table,
    name: &str,
) -> Result<Vec<Object>> {
    let mut readers: Vec<Object> = Vec::new();
    for function in catalog.functions_returning(table) {
        for user in catalog.dependents(function) {
            if let Some(view) = user.as_view()
                && readers.iter().all(|other| other.oid() != user.oid())
                && column_use(catalog, view, function, name)? != ColumnUse::None
            {
                readers.push(user.clone());
            }
        }
    }
    Ok(readers)
}

/// A view's text after the rename of a column, and how it used the column.
pub fn rename_column(
    catalog: &Catalog,
    text: &str,
    oid: u32,
    old: &str,
    new: &str,
) -> Result<(String, ColumnUse)> {
    let mut query = parse_query(text)?;
    let mut finder = Finder {
        catalog,
        oid,
        old,
        new,
        levels: Vec::new(),
        outputs: OutputNames::default(),
        found: ColumnUse::None,
    };
    let _ = walk::edit(&mut query, &mut finder);
    Ok((query_text(query.to_string()), finder.found))
}

/// The items of a FROM clause, and all joins in parentheses within them.
fn join_trees(from: &[ast::TableWithJoins]) -> Vec<&ast::TableWithJoins> {
    let mut trees: Vec<&ast::TableWithJoins> = from.iter().collect();
    let mut next = 0;
    while let Some(&tree) = trees.get(next) {
        for factor in factors(tree) {
            if let TableFactor::NestedJoin {
                table_with_joins, ..
            } = factor
            {
                trees.push(table_with_joins);
            }
        }
        next += 1;
    }
    trees
}

fn factors(tree: &ast::TableWithJoins) -> impl Iterator<Item = &TableFactor> {
    let joined = tree.joins.iter().map(|join| &join.relation);
    std::iter::once(&tree.relation).chain(joined)
}

/// The items of a SELECT's FROM that have a name, with that name.
pub(super) fn aliases(select: &ast::Select) -> impl Iterator<Item = (String, &TableFactor)> {
    let all = join_trees(&select.from).into_iter().flat_map(factors);
    all.filter_map(|factor| {
        let (own, alias) = match factor {
            TableFactor::Table { name, alias, .. } | TableFactor::Function { name, alias, .. } => {
                (object_name(name).ok().map(|(_, name)| name), alias)
            }
            TableFactor::Derived { alias, .. }
            | TableFactor::UNNEST { alias, .. }
            | TableFactor::NestedJoin { alias, .. } => (None, alias),
            _ => return None,
        };
        Some((
            alias.as_ref().map(|alias| ident(&alias.name)).or(own)?,
            factor,
        ))
    })
}

pub(super) fn constraints(from: &[ast::TableWithJoins]) -> impl Iterator<Item = &JoinConstraint> {
    use JoinOperator::{FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
    let joins = join_trees(from).into_iter().flat_map(|tree| &tree.joins);
    joins.filter_map(|join| match &join.join_operator {
        Join(c) | Inner(c) | Left(c) | LeftOuter(c) | Right(c) | RightOuter(c) | FullOuter(c) => {
            Some(c)
        }
        _ => None,
    })
}

struct Finder<'a> {
    catalog: &'a Catalog,
    oid: u32,
    old: &'a str,
    new: &'a str,
    /// The aliases of each enclosing FROM, and whether each one is the relation.
    levels: Vec<Vec<(String, bool)>>,
    outputs: OutputNames,
    found: ColumnUse,
}

impl Finder<'_> {
    fn note(&mut self, found: ColumnUse) {
        self.found = self.found.max(found);
    }

    fn is_relation(&self, alias: &str) -> bool {
        let mut aliases = self.levels.iter().rev().flatten();
        let nearest = aliases.find(|(name, _)| name == alias);
        nearest.is_some_and(|(_, is_relation)| *is_relation)
    }

    /// A stored name without a schema is a WITH query.
    fn names_relation(&self, name: &ast::ObjectName) -> bool {
        let Ok((Some(schema), name)) = object_name(name) else {
            return false;
        };
        let found = self.catalog.readable_relation(Some(&schema), &name);
        found.and_then(Relation::oid) == Some(self.oid)
    }

    fn names_function(&self, name: &ast::ObjectName) -> bool {
        object_name(name).is_ok_and(|(schema, name)| {
            let overloads = self.catalog.functions_in(schema.as_deref(), &name);
            overloads.iter().any(|def| def.id == self.oid)
        })
    }

    fn enter(&mut self, select: &ast::Select) {
        let mut level = Vec::new();
        let mut has_named_join = false;
        for (name, factor) in aliases(select) {
            let mut is_relation = false;
            match factor {
                TableFactor::Table { name, alias, .. }
                | TableFactor::Function { name, alias, .. }
                    if self.names_relation(name) || self.names_function(name) =>
                {
                    is_relation = true;
                    // A list of column aliases depends on the positions of all columns.
                    if alias
                        .as_ref()
                        .is_some_and(|alias| !alias.columns.is_empty())
                    {
                        self.note(ColumnUse::Fixed);
                    }
                }
                TableFactor::NestedJoin { .. } => has_named_join = true,
                _ => {}
            }
            level.push((name, is_relation));
        }
        let is_column = |name: &ast::ObjectName| object_name(name).is_ok_and(|n| n.1 == self.old);
        let is_merged = constraints(&select.from)
            .any(|c| matches!(c, JoinConstraint::Using(names) if names.iter().any(is_column)));
        let has_star = select.projection.iter().any(|i| star_of(i).is_some());
        if level.iter().any(|(_, is)| *is) && (is_merged || has_star || has_named_join) {
            self.note(ColumnUse::Fixed);
        }
        self.levels.push(level);
    }
}

impl VisitorMut for Finder<'_> {
    type Break = ();

    /// ORDER BY is outside of its SELECT in the syntax tree, but sees the same tables.
    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        match &*query.body {
            ast::SetExpr::Select(select) => self.enter(select),
            _ => self.levels.push(Vec::new()),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut ast::Query) -> ControlFlow<()> {
        self.levels.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        self.enter(select);
        self.outputs.enter(select);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        self.levels.pop();
        self.outputs.leave(select);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        match expr {
            ast::Expr::CompoundIdentifier(parts) => {
                if let [table, column] = parts.as_mut_slice()
                    && ident(column) == self.old
                    && self.is_relation(&ident(table))
                {
                    *column = identifier(self.new);
                    self.note(ColumnUse::Renamable);
                }
            }
            ast::Expr::Identifier(name) if self.is_relation(&ident(name)) => {
                self.note(ColumnUse::Fixed);
            }
            ast::Expr::CompoundFieldAccess { root, access_chain } => {
                if let ast::Expr::Function(call) = unnested(root)
                    && let Some(ast::AccessExpr::Dot(ast::Expr::Identifier(field))) =
                        access_chain.first()
                    && (is_all_fields(field) || ident(field) == self.old)
                    && self.names_function(&call.name)
                {
                    self.note(ColumnUse::Fixed);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
