//! The privilege inquiry functions. Every user is a superuser, so each privilege on an existing
//! object is held. The functions still report unknown objects and privileges as PostgreSQL does.

use super::functions::{column_number, oid_of, relation, stable};
use super::model::{function_by_oid, object_by_oid, schema_by_oid};
use super::reg;
use super::rows::Cell;
use crate::DataType::{self, Bool, Int2, Name, Oid, Text};
use crate::functions::FnCtx;
use crate::functions::overload::Overload;
use crate::{Value, array};
use kernel_base::error::{Error, Result};

const TABLE: &str = "SELECT INSERT UPDATE DELETE TRUNCATE REFERENCES TRIGGER";
const COLUMN: &str = "SELECT INSERT UPDATE REFERENCES";

/// Each function takes an optional user, the object by name or oid, and the privileges.
macro_rules! inquiries {
    ($($name:literal $(($column:ident))? => $eval:expr),* $(,)?) => {
        &[$(
            stable($name, &[Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, $($column,)? Text], Bool, $eval),
            stable($name, &[Name, Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Name, Oid, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, Oid, $($column,)? Text], Bool, $eval),
        )*]
    };
}

pub(crate) static FUNCTIONS: &[Overload] = inquiries! {
    "has_table_privilege" => |args, ctx| on_relation(args, ctx, TABLE),
    "has_any_column_privilege" => |args, ctx| on_relation(args, ctx, COLUMN),
    "has_sequence_privilege" => |args, ctx| on_relation(args, ctx, "USAGE SELECT UPDATE"),
    "has_column_privilege" (Text) => on_column,
    "has_column_privilege" (Int2) => on_column,
    "has_schema_privilege" => on_schema,
    "has_database_privilege" => on_database,
    "has_function_privilege" => on_function,
    "has_type_privilege" => on_type,
    "pg_has_role" => |args, _| held(args, true, "USAGE MEMBER"),
};

fn object(args: &[Value]) -> &Value {
    &args[args.len() - 2]
}

/// Checks the privilege names in the last argument. The result is NULL for an unknown oid.
fn held(args: &[Value], exists: bool, known: &str) -> Result<Value> {
    let asked = args.last().and_then(Value::as_str).unwrap_or_default();
    for privilege in asked.split(',').map(str::trim) {
        let upper = privilege.to_ascii_uppercase();
        let plain = upper.trim_end_matches(" WITH GRANT OPTION");
        let plain = plain.trim_end_matches(" WITH ADMIN OPTION");
        if !known.split(' ').any(|name| name == plain) {
            let message = format!("unrecognized privilege type: \"{privilege}\"");
            return Err(Error::new("22023", message));
        }
    }
    Ok(exists.then_some(true).value())
}

fn on_relation(args: &[Value], ctx: &mut FnCtx<'_>, known: &str) -> Result<Value> {
    held(args, relation(ctx.catalog, object(args))?.is_some(), known)
}

fn on_column(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let exists = match (relation(ctx.catalog, &args[args.len() - 3])?, object(args)) {
        (None, _) => false,
        (Some(class), Value::Text(name)) => column_number(class, name).map(|_| true)?,
        (Some(class), number) => {
            (class.columns().iter()).any(|(own, _)| u32::from(*own) == oid_of(number))
        }
    };
    held(args, exists, COLUMN)
}

fn on_schema(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let exists = match object(args) {
        Value::Text(name) if ctx.catalog.has_schema(name) => true,
        Value::Text(name) => return Err(crate::catalog::no_schema(name)),
        oid => schema_by_oid(ctx.catalog, oid_of(oid)).is_some(),
    };
    held(args, exists, "CREATE USAGE")
}

fn on_database(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let exists = match object(args) {
        Value::Text(name) if ctx.catalog.database(name).is_some() => true,
        Value::Text(name) => return Err(reg::missing("3D000", "database", name)),
        oid => object_by_oid(ctx.catalog, oid_of(oid)).is_some_and(|o| o.as_database().is_some()),
    };
    held(args, exists, "CREATE CONNECT TEMPORARY TEMP")
}

fn on_function(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let oid = oid_of(&reg::cast(
        ctx.catalog,
        object(args),
        DataType::Regprocedure,
    )?);
    held(args, function_by_oid(ctx.catalog, oid).is_some(), "EXECUTE")
}

fn on_type(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let oid = oid_of(&reg::cast(ctx.catalog, object(args), DataType::Regtype)?);
    held(args, reg::type_by_oid(ctx.catalog, oid).is_some(), "USAGE")
}

/// `acldefault`: the access list that a NULL list stands for.
pub(super) fn default_acl(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (public, own) = match args[0].as_str().unwrap_or_default() {
        "c" => ("", ""),
        "r" => ("", "arwdDxt"),
        "s" => ("", "rwU"),
        "d" => ("Tc", "CTc"),
        "f" => ("X", "X"),
        "l" | "T" => ("U", "U"),
        "L" => ("", "rw"),
        "n" => ("", "UC"),
        "p" => ("", "sA"),
        "t" => ("", "C"),
        "F" | "S" => ("", "U"),
        other => {
            let message = format!("unrecognized object type abbreviation: {other}");
            return Err(Error::new("22023", message));
        }
    };
    let oid = oid_of(&args[1]);
    let owner = reg::role_name(ctx.session_user(), oid);
    let owner = owner.map_or_else(|| oid.to_string(), crate::functions::quoted_identifier);
    let granted = [("", public), (&owner, own)].into_iter();
    let granted = granted.filter(|(_, privileges)| !privileges.is_empty());
    let items = granted.map(|(to, privileges)| format!("{to}={privileges}/{owner}").value());
    array::value(Text, items.collect())
}
