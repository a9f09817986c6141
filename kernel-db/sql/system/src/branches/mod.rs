//! The functions that create, merge, drop and inspect branches.

mod definitions;
mod relations;
mod writes;

use serde_json::Value as Json;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use kernel_base::branch::Branch;
use kernel_base::branch::reads::TableReads;
use kernel_base::branch::registry::{NEVER, Record};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::StoreMode;
use kernel_sql_engine::catalog::{denied, oid};
use kernel_sql_engine::cluster::{NewBranch, cluster};
use kernel_sql_engine::exec::{ExecCtx, branch};
use kernel_sql_engine::functions::Lookup;
use kernel_sql_types::Value;
pub(crate) use relations::SETS;

const NAME_BYTES_MAX: usize = 63;
const DAY_S: i64 = 86_400;
const LIFETIME_MAX_S: i64 = 90 * DAY_S;

/// None for any other function. No argument is NULL.
pub(crate) fn call(lookup: Lookup, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Option<Value>> {
    let name = args.first().and_then(Value::as_str).unwrap_or_default();
    let flag = args.get(1) == Some(&Value::Bool(true));
    Ok(Some(match lookup {
        Lookup::CreateBranch | Lookup::CreateBranchWith => {
            ctx.require_read_write("create a branch")?;
            let new = new_branch(name, args.get(1), ctx)?;
            Value::Int8(cluster(ctx)?.create_branch(new)?.cast_signed())
        }
        Lookup::MergeBranch | Lookup::MergeBranchWith => {
            Value::Int8(branch::merge(name, flag, ctx)?)
        }
        Lookup::CheckMerge => {
            let conflicts = branch::check(name, flag, ctx)?;
            Value::Jsonb(kernel_sql_types::json::canonical(&conflicts)?.into())
        }
        Lookup::GuardBranch => branch::guard(name, flag, ctx).map(|()| Value::text(""))?,
        Lookup::TakeChanges => {
            let choices = match &args[1] {
                Value::Jsonb(text) => text,
                _ => "",
            };
            Value::Int8(branch::take_changes(name, choices, ctx)?)
        }
        Lookup::ReplaceBranch => {
            let successor = args[1].as_str().unwrap_or_default();
            Value::Int8(branch::replace(name, successor, ctx)?.cast_signed())
        }
        Lookup::SkipReads => {
            ctx.store.set(StoreMode::SkipReads);
            Value::Bool(true)
        }
        Lookup::DropBranch => branch::discard(name, ctx).map(|()| Value::text(""))?,
        Lookup::ReadDigest => read_digest(args, ctx)?.map_or(Value::Null, Value::Int8),
        _ => return Ok(None),
    }))
}

fn check_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if begins_well && name.len() <= NAME_BYTES_MAX && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(Error::invalid_parameter(format!("\"{name:.80}\" cannot name a branch"))
        .hint("a name begins with a letter or a digit, and has up to 63 letters, digits, '.', '_' and '-'"))
}

fn new_branch(name: &str, options: Option<&Value>, ctx: &ExecCtx<'_>) -> Result<NewBranch> {
    check_name(name)?;
    let options: serde_json::Map<String, Json> = match options {
        Some(Value::Jsonb(text)) => serde_json::from_str(text)
            .map_err(|_| Error::invalid_parameter("the options of a branch are a JSON object"))?,
        _ => Default::default(),
    };
    let (catalog, role, now_us) = (ctx.catalog(), ctx.role(), ctx.env.wall_us);
    let mut owner = role;
    let mut lifetime_s = None;
    let mut snapshot = None;
    let mut stamp = 0;
    let mut is_brief = false;
    for (option, value) in options {
        match (option.as_str(), value) {
            ("snapshot" | "base_of" | "owner" | "brief" | "expires_s", Json::Null) => {}
            ("snapshot", Json::String(name)) => snapshot = Some(name),
            // For the successor of a branch that discards a part.
            ("base_of", Json::String(name)) => stamp = relations::base_of(name, ctx)?,
            ("owner", Json::String(name)) => owner = catalog.existing_role(&name)?.meta.oid,
            ("brief", Json::Bool(value)) => is_brief = value,
            ("expires_s", Json::Number(seconds)) => lifetime_s = seconds.as_i64().or(Some(0)),
            _ => {
                return Err(Error::invalid_parameter(format!("invalid option \"{option:.80}\" of a branch"))
                    .hint("the options are snapshot and owner (text), expires_s (integer) and brief (boolean)"));
            }
        }
    }
    if lifetime_s.is_some_and(|seconds| !(1..=LIFETIME_MAX_S).contains(&seconds)) {
        return Err(Error::invalid_parameter(
            "a branch expires after 1 second to 90 days",
        ));
    }
    // A statement may run again. It then finds the branch with its own id.
    let pid = ctx.env.context.as_ref().map_or(0, |context| context.pid);
    let id = xxh3_64_with_seed(format!("{pid} {name}").as_bytes(), now_us.unsigned_abs());
    let record = Record {
        name: name.to_owned(),
        branch: Branch {
            id,
            stamp,
            ..Branch::default()
        },
        owner,
        created_us: now_us,
        expires_us: lifetime_s.map_or(NEVER, |seconds| now_us + seconds * 1_000_000),
        is_expiry_chosen: true,
        schema_version: 0,
    };
    branch::require_owner(catalog, role, &record)?;
    Ok(NewBranch {
        record,
        snapshot,
        is_brief,
    })
}

/// Spans and digests are below privileges and policies.
fn require_superuser(ctx: &ExecCtx<'_>) -> Result<()> {
    if ctx.catalog().is_superuser_role(ctx.role()) {
        return Ok(());
    }
    Err(denied("must be superuser to examine the reads of a branch"))
}

/// None if the table, or an index that was read, is gone.
fn read_digest(args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Option<i64>> {
    require_superuser(ctx)?;
    branch::require_trunk(ctx.env, "compute a digest of the trunk")?;
    let table = oid::object_id(oid::oid_of(&args[0])).and_then(|id| ctx.catalog().table_by_oid(id));
    let (Some(table), Value::Bytea(spans)) = (table.cloned(), &args[1]) else {
        return Ok(None);
    };
    let (reads, mut store) = (
        TableReads::from_bytes(spans)?,
        crate::provenance::snapshot(ctx)?,
    );
    ctx.env.budget.earn_time();
    branch::digest(&table, &reads, &mut *store, &mut ctx.env.budget)
}
