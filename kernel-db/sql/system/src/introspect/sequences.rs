//! The functions of sequences whose argument is known only at run time, and the state of a sequence.

use std::sync::Arc;

use super::model::{Class, object_by_oid};
use kernel_base::error::{Error, Result};
use kernel_base::sequence::Position;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Object, Privileges, Sequence};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::{ExecCtx, sequences};
use kernel_sql_engine::functions::Lookup;
use kernel_sql_types::Value;

/// No argument is NULL.
pub(super) fn call(lookup: Lookup, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let needed = match lookup {
        Lookup::NextVal => Privileges::USAGE | Privileges::UPDATE,
        Lookup::SetVal | Lookup::SetValCalled => Privileges::UPDATE,
        Lookup::SequenceValue | Lookup::SequenceIsCalled => Privileges::SELECT,
        _ => Privileges::USAGE | Privileges::SELECT,
    };
    if let Some(class) = args.first() {
        let sequence = named(class, ctx)?;
        ctx.catalog()
            .require_of(ctx.role(), sequence.secured(), needed)?;
    }
    Ok(match lookup {
        Lookup::LastVal => sequences::last_value(ctx)?,
        Lookup::NextVal => sequences::next_value(&*named(&args[0], ctx)?, ctx)?,
        Lookup::CurrVal => sequences::current_value(&*named(&args[0], ctx)?, ctx)?,
        Lookup::SetVal | Lookup::SetValCalled => {
            let position = Position {
                last: args[1].as_int().unwrap_or(0),
                called: !matches!(args.get(2), Some(Value::Bool(false))),
            };
            sequences::set_value(&*named(&args[0], ctx)?, position, ctx)?
        }
        Lookup::SequenceValue | Lookup::SequenceIsCalled | Lookup::SequenceLastValue => {
            let position = positions(&[named(&args[0], ctx)?], ctx)?[0];
            match lookup {
                Lookup::SequenceIsCalled => Value::Bool(position.called),
                Lookup::SequenceLastValue if !position.called => Value::Null,
                _ => Value::Int8(position.last),
            }
        }
        _ => return Err(Error::internal("not a function of sequences")),
    })
}

fn named(class: &Value, ctx: &ExecCtx<'_>) -> Result<Arc<Sequence>> {
    let (catalog, oid) = (ctx.catalog(), oid_of(class));
    if let Some(sequence) = object_by_oid(catalog, oid).and_then(Object::as_sequence) {
        return Ok(Arc::clone(sequence));
    }
    Err(
        match Class::by_oid(catalog, oid).map(|class| class.shown_name(catalog)) {
            Some(name) => Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                format!("\"{name}\" is not a sequence"),
            ),
            None => Error::new(
                sqlstate::UNDEFINED_TABLE,
                format!("relation with OID {oid} does not exist"),
            ),
        },
    )
}

/// One position for each sequence. A statement that only reads has no store for their partition.
pub(super) fn positions(all: &[Arc<Sequence>], ctx: &mut ExecCtx<'_>) -> Result<Vec<Position>> {
    let read = |ctx: &mut ExecCtx<'_>| all.iter().map(|s| sequences::position(s, ctx)).collect();
    if ctx.store.kind().shares_counters() || all.is_empty() {
        return read(ctx);
    }
    let Some(mut snapshot) = cluster(ctx)?.snapshot()? else {
        return read(ctx);
    };
    let catalog = Arc::clone(ctx.catalog());
    read(&mut ExecCtx::new(
        &mut *snapshot,
        ctx.env,
        &catalog,
        ctx.system,
    ))
}
