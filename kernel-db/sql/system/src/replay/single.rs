//! Replays one call against its tape.

use std::sync::Arc;

use super::history::Found;
use super::player::Player;
use kernel_base::error::{Class, Error, Result};
use kernel_base::transaction::TxnEnv;
use kernel_sql_engine::catalog::{Catalog, Dependencies, Flag, Key, Object};
use kernel_sql_engine::exec::replay::call::{Call, encode_result, shown_error, shown_result};
use kernel_sql_engine::exec::replay::fingerprint::fingerprint;
use kernel_sql_engine::exec::replay::trace::Trace;
use kernel_sql_engine::exec::{ExecCtx, eval};
use kernel_sql_types::Value;
use kernel_sql_types::quote::qualified;
use kernel_sql_types::settings::name_scope;

/// The catalogue as the statement of a call with these surroundings saw names.
pub(super) fn scoped_for(catalog: &Arc<Catalog>, env: &TxnEnv) -> Arc<Catalog> {
    let scope = env.context.as_deref().map(name_scope).unwrap_or_default();
    catalog.scoped(&Arc::new(scope))
}

pub(super) fn name_of(found: &Found) -> String {
    qualified(&found.procedure[0], &found.procedure[1])
}

/// Returns a row of `dbos_replay`. `catalog` has `traces`.
pub(super) fn replay(
    (found, call): (&Found, &Call),
    catalog: &Arc<Catalog>,
    outer: &ExecCtx<'_>,
) -> Result<Vec<Value>> {
    let refused = |reason: &str| {
        let message = format!("cannot replay the call of {}: {reason}", name_of(found));
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    };
    if let Some(reason) = call.obstacle() {
        return Err(refused(reason));
    }
    let mut env = call.env(outer.env.partitions, outer.env.budget.clone())?;
    let catalog = scoped_for(catalog, &env);
    let def = catalog.object(call.header.function as u32);
    let def = def.and_then(Object::as_function);
    let def = catalog.callable(def.ok_or_else(|| refused("the function was dropped"))?);
    let changed = || refused("the function, or a table or function that it uses, has changed");
    let (compiled, used) = Dependencies::record(&catalog, || def.compiled(&catalog));
    let compiled = compiled.map_err(|error| changed().detail(shown_error(&error)))?;
    if fingerprint(&def, &catalog).hash != call.header.fingerprint {
        return Err(changed());
    }
    let (mut store, args) = (Player::new(call), call.arguments()?);
    let mut ctx = ExecCtx::new(&mut store, &mut env, &catalog, None);
    ctx.is_taped = true;
    ctx.trace = Some(Box::default());
    let run = || eval::invoke(&def, compiled, args, &mut ctx);
    let (result, planned) = Dependencies::record(&catalog, run);
    let trace: Box<Trace> = ctx.trace.take().unwrap_or_default();
    drop(ctx);
    // The fingerprint does not cover what dynamic SQL uses.
    let is_newer = |object: &Object| {
        matches!(
            object,
            Object::Table(_) | Object::View(_) | Object::Function(_)
        ) && object.oid() != def.id
            && object.meta().version > call.header.schema_version
    };
    let mut objects = (planned.keys().filter_map(Key::oid)).filter_map(|oid| catalog.object(oid));
    match &result {
        Err(error) if error.sqlstate() == sqlstate::QUERY_CANCELED => return Err(error.clone()),
        _ if used.has(Flag::DYNAMIC) && objects.any(is_newer) => return Err(changed()),
        Err(error) if error.class() == Class::Retry => return Err(refused(error.message())),
        Err(error) if !store.is_at_end() => return Err(refused(&shown_error(error))),
        _ if !store.is_at_end() => return Err(refused("the recorded call read other rows")),
        _ => {}
    }
    let result = encode_result(&result);
    let steps = serde_json::Value::from(trace.steps).to_string();
    Ok(vec![
        Value::Timestamptz(found.at),
        found.user.clone().into(),
        name_of(found).into(),
        call.shown_arguments()?,
        shown_result(&call.parts.result)?,
        shown_result(&result)?,
        Value::Bool(result == call.parts.result),
        Value::Int8(trace.count as i64),
        Value::Jsonb(kernel_sql_types::json::canonical(&steps)?.into()),
    ])
}
