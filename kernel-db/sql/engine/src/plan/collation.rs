//! Which columns of a query or a source have the collation `C`.

use super::{Expr, Query, QueryBody, Source};

impl Query {
    pub fn has_c_collation(&self, column: usize) -> bool {
        if let Some(columns) = &self.c_columns {
            return columns.contains(&column);
        }
        match &self.body {
            QueryBody::Select { steps, project, .. } => {
                let is_c = |place: usize| {
                    let step = steps.iter().find(|step| place < step.offset + step.width);
                    step.is_some_and(|step| step.source.has_c_collation(place - step.offset))
                };
                project.get(column).is_some_and(|expr| {
                    expr.is_column_where(&mut |depth, place| depth == 0 && is_c(place))
                })
            }
            QueryBody::SetOperation { left, right, .. } => {
                left.has_c_collation(column) || right.has_c_collation(column)
            }
            QueryBody::Recursive(recursive) => recursive.base.has_c_collation(column),
            QueryBody::Values(_) => false,
        }
    }
}

impl Source {
    pub(crate) fn has_c_collation(&self, column: usize) -> bool {
        match self {
            Self::Table { table, .. } => table
                .columns
                .get(column)
                .is_some_and(|def| def.has_c_collation),
            Self::Query(query) => query.has_c_collation(column),
            Self::System { .. } | Self::Working { .. } | Self::Functions { .. } => false,
        }
    }
}

impl Expr {
    /// True if this is a column, or one that USING has merged, for whose depth and place `test` holds.
    pub(crate) fn is_column_where(&self, test: &mut dyn FnMut(usize, usize) -> bool) -> bool {
        match self {
            Self::Column(place) => test(0, *place),
            Self::Outer { depth, column } => test(*depth, *column),
            Self::Cast { expr, .. } => expr.is_column_where(test),
            Self::Coalesce(sides) => sides.iter().any(|side| side.is_column_where(test)),
            _ => false,
        }
    }
}
