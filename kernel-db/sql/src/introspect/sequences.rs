//! The functions of sequences whose argument is known only at run time, and the state of a sequence.

use std::sync::Arc;

use super::Lookup;
use super::cluster::cluster;
use super::functions::oid_of;
use super::model::{Class, object_by_oid};
use crate::Value;
use crate::catalog::{Object, Privileges, Sequence};
use crate::exec::{ExecCtx, sequences};
use crate::plan::Expr;
use kernel_base::error::{Error, Result};
use kernel_base::sequence::Position;

impl Lookup {
    pub fn changes_sequence(self) -> bool {
        matches!(self, Self::NextVal | Self::SetVal | Self::SetValCalled)
    }

    /// True for `nextval` of a sequence that a subquery names. Such a call takes its statement off
    /// the single-partition path only if it is reached.
    pub(crate) fn computes_sequence(self, args: &[Expr]) -> bool {
        self == Self::NextVal && args.iter().any(Expr::has_subquery)
    }

    /// No argument is NULL.
    pub(super) fn on_sequence(self, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
        let needed = match self {
            Self::NextVal => Privileges::USAGE | Privileges::UPDATE,
            Self::SetVal | Self::SetValCalled => Privileges::UPDATE,
            Self::SequenceValue | Self::SequenceIsCalled => Privileges::SELECT,
            _ => Privileges::USAGE | Privileges::SELECT,
        };
        if let Some(class) = args.first() {
            let sequence = named(class, ctx)?;
            (ctx.catalog()).require_of(ctx.role(), sequence.secured(), needed)?;
        }
        Ok(match self {
            Self::LastVal => sequences::last_value(ctx)?,
            Self::NextVal => sequences::next_value(&*named(&args[0], ctx)?, ctx)?,
            Self::CurrVal => sequences::current_value(&*named(&args[0], ctx)?, ctx)?,
            Self::SetVal | Self::SetValCalled => {
                let position = Position {
                    last: args[1].as_int().unwrap_or(0),
                    called: !matches!(args.get(2), Some(Value::Bool(false))),
                };
                sequences::set_value(&*named(&args[0], ctx)?, position, ctx)?
            }
            Self::SequenceValue | Self::SequenceIsCalled | Self::SequenceLastValue => {
                let position = positions(&[named(&args[0], ctx)?], ctx)?[0];
                match self {
                    Self::SequenceIsCalled => Value::Bool(position.called),
                    Self::SequenceLastValue if !position.called => Value::Null,
                    _ => Value::Int8(position.last),
                }
            }
            _ => return Err(Error::internal("not a function of sequences")),
        })
    }
}

fn named(class: &Value, ctx: &ExecCtx<'_>) -> Result<Arc<Sequence>> {
    let (catalog, oid) = (ctx.catalog(), oid_of(class));
    if let Some(sequence) = object_by_oid(catalog, oid).and_then(Object::as_sequence) {
        return Ok(Arc::clone(sequence));
    }
    Err(
        match Class::by_oid(catalog, oid).map(|class| class.shown_name(catalog)) {
            Some(name) => Error::new("42809", format!("\"{name}\" is not a sequence")),
            None => Error::new("42P01", format!("relation with OID {oid} does not exist")),
        },
    )
}

/// One position for each sequence. A statement that only reads has no store for their partition.
pub(super) fn positions(all: &[Arc<Sequence>], ctx: &mut ExecCtx<'_>) -> Result<Vec<Position>> {
    let read = |ctx: &mut ExecCtx<'_>| all.iter().map(|s| sequences::position(s, ctx)).collect();
    if ctx.store.counts_apart() || all.is_empty() {
        return read(ctx);
    }
    let Some(mut snapshot) = cluster(ctx)?.snapshot()? else {
        return read(ctx);
    };
    let catalog = Arc::clone(ctx.catalog());
    read(&mut ExecCtx::new(&mut *snapshot, ctx.env, &catalog, None))
}
