//! AS OF SYSTEM TIME: the moment a query reads at, as in CockroachDB.
//!
//! A text is an interval back from now (`'-10s'`), a commit stamp (`'1766000000000000'`), a time or a snapshot's name; a number is a commit stamp in
//! microseconds; a `timestamptz` or an `interval` is what it says.

use sqlparser::ast;

use super::Binder;
use crate::catalog::Catalog;
use crate::exec::{self, ExecCtx};
use crate::plan::Expr;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, TxnEnv};
use kernel_sql_types::settings::{AS_OF_HINT, Moment};

impl Binder<'_> {
    /// The time's expression: it reads no row and changes nothing.
    pub(super) fn as_of(&mut self, e: &ast::Expr) -> Result<Expr> {
        if self.catalog.branch.is_some() {
            return Err(kernel_base::branch::refused("read an earlier time"));
        }
        let bound = self.expr(e)?;
        let bound = self.settle(bound)?;
        let known = matches!(
            bound.data_type,
            DataType::Text
                | DataType::Varchar
                | DataType::Int4
                | DataType::Int8
                | DataType::Numeric
                | DataType::Timestamptz
                | DataType::Interval
        );
        let mut plain = known;
        bound.expr.walk(&mut |e| {
            plain &= !matches!(
                e,
                Expr::Subquery { .. } | Expr::Routine(_) | Expr::NextVal(_) | Expr::Lookup { .. }
            );
        });
        if plain {
            return Ok(bound.expr);
        }
        let message = format!("AS OF SYSTEM TIME cannot be {e}");
        Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).hint(AS_OF_HINT))
    }
}

/// The moment meant by the expression when it is `wall_us`. Whether that is in the future is the caller's to say.
pub fn stamp(expr: &Expr, params: &[Value], wall_us: i64) -> Result<Moment> {
    let mut store = crate::exec::NoStore;
    let mut env = TxnEnv {
        wall_us,
        random: 0.into(),
        partition: 0,
        partitions: 1,
        budget: Budget::new(1_000),
        wait: None,
        lease: None,
        clock: Default::default(),
        context: None,
    };
    let catalog = std::sync::Arc::new(Catalog::default());
    let mut ctx = ExecCtx::new(&mut store, &mut env, &catalog, None);
    let value = exec::eval_expr(expr, &mut ctx, params)?;
    Moment::of(&value, wall_us)
}
