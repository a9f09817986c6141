//! A fragment: the part of a query that runs in a partition.
//!
//! It names no object of the catalogue, so the node that runs it may have any schema version. Its
//! expressions see the same places of the row as in the query.

use std::sync::Arc;

use bytes::Bytes;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_base::pushdown::{Pace, Request, Slices};
use kernel_sql_columns::Column;
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::exec::{ExecCtx, Frame, scan};
use kernel_sql_engine::plan::{Expr, RangeAccess, Source, Step};
use kernel_sql_types::Value;
use kernel_sql_types::codec::{row, value};

use super::partial::{call_of, signature_of};
use super::{expr, malformed};
use crate::groups::Call;
use crate::top::OrderKey;

/// No query has a wider row.
const WIDTH_MAX: usize = 1 << 20;
/// The encoding of groups starts with a list of joins, which is always empty.
const NO_JOINS: usize = 0;

pub struct Fragment {
    pub context: Option<Arc<Context>>,
    pub wall_us: i64,
    /// The number of places in the row.
    pub width: usize,
    /// In the order of their fields.
    pub columns: Vec<Column>,
    pub filter: Option<Expr>,
    pub output: Output,
}

pub enum Output {
    /// For each row its key, and the stored fields of `columns`.
    Rows,
    /// As `Rows`, but only those that sort first.
    Top(Top),
    /// See `partial.rs`.
    Groups(Groups),
}

pub struct Top {
    pub count: usize,
    pub keys: Vec<OrderKey>,
    /// The rest of the select list, which is evaluated only for its errors.
    pub checks: Vec<Expr>,
}

pub struct Groups {
    pub keys: Vec<Expr>,
    pub calls: Vec<Call>,
}

/// The columns whose places are wanted, in the order of their fields. The first column has the place `base`.
pub fn columns_of(
    table: &Table,
    base: usize,
    is_wanted: impl Fn(usize) -> bool,
) -> Result<Vec<Column>> {
    let mut columns = Vec::new();
    for (position, column) in table.columns.iter().enumerate() {
        if !is_wanted(base + position) {
            continue;
        }
        let listed = table
            .stored_fields
            .iter()
            .position(|own| *own == Some(position));
        let field = listed.or(table.stored_fields.is_empty().then_some(position));
        let (missing, data_type) = (column.missing.clone().unwrap_or_default(), column.data_type);
        columns.push(Column {
            field: field.ok_or_else(malformed)?,
            place: base + position,
            data_type,
            missing: row::decode(&missing.into(), &[data_type])?.swap_remove(0),
        });
    }
    columns.sort_by_key(|column| column.field);
    Ok(columns)
}

impl Fragment {
    /// Reads the wanted columns of the step's table.
    pub fn new(
        step: &Step,
        filter: Option<Expr>,
        output: Output,
        ctx: &ExecCtx<'_>,
    ) -> Result<Self> {
        let Source::Table { table, wanted, .. } = &step.source else {
            return Err(malformed());
        };
        let is_wanted = |place: usize| wanted.get(place - step.offset).is_some_and(Option::is_some);
        let columns = columns_of(table, step.offset, is_wanted)?;
        Ok(Self {
            context: ctx.env.context.clone(),
            wall_us: ctx.env.wall_us,
            width: step.offset + wanted.len(),
            columns,
            filter,
            output,
        })
    }

