//! The top level of a statement, whose WITH clause may write.

use sqlparser::ast::{self, SetExpr, Statement};

use super::Binder;
use super::closed::Closed;
use super::recursive::{Cte, CteOf};
use crate::plan::{Part, Plan, With, sites};
use crate::prepare::{Column, Kind};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;

/// A bound SELECT, INSERT, UPDATE or DELETE.
pub(super) type BoundStatement = (Kind, Plan, Vec<Column>);

/// The statement that the parser has put in the place of a query's body.
pub(super) fn written(query: &ast::Query) -> Option<&Statement> {
    match query.body.as_ref() {
        SetExpr::Insert(inner)
        | SetExpr::Update(inner)
        | SetExpr::Delete(inner)
        | SetExpr::Merge(inner) => Some(inner),
        _ => None,
    }
}

impl Binder<'_> {
    /// A statement that begins with WITH, SELECT or VALUES.
    pub(super) fn top_query(&mut self, query: &ast::Query) -> Result<BoundStatement> {
        let mut parts = Vec::new();
        self.with_clause(query, Some(&mut parts))?;
        let (kind, plan, columns) = match written(query) {
            Some(Statement::Merge(merge)) => return self.merge(merge, parts),
            Some(statement) => self.write(statement)?,
            None => {
                let query = self.nested(|binder| binder.query_body(query))?;
                let columns = query.columns.clone();
                (Kind::Select, Plan::Query(query), columns)
            }
        };
        if parts.is_empty() {
            return Ok((kind, plan, columns));
        }
        parts.push(Part::new(None, plan));
        Ok((kind, Plan::With(self.in_run_order(parts)), columns))
    }

    /// INSERT, UPDATE or DELETE.
    pub(super) fn write(&mut self, statement: &Statement) -> Result<BoundStatement> {
        Ok(match statement {
            Statement::Insert(insert) => {
                let (insert, columns) = self.insert(insert)?;
                (Kind::Insert, Plan::Insert(insert), columns)
            }
            Statement::Update(update) => {
                let (update, columns) = self.update(update)?;
                (Kind::Update, Plan::Update(update), columns)
            }
            Statement::Delete(delete) => {
                let (delete, columns) = self.delete(delete)?;
                (Kind::Delete, Plan::Delete(delete), columns)
            }
            _ => {
                return Err(Error::new(
                    sqlstate::FEATURE_NOT_SUPPORTED,
                    "MERGE not supported in WITH query",
                ));
            }
        })
    }

    /// Binds a WITH query that writes, and makes its name stand for its RETURNING rows.
    pub(super) fn writing_cte(&mut self, cte: &ast::Cte, statement: &Statement) -> Result<Part> {
        let ctes = self.ctes.len();
        let bound = self.with(&cte.query).and_then(|()| self.write(statement));
        self.ctes.truncate(ctes);
        let (_, plan, returned) = bound?;
        let name = ident(&cte.alias.name);
        let mut columns: Vec<_> = returned
            .into_iter()
            .map(|c| (c.name, c.data_type))
            .collect();
        if cte.alias.columns.len() > columns.len() {
            let (available, given) = (columns.len(), cte.alias.columns.len());
            let message = format!(
                "WITH query \"{name}\" has {available} columns available but {given} columns specified"
            );
            return Err(self.at(
                Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message),
                cte.alias.name.span,
            ));
        }
        for (column, given) in columns.iter_mut().zip(&cte.alias.columns) {
            column.0 = ident(&given.name);
        }
        let id = self.next_working;
        self.next_working += 1;
        let message = format!("WITH query \"{name}\" does not have a RETURNING clause");
        let of = match columns.is_empty() {
            true => CteOf::Hidden(Box::new(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                message,
            ))),
            false => CteOf::Written {
                id,
                columns,
                closed: Closed::default(),
            },
        };
        let cte = Some((name.clone(), id));
        self.ctes.push(Cte { name, of });
        Ok(Part::new(cte, plan))
    }

    /// PostgreSQL's order: a part runs after those that it reads. The main statement, which is the
    /// last of `parts`, goes first, and the parts that it does not need follow from last to first.
    pub(super) fn in_run_order(&self, parts: Vec<Part>) -> With {
        let found = |part: &Part| {
            let mut found = sites::Found::new(self.catalog);
            found.plan(&part.plan);
            (found.tables, found.working)
        };
        let (tables, reads): (Vec<_>, Vec<_>) = parts.iter().map(found).unzip();
        let mut order: Vec<usize> = Vec::with_capacity(parts.len());
        let mut placed = vec![false; parts.len()];
        for last in (0..parts.len()).rev() {
            if placed[last] {
                continue;
            }
            let (mut needed, start) = (reads[last].clone(), order.len());
            order.push(last);
            // A part reads only parts that are written before it.
            for index in (0..last).rev() {
                let cte = parts[index].cte.as_ref();
                if !placed[index] && cte.is_some_and(|(_, id)| needed.contains(id)) {
                    placed[index] = true;
                    needed.extend(&reads[index]);
                    order.push(index);
                }
            }
            order[start..].reverse();
        }
        let mut parts: Vec<Option<Part>> = parts.into_iter().map(Some).collect();
        let (mut ordered, mut later) = (Vec::with_capacity(parts.len()), Vec::new());
        for index in order.into_iter().rev() {
            let used_later = later.clone();
            ordered.extend(parts[index].take().map(|part| Part { used_later, ..part }));
            later.extend(&tables[index]);
            later.sort_unstable();
            later.dedup();
        }
        ordered.reverse();
        With {
            parts: ordered,
            merge: None,
        }
    }
}
