//! The table column that a result column comes from. The protocol's RowDescription reports it, and
//! drivers look up its table name and nullability in `pg_catalog`.

use super::rows_call::Declaration;
use super::{Expr, Plan, Query, QueryBody, RowsCall, Source, Step};
use crate::DataType;
use crate::catalog::{Table, oid};
use crate::prepare::Column;
use kernel_sql_types::reply::Origin;

impl Plan {
    /// The origin of the result column at `index`; none for a computed column.
    pub fn origin(&self, index: usize, column: &Column) -> Option<Origin> {
        let data_type = column.data_type;
        let (steps, returning) = match self {
            Plan::Query(query) => return of_query(query, index, data_type),
            Plan::With(with) => return with.main()?.origin(index, column),
            Plan::Insert(insert) => {
                let place = place_of(insert.returning.as_ref()?.get(index)?)?;
                return of_table(&insert.rules.table, place, data_type);
            }
            Plan::Update(update) => (&update.steps, &update.returning),
            Plan::Delete(delete) => (&delete.steps, &delete.returning),
            Plan::Do(..) | Plan::Explain(_) | Plan::Nothing => return None,
        };
        of_steps(steps, place_of(returning.as_ref()?.get(index)?)?, data_type)
    }
}

fn computed(type_modifier: i32, domain: Option<DataType>) -> Option<Origin> {
    (type_modifier != -1 || domain.is_some()).then_some(Origin {
        table: 0,
        column: 0,
        type_modifier,
        is_generated: false,
        domain,
    })
}

fn place_of(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column(place) => Some(*place),
        _ => None,
    }
}

fn of_query(query: &Query, index: usize, data_type: DataType) -> Option<Origin> {
    if let QueryBody::SetOperation { left, right, .. } = &query.body {
        let left = of_query(left, index, data_type)?;
        let right = of_query(right, index, data_type)?;
        let is_same = left.type_modifier == right.type_modifier && left.domain == right.domain;
        return computed(left.type_modifier, left.domain).filter(|_| is_same);
    }
    let QueryBody::Select {
        steps,
        grouping,
        project,
        ..
    } = &query.body
    else {
        return None;
    };
    match project.get(index)? {
        Expr::Cast {
            to,
            max_len: modifier @ Some(_),
            ..
        } => return computed(to.typmod(*modifier), None),
        Expr::Domain(own) if !own.declared.scalar().is_composite() => {
            return computed(-1, Some(own.declared));
        }
        _ => {}
    }
    let mut place = place_of(project.get(index)?)?;
    if let Some(grouping) = grouping {
        place = place_of(grouping.keys.get(place)?)?;
    }
    of_steps(steps, place, data_type)
}

/// One for each of a step's columns.
pub(crate) fn declarations_of(step: &Step, columns: &[(String, DataType)]) -> Vec<Declaration> {
    let declaration = |(at, (_, data_type)): (usize, &(String, DataType))| {
        let origin = of_steps(std::slice::from_ref(step), step.offset + at, *data_type);
        origin.map_or_else(Declaration::default, |origin| Declaration {
            modifier: data_type.modifier_of(origin.type_modifier),
            domain: origin.domain,
        })
    };
    columns.iter().enumerate().map(declaration).collect()
}

fn of_steps(steps: &[Step], place: usize, data_type: DataType) -> Option<Origin> {
    let step = steps.iter().find(|step| place < step.offset + step.width)?;
    let index = place - step.offset;
    match &step.source {
        Source::Table { table, .. } | Source::System { table } => of_table(table, index, data_type),
        Source::Query(query) => of_query(query, index, data_type),
        Source::Functions { calls, .. } => of_calls(calls, index, data_type),
        _ => None,
    }
}

fn of_calls(calls: &[RowsCall], index: usize, data_type: DataType) -> Option<Origin> {
    let (call, others) = calls.split_first()?;
    if index >= call.width() {
        return of_calls(others, index - call.width(), data_type);
    }
    let declaration = call.declarations.get(index)?;
    if call.as_record || call.columns[index].1 != data_type {
        return None;
    }
    computed(data_type.typmod(declaration.modifier), declaration.domain)
}

fn of_table(table: &Table, index: usize, data_type: DataType) -> Option<Origin> {
    // A cast between text and varchar leaves no node in the plan, only another type.
    let column = table.visible_columns().get(index);
    let column = column.filter(|column| column.data_type == data_type)?;
    Some(Origin {
        table: i32::try_from(oid::table(table)).ok()?,
        column: i16::try_from(table.number_of(index)).ok()?,
        type_modifier: column.type_modifier(),
        is_generated: column.generated.is_some(),
        domain: column.domain,
    })
}
