//! The table column that a result column comes from. The protocol's RowDescription reports it, and
//! drivers look up its table name and nullability in `pg_catalog`.

use super::rows_call::Declaration;
use super::{Expr, Plan, Query, QueryBody, RowsCall, Source, Step, SubqueryKind};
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
                let of_place = |place| of_table(&insert.rules.table, place, data_type);
                return of_expr(insert.returning.as_ref()?.get(index)?, data_type, &of_place);
            }
            Plan::Update(update) => (&update.steps, &update.returning),
            Plan::Delete(delete) => (&delete.steps, &delete.returning),
            Plan::Do(..) | Plan::Explain(_) | Plan::Nothing => return None,
        };
        let of_place = |place| of_steps(steps, place, data_type);
        of_expr(returning.as_ref()?.get(index)?, data_type, &of_place)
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

/// The modifier and the domain on which all origins agree.
fn common(origins: impl IntoIterator<Item = Option<Origin>>) -> Option<Origin> {
    let mut origins = origins
        .into_iter()
        .map(|origin| origin.and_then(|origin| computed(origin.type_modifier, origin.domain)));
    let first = origins.next()??;
    origins.all(|origin| origin == Some(first)).then_some(first)
}

fn of_query(query: &Query, index: usize, data_type: DataType) -> Option<Origin> {
    match &query.body {
        QueryBody::SetOperation { left, right, .. } => common([
            of_query(left, index, data_type),
            of_query(right, index, data_type),
        ]),
        QueryBody::Select {
            steps,
            grouping,
            project,
            ..
        } => of_expr(project.get(index)?, data_type, &|place| match grouping {
            Some(grouping) => of_expr(grouping.keys.get(place)?, data_type, &|place| {
                of_steps(steps, place, data_type)
            }),
            None => of_steps(steps, place, data_type),
        }),
        _ => None,
    }
}

/// An expression that only chooses among values keeps the modifier that they share.
fn of_expr(
    expr: &Expr,
    data_type: DataType,
    of_place: &dyn Fn(usize) -> Option<Origin>,
) -> Option<Origin> {
    let of = |expr: &Expr| of_expr(expr, data_type, of_place);
    match expr {
        Expr::Column(place) => of_place(*place),
        Expr::Cast {
            to,
            max_len: modifier @ Some(_),
            ..
        } if *to == data_type => computed(to.typmod(*modifier), None),
        Expr::Domain(value) if !value.declared.scalar().is_composite() => {
            computed(-1, Some(value.declared))
        }
        Expr::Case { whens, otherwise } => {
            let results = whens.iter().map(|(_, result)| result);
            common(results.chain([otherwise.as_deref()?]).map(of))
        }
        Expr::Switch(switch) => of(&switch.1),
        Expr::Coalesce(args) | Expr::Extreme { args, .. } => common(args.iter().map(of)),
        Expr::NullIf(value, _) => computed(of(value)?.type_modifier, None),
        Expr::Subquery {
            kind: SubqueryKind::Scalar,
            query,
            ..
        } => common([of_query(query, 0, data_type)]),
        _ => None,
    }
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
