//! Turns a search by `ctid` into a key lookup.
//!
//! A `tid` contains its row's primary key, so `ctid = x` implies `key = key of x`. The binder adds
//! that condition for the planner, and keeps the original, which also compares the checksum. Both
//! must see the same `x`, so a subquery runs once and shares its rows, as a WITH query does.

use super::Binder;
use crate::functions::row_id;
use crate::plan::{AnyOf, CompareOp, Expr, JoinKind, Query, QueryBody, Source, Step, SubqueryKind};
use crate::prepare::Column;
use crate::{DataType, Value};
use kernel_sql_types::packed::tid;

const SHARED_QUERIES_MAX: usize = 16;

/// The places and types of the first columns of a primary key.
type Key = Vec<(usize, DataType)>;

impl Expr {
    /// Of the `ctid` of a table in this query level: the key columns that a lookup can use.
    pub(crate) fn ctid_key(&self) -> Option<Key> {
        let Self::Function { function, args } = self else {
            return None;
        };
        let (row_id::CTID, [Self::Const(count), _, columns @ ..]) = (function.name, &args[..])
        else {
            return None;
        };
        let key = columns
            .iter()
            .zip(&function.args[2..])
            .take(count.as_int()? as usize);
        let key = key.map_while(|(column, of)| match column {
            Self::Column(place) if tid::is_readable(*of) => Some((*place, *of)),
            _ => None,
        });
        Some(Key::from_iter(key)).filter(|key| !key.is_empty())
    }
}

impl Binder<'_> {
    /// Adds the key conditions that the conjuncts of a WHERE or an ON clause imply.
    pub(super) fn add_tid_lookups(&mut self, condition: &mut Expr) {
        if let Expr::And(list) = condition {
            list.iter_mut().for_each(|own| self.add_tid_lookups(own));
        } else if let Some(implied) = self.implied_key(condition) {
            *condition = Expr::And(vec![implied, std::mem::replace(condition, Expr::TRUE)]);
        }
    }

    fn implied_key(&mut self, condition: &mut Expr) -> Option<Expr> {
        let op = CompareOp::Eq;
        match condition {
            Expr::Compare {
                op: CompareOp::Eq,
                left,
                right,
            } => {
                let (key, tid) = match (left.ctid_key(), right.ctid_key()) {
                    (Some(key), None) => (key, right),
                    (None, Some(key)) => (key, left),
                    _ => return None,
                };
                let tid = self.repeated(tid)?;
                let equal = |(index, (place, of))| Expr::Compare {
                    op,
                    left: Box::new(Expr::Column(place)),
                    right: Box::new(field(tid.clone(), index, of)),
                };
                Expr::all(key.into_iter().enumerate().map(equal).collect())
            }
            Expr::In(list) if !list.negated => {
                let key = list.expr.ctid_key()?;
                let items = list
                    .list
                    .iter_mut()
                    .map(|own| self.repeated(own))
                    .collect::<Option<_>>()?;
                Some(in_array(
                    &key,
                    Expr::Array {
                        element: DataType::Tid,
                        items,
                    },
                ))
            }
            Expr::Any(any) if any.op == op && !any.all => {
                let key = any.expr.ctid_key()?;
                Some(match self.repeated(&mut any.array)? {
                    Expr::Subquery {
                        kind: SubqueryKind::Array(_),
                        query,
                        ..
                    } if query.columns[0].data_type == DataType::Tid => in_query(&key, *query),
                    array => in_array(&key, array),
                })
            }
            Expr::Subquery {
                kind:
                    SubqueryKind::In {
                        expr,
                        negated: false,
                    },
                query,
                once: true,
            } => {
                let key = expr.ctid_key()?;
                self.share(query)?;
                Some(in_query(&key, Query::clone(query)))
            }
            _ => None,
        }
    }

    /// A copy that is certain to have the same value.
    fn repeated(&mut self, expr: &mut Expr) -> Option<Expr> {
        match expr {
            Expr::Subquery {
                query, once: true, ..
            } => self.share(query)?,
            _ if expr.is_volatile() || expr.has_subquery() => return None,
            _ => {}
        }
        Some(expr.clone())
    }

    /// None for a large query, because each level of nesting doubles the plan.
    fn share(&mut self, query: &mut Query) -> Option<()> {
        let mut queries = 0;
        query.walk(&mut |_| queries += 1);
        if queries > SHARED_QUERIES_MAX {
            return None;
        }
        let shared = Query {
            shared: Some(self.next_working),
            ..query.clone()
        };
        self.next_working += 1;
        *query = select(vec![(Expr::Column(0), query.columns[0].data_type)], shared);
        Some(())
    }
}

fn field(tid: Expr, index: usize, of: DataType) -> Expr {
    Expr::call(
        row_id::key_field(of),
        vec![tid, Expr::Const(Value::Int8(index as i64))],
    )
}

/// An access path takes one array, so only the key's first column is looked up.
fn in_array(key: &Key, tids: Expr) -> Expr {
    let (place, of) = key[0];
    Expr::Any(Box::new(AnyOf {
        op: CompareOp::Eq,
        expr: Expr::Column(place),
        array: field(tids, 0, of.array_of()),
        all: false,
    }))
}

fn in_query(key: &Key, tids: Query) -> Expr {
    let fields = key
        .iter()
        .enumerate()
        .map(|(index, (_, of))| (field(Expr::Column(0), index, *of), *of));
    let expr = Box::new(match key[..] {
        [(place, _)] => Expr::Column(place),
        _ => Expr::Row(key.iter().map(|own| Expr::Column(own.0)).collect()),
    });
    Expr::subquery(
        SubqueryKind::In {
            expr,
            negated: false,
        },
        select(fields.collect(), tids),
    )
}

/// A select list over a query of one column that reads no outer row.
fn select(list: Vec<(Expr, DataType)>, from: Query) -> Query {
    let named = |(expr, data_type)| {
        (
            expr,
            Column {
                name: String::new(),
                data_type,
            },
        )
    };
    let (project, columns) = list.into_iter().map(named).unzip();
    let body = QueryBody::Select {
        steps: vec![Step::new(
            Source::Query(Box::new(from)),
            JoinKind::Inner,
            0,
            1,
        )],
        filter: None,
        grouping: None,
        windows: Vec::new(),
        project,
        known: Vec::new(),
    };
    Query::new(body, columns)
}
