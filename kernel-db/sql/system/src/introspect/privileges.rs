//! The privilege inquiry functions, and access lists as text.

use super::functions::{column_number, relation, stable};
use super::model::{Class, function_by_oid, object_by_oid, role_name, schema_by_oid};
use super::rows::Cell;
use super::{oid, reg};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{
    Acl, AclKind, BOOTSTRAP_ROLE, Catalog, Grant, PUBLIC_ROLE, Privileges, Relation, Secured,
};
use kernel_sql_engine::functions::overload::Overload;
use kernel_sql_engine::functions::{Caller, FnCtx, catalog_of};
use kernel_sql_types::DataType::{self, Bool, Int2, Name, Oid, Text};
use kernel_sql_types::{Value, array};

/// Each function takes an optional role, the object by name or oid, and the privileges.
macro_rules! inquiries {
    ($($name:literal $(($column:ident))? => $eval:expr),* $(,)?) => {
        &[$(
            stable($name, &[Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, $($column,)? Text], Bool, $eval),
            stable($name, &[Name, Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Name, Oid, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, Text, $($column,)? Text], Bool, $eval),
            stable($name, &[Oid, Oid, $($column,)? Text], Bool, $eval),
        )*
            stable("row_security_active", &[Text], Bool, row_security_active),
            stable("row_security_active", &[Oid], Bool, row_security_active),
        ]
    };
}

pub(crate) static FUNCTIONS: &[Overload] = inquiries! {
    "has_table_privilege" => |args, ctx| on_relation(args, ctx, AclKind::Table.all()),
    "has_any_column_privilege" => on_any_column,
    "has_sequence_privilege" => |args, ctx| on_relation(args, ctx, AclKind::Sequence.all()),
    "has_column_privilege" (Text) => on_column,
    "has_column_privilege" (Int2) => on_column,
    "has_schema_privilege" => on_schema,
    "has_database_privilege" => on_database,
    "has_function_privilege" => on_function,
    "has_type_privilege" => on_type,
    "pg_has_role" => on_role,
};

/// The role that a name or an oid means. A user without a role stands for `dbos`.
fn role_of(value: &Value, ctx: &FnCtx<'_>) -> Result<u32> {
    let user = super::model::user_without_role(catalog_of(ctx), ctx.context());
    match value.as_str() {
        Some("public") => Ok(PUBLIC_ROLE),
        Some(name) if Some(name) == user => Ok(BOOTSTRAP_ROLE),
        Some(name) => Ok(catalog_of(ctx).existing_role(name)?.meta.oid),
        None => Ok(oid::role_id(oid_of(value))),
    }
}

/// One call: whom it asks about, and for what.
struct Inquiry<'a> {
    role: u32,
    object: &'a Value,
    asked: &'a str,
}

impl<'a> Inquiry<'a> {
    /// `required` counts the arguments without the role.
    fn of(args: &'a [Value], required: usize, ctx: &FnCtx<'_>) -> Result<Self> {
        Ok(Self {
            role: match args.len() > required {
                true => role_of(&args[0], ctx)?,
                false => Caller::of(ctx).role(),
            },
            object: &args[args.len() - required],
            asked: args.last().and_then(Value::as_str).unwrap_or_default(),
        })
    }

    /// True if `holds` is true for one of the privileges asked for. It gets the keyword, and
    /// whether the grant or admin option is meant, and returns none for an unknown keyword.
    fn any(&self, holds: impl Fn(&str, bool) -> Option<bool>) -> Result<bool> {
        let mut found = false;
        for privilege in self.asked.split(',').map(str::trim) {
            let upper = privilege.to_ascii_uppercase();
            let plain = upper.trim_end_matches(" WITH GRANT OPTION");
            let plain = plain.trim_end_matches(" WITH ADMIN OPTION");
            let message = || format!("unrecognized privilege type: \"{privilege}\"");
            found |=
                holds(plain, plain != upper).ok_or_else(|| Error::invalid_parameter(message()))?;
        }
        Ok(found)
    }

    /// `held` are the role's privileges and grant options. The result is NULL without them.
    fn answer(&self, valid: Privileges, held: Option<(Privileges, Privileges)>) -> Result<Value> {
        let (privileges, options) = held.unwrap_or_default();
        let found = self.any(|word, is_option| {
            let one = Privileges::named(word).filter(|one| valid.contains(*one))?;
            Some(if is_option { options } else { privileges }.contains(one))
        })?;
        Ok(held.map(|_| found).value())
    }

    /// A built-in object has no list. Every role holds `public` on it.
    fn held(
        &self,
        catalog: &Catalog,
        object: Option<Secured<'_>>,
        public: Privileges,
    ) -> (Privileges, Privileges) {
        let all = AclKind::Table.all() | AclKind::Sequence.all() | AclKind::Schema.all();
        match object {
            _ if catalog.is_superuser_role(self.role) => (all | public, all | public),
            Some(object) => catalog.privileges(self.role, object),
            None => (public, Privileges::NONE),
        }
    }

    fn held_on(&self, catalog: &Catalog, class: Class<'_>) -> (Privileges, Privileges) {
        let public = match class.relation {
            Relation::Table(_) => Privileges::SELECT,
            _ => Privileges::NONE,
        };
        self.held(catalog, class.secured(), public)
    }
}

fn on_relation(args: &[Value], ctx: &mut FnCtx<'_>, valid: Privileges) -> Result<Value> {
    let inquiry = Inquiry::of(args, 2, ctx)?;
    let class = relation(catalog_of(ctx), inquiry.object)?;
    inquiry.answer(
        valid,
        class.map(|own| inquiry.held_on(catalog_of(ctx), own)),
    )
}

