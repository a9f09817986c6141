//! The whole row of a table on the null side of an outer join.
//!
//! It is NULL where the join found no row, but not where it found a row of NULLs. A column that is
//! never NULL tells the two apart. A stored table has its key. Any other source gets a hidden
//! column, but only if the text may name its whole row.

use std::ops::ControlFlow;

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, JoinOperator, TableFactor, Visit};

use super::from::Factor;
use super::scope::Scope;
use crate::DataType;
use crate::plan::{Expr, JoinKind, Query, QueryBody, Source, Step};
use crate::prepare::Column;
use kernel_sql_syntax::{ident, object_name, walk};

/// No text can contain this name.
const WITNESS: &str = "\0witness";

pub(super) fn may_have_outer_join(from: &[ast::TableWithJoins]) -> bool {
    let is_nested = |relation: &TableFactor| matches!(relation, TableFactor::NestedJoin { .. });
    let may_be_outer = |join: &ast::Join| {
        use JoinOperator::{CrossJoin, Inner, Join};
        is_nested(&join.relation)
            || !matches!(join.join_operator, Join(_) | Inner(_) | CrossJoin(_))
    };
    from.iter()
        .any(|item| is_nested(&item.relation) || item.joins.iter().any(may_be_outer))
}

impl Scope {
    /// Notes the names in `text` that may stand for a whole row.
    pub(super) fn note_row_names(&mut self, text: &impl Visit) {
        let alias = |name: &ast::ObjectName| object_name(name).ok().map(|(_, alias)| alias);
        let _ = walk::expressions(text, |expr| {
            match expr {
                ast::Expr::Identifier(name) => self.row_references.push(ident(name)),
                ast::Expr::QualifiedWildcard(name, _) => self.row_references.extend(alias(name)),
                ast::Expr::Function(ast::Function {
                    args: ast::FunctionArguments::List(list),
                    ..
                }) => {
                    for arg in &list.args {
                        if let FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) = arg
                        {
                            self.row_references.extend(alias(name));
                        }
                    }
                }
                _ => {}
            }
            ControlFlow::<()>::Continue(())
        });
    }
}

impl Factor {
    /// Returns the position of a column that is never NULL. With `may_add`, a source without one
    /// gets one. `levels` is the number of queries around the source.
    pub(super) fn with_witness(mut self, may_add: bool, levels: usize) -> (Self, Option<usize>) {
        let last = self.columns.len();
        let data_type = match &mut self.source {
            Source::Table { table, .. } => {
                let key = table.primary_key.first().copied();
                return (self, key);
            }
            // No system relation has a row of NULLs.
            Source::System { .. } => return (self, None),
            _ if !may_add || self.is_scalar => return (self, None),
            Source::Functions {
                ordinality: true, ..
            } => return (self, Some(last - 1)),
            Source::Functions { ordinality, .. } => {
                *ordinality = true;
                DataType::Int8
            }
            Source::Query(query) if has_room(query) => {
                add_witness(query);
                DataType::Bool
            }
            Source::Query(_) | Source::Working { .. } => {
                let mut query = enclosed(self.source, &self.columns, levels);
                add_witness(&mut query);
                self.source = Source::Query(Box::new(query));
                DataType::Bool
            }
        };
        self.columns.push((WITNESS.to_string(), data_type));
        (self, Some(last))
    }
}

/// True if the query's select list has no hidden sort keys, and no other use shares its rows.
fn has_room(query: &Query) -> bool {
    let is_shared = query.shared.is_some() || query.single_run.is_some();
    matches!(&query.body, QueryBody::Select { project, .. }
        if project.len() == query.columns.len() && !is_shared)
}

fn add_witness(query: &mut Query) {
    if let QueryBody::Select { project, .. } = &mut query.body {
        project.push(Expr::TRUE);
        query.columns.push(Column {
            name: WITNESS.to_string(),
            data_type: DataType::Bool,
        });
    }
}

/// A query that returns the rows of `source`.
fn enclosed(mut source: Source, columns: &[(String, DataType)], levels: usize) -> Query {
    if let Source::Query(inner) = &mut source {
        inner.unplanned = None;
        for level in (1..=levels).rev() {
            inner.map_outer(level, &mut |expr| {
                if let Expr::Outer { depth, .. } = expr {
                    *depth += 1;
                }
            });
        }
    }
    let body = QueryBody::Select {
        steps: vec![Step::new(source, JoinKind::Inner, 0, columns.len())],
        filter: None,
        grouping: None,
        windows: Vec::new(),
        project: (0..columns.len()).map(Expr::Column).collect(),
        known: Vec::new(),
    };
    let columns = columns.iter().cloned();
    let columns = columns.map(|(name, data_type)| Column { name, data_type });
    Query::new(body, columns.collect())
}