    /// Starts the fragment in every partition that may have rows of the step's table in `range`.
    pub fn start(
        &self,
        (step, range): (&Step, &RangeAccess),
        pace: Pace,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Box<dyn Slices>>> {
        let Source::Table { table, .. } = &step.source else {
            return Err(malformed());
        };
        let Some((from, to, slot)) = scan::bounds(table, range, frame, ctx)? else {
            return Ok(Vec::new());
        };
        ctx.store.pushdown().ok_or_else(malformed)?.start(Request {
            fragment: self.encode(),
            from: Bytes::copy_from_slice(&from),
            to: Bytes::copy_from_slice(&to),
            slot,
            pace,
            except: Vec::new(),
        })
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Writer(Vec::with_capacity(256));
        out.list(self.context.as_slice(), |out, context| {
            out.bytes(&context.to_bytes())
        });
        out.number(self.wall_us as usize);
        out.number(self.width);
        out.list(&self.columns, |out, column| {
            out.number(column.field);
            out.number(column.place);
            out.values(&[Value::Oid(column.data_type.oid()), column.missing.clone()]);
        });
        out.exprs(self.filter.as_slice());
        match &self.output {
            Output::Rows => out.number(0),
            Output::Top(top) => {
                out.number(1);
                out.number(top.count);
                out.list(&top.keys, |out, (key, desc, nulls_first)| {
                    expr::put(&mut out.0, key);
                    out.number(usize::from(*desc));
                    out.number(usize::from(*nulls_first));
                });
                out.exprs(&top.checks);
            }
            Output::Groups(groups) => {
                out.number(2);
                out.number(NO_JOINS);
                out.exprs(&groups.keys);
                out.list(&groups.calls, |out, call| {
                    out.values(&signature_of(&call.aggregate));
                    out.exprs(call.arg.as_slice());
                    out.exprs(call.filter.as_slice());
                });
            }
        }
        out.0.into()
    }

    pub fn decode(bytes: &Bytes) -> Result<Self> {
        Reader::new(bytes).fragment().ok_or_else(malformed)
    }
}

struct Writer(Vec<u8>);

impl Writer {
    fn number(&mut self, number: usize) {
        value::put_len(&mut self.0, number as u64);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        value::put_bytes(&mut self.0, bytes);
    }

    fn values(&mut self, values: &[Value]) {
        value::put_all(&mut self.0, values);
    }

    fn list<T>(&mut self, items: &[T], put: impl Fn(&mut Self, &T)) {
        self.number(items.len());
        items.iter().for_each(|item| put(self, item));
    }

    fn exprs(&mut self, exprs: &[Expr]) {
        self.list(exprs, |out, e| expr::put(&mut out.0, e));
    }
}

/// Reads a fragment or a result. Each method returns None if the bytes are malformed.
pub struct Reader<'a> {
    whole: &'a Bytes,
    pub rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub fn new(whole: &'a Bytes) -> Self {
        Self::within(whole, whole)
    }

    /// `rest` is a part of `whole`.
    pub fn within(whole: &'a Bytes, rest: &'a [u8]) -> Self {
        Self { whole, rest }
    }

    #[inline]
    pub fn number(&mut self) -> Option<usize> {
        if let Some((first @ ..0x80, rest)) =
            self.rest.split_first().map(|(first, rest)| (*first, rest))
        {
            self.rest = rest;
            return Some(first.into());
        }
        value::take_len(&mut self.rest)?.try_into().ok()
    }

    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.rest.split_off(..length)
    }

    pub fn values(&mut self) -> Option<Vec<Value>> {
        value::take_all(self.whole, &mut self.rest)
    }

    fn list<T>(&mut self, take: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..value::take_count(&mut self.rest)?)
            .map(|_| take(self))
            .collect()
    }

    fn expr(&mut self) -> Option<Expr> {
        expr::take(self.whole, &mut self.rest)
    }

    fn exprs(&mut self) -> Option<Vec<Expr>> {
        self.list(Self::expr)
    }

    fn fragment(&mut self) -> Option<Fragment> {
        let context = self
            .list(|own| Context::from_bytes(own.bytes()?).ok())?
            .pop();
        let wall_us = self.number()? as i64;
        let width = self.number().filter(|width| *width <= WIDTH_MAX)?;
        let columns = self.list(|own| {
            let (field, place) = (own.number()?, own.number().filter(|place| *place < width)?);
            let [oid, missing] = own.values()?.try_into().ok()?;
            let data_type = expr::data_type(&oid)?;
            Some(Column {
                field,
                place,
                data_type,
                missing,
            })
        })?;
        let filter = self.exprs()?.pop();
        let output = match self.number()? {
            0 => Output::Rows,
            1 => Output::Top(Top {
                count: self.number().filter(|count| *count > 0)?,
                keys: self
                    .list(|own| Some((own.expr()?, own.number()? == 1, own.number()? == 1)))?,
                checks: self.exprs()?,
            }),
            2 if self.number()? == NO_JOINS => Output::Groups(Groups {
                keys: self.exprs()?,
                calls: self
                    .list(|own| call_of(&own.values()?, own.exprs()?.pop(), own.exprs()?.pop()))?,
            }),
            _ => return None,
        };
        Some(Fragment {
            context: context.map(Arc::new),
            wall_us,
            width,
            columns,
            filter,
            output,
        })
    }
}