fn on_any_column(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let inquiry = Inquiry::of(args, 2, ctx)?;
    let catalog = catalog_of(ctx);
    let held = relation(catalog, inquiry.object)?.map(|class| {
        let columns = class
            .secured()
            .into_iter()
            .flat_map(Secured::granted_columns);
        let each = columns.map(|column| catalog.privileges(inquiry.role, column));
        each.fold(inquiry.held_on(catalog, class), |all, one| {
            (all.0 | one.0, all.1 | one.1)
        })
    });
    inquiry.answer(Privileges::OF_COLUMNS, held)
}

fn on_column(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let inquiry = Inquiry::of(args, 3, ctx)?;
    let catalog = catalog_of(ctx);
    let Some(class) = relation(catalog, inquiry.object)? else {
        return inquiry.answer(Privileges::OF_COLUMNS, None);
    };
    let number = match &args[args.len() - 2] {
        Value::Text(name) => Some(column_number(class, name)?),
        asked => {
            let mut numbers = class.columns().into_iter().map(|(number, _)| number);
            numbers.find(|number| u32::from(*number) == oid_of(asked))
        }
    };
    let held = number.map(|number| match class.secured() {
        Some(secured) => catalog.privileges(inquiry.role, secured.column(number)),
        None => inquiry.held_on(catalog, class),
    });
    inquiry.answer(Privileges::OF_COLUMNS, held)
}

fn on_schema(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::of(args, 2, ctx)?, catalog_of(ctx));
    let name = match inquiry.object.as_str() {
        Some(name) if !catalog.has_schema(name) => {
            return Err(kernel_sql_engine::catalog::no_schema(name));
        }
        Some(name) => Some(name),
        None => schema_by_oid(catalog, oid_of(inquiry.object)),
    };
    let stored = name.map(|name| catalog.schema(name).map(|schema| schema.secured()));
    let held = stored.map(|stored| inquiry.held(catalog, stored, Privileges::USAGE));
    inquiry.answer(AclKind::Schema.all(), held)
}

fn on_database(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::of(args, 2, ctx)?, catalog_of(ctx));
    let missing = |name| reg::missing(sqlstate::INVALID_CATALOG_NAME, "database", name);
    let database = match inquiry.object.as_str() {
        Some(name) => Some(catalog.database(name).ok_or_else(|| missing(name))?),
        None => object_by_oid(catalog, oid_of(inquiry.object)).and_then(|own| own.as_database()),
    };
    let held = database.map(|own| catalog.privileges(inquiry.role, own.secured()));
    inquiry.answer(AclKind::Database.all(), held)
}

fn on_function(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::of(args, 2, ctx)?, catalog_of(ctx));
    let oid = oid_of(&reg::cast(catalog, inquiry.object, DataType::Regprocedure)?);
    let def = function_by_oid(catalog, oid);
    let held = def.map(|def| catalog.privileges(inquiry.role, def.secured()));
    inquiry.answer(Privileges::EXECUTE, held)
}

fn on_type(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::of(args, 2, ctx)?, catalog_of(ctx));
    let oid = oid_of(&reg::cast(catalog, inquiry.object, DataType::Regtype)?);
    let held = reg::type_by_oid(catalog, oid).map(|data_type| {
        let stored = catalog
            .type_object(data_type)
            .filter(|def| def.is_type())
            .and_then(|def| def.secured());
        inquiry.held(catalog, stored, Privileges::USAGE)
    });
    inquiry.answer(Privileges::USAGE, held)
}

fn on_role(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::of(args, 2, ctx)?, catalog_of(ctx));
    let (role, other) = (inquiry.role, role_of(inquiry.object, ctx)?);
    let found = inquiry.any(|word, is_option| match word {
        "MEMBER" | "USAGE" if is_option => Some(catalog.is_admin(role, other)),
        "MEMBER" => Some(catalog.is_member(role, other)),
        "USAGE" => Some(catalog.has_privileges_of(role, other)),
        _ => None,
    });
    found.map(Value::Bool)
}

fn row_security_active(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Bool(
        match relation(catalog_of(ctx), &args[0])?.map(|class| class.relation) {
            Some(Relation::Table(table)) => {
                catalog_of(ctx).is_restricted(Caller::of(ctx).role(), table)
            }
            _ => false,
        },
    ))
}

/// A role's name in an item of an access list.
fn item_name(name: &str) -> String {
    match name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        true => name.to_string(),
        false => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}

/// The entries as `grantee=privileges/grantor`.
pub(super) fn acl_items(catalog: &Catalog, acl: &Acl) -> Vec<String> {
    let item = |grant: &Grant| {
        let mut letters = String::new();
        for (one, _, letter) in grant.privileges.each() {
            letters.push(letter);
            letters.extend(grant.options.contains(one).then_some('*'));
        }
        let name = |role| match role {
            PUBLIC_ROLE => String::new(),
            role => item_name(role_name(catalog, role)),
        };
        format!("{}={letters}/{}", name(grant.grantee), name(grant.grantor))
    };
    acl.entries().iter().map(item).collect()
}

/// The value of a column such as `relacl`. NULL stands for the initial list.
pub(super) fn acl_of(catalog: &Catalog, object: Option<Secured<'_>>) -> Option<Vec<String>> {
    Some(acl_items(catalog, &*object?.explicit_acl()?))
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
            return Err(Error::invalid_parameter(message));
        }
    };
    let oid = oid_of(&args[1]);
    let owner = reg::role_name(catalog_of(ctx), ctx.context(), oid);
    let owner = owner.map_or_else(|| oid.to_string(), item_name);
    let granted = [("", public), (&owner, own)].into_iter();
    let granted = granted.filter(|(_, privileges)| !privileges.is_empty());
    let items = granted.map(|(to, privileges)| format!("{to}={privileges}/{owner}").value());
    array::value(Text, items.collect())
}
