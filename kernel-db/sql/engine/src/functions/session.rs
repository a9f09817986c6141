//! Functions that read or change the transaction context.

use std::any::Any;

use super::overload::{Overload, f};
use super::{Args, FnCtx};
use crate::DataType::{Bool, Int4, Int8, Name, Text};
use crate::catalog::{
    Actor, BOOTSTRAP_ROLE, Catalog, FunctionDef, PG_TEMP, denied, is_built_in_schema,
};
use crate::settings::{self, SETTINGS_MAX};
use crate::{Value, array};
use kernel_base::context::{Context, SettingChange};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::DEFAULT_USER;

pub(super) static FUNCTIONS: &[Overload] = &[
    f("current_user", &[], Name, current_user).stable(),
    f("user", &[], Name, current_user).stable(),
    f("session_user", &[], Name, |_, ctx| {
        Ok(Caller::of(ctx).session_user()?.into())
    })
    .stable(),
    f("current_database", &[], Name, current_database).stable(),
    f("current_catalog", &[], Name, current_database).stable(),
    f("current_schema", &[], Name, current_schema).stable(),
    f("current_schemas", &[Bool], Name.array_of(), current_schemas).stable(),
    f("current_setting", &[Text], Text, current_setting).stable(),
    f("current_setting", &[Text, Bool], Text, current_setting).stable(),
    f("set_config", &[Text, Text, Bool], Text, set_config)
        .volatile()
        .accepts_null(),
    f("pg_backend_pid", &[], Int4, backend_pid).stable(),
    f("txid_current", &[], Int8, transaction_id).stable(),
    f("pg_current_xact_id", &[], Int8, transaction_id).stable(),
];

/// True if the connection must prepare for a call of this function, and wait for its result.
/// `first` is the first argument if that is a string literal.
pub fn uses_session(name: &str, first: Option<&str>) -> bool {
    match name {
        "set_config" | "set_limit" | "txid_current" | "pg_current_xact_id" => true,
        "current_setting" => first.is_none_or(|s| s.to_lowercase().starts_with("transaction_")),
        _ => false,
    }
}

/// Who runs the code: the owner of the innermost SECURITY DEFINER function, or the role for which
/// the kernel has scoped `catalog`, or else the connection.
pub fn running_actor(
    definer: Option<&FunctionDef>,
    catalog: &Catalog,
    context: Option<&Context>,
) -> Actor {
    let owner = definer.map(|def| def.meta.owner);
    match owner.or(catalog.scope().actor.definer) {
        Some(role) => Actor::definer(role),
        None => context.map(Actor::of).unwrap_or_default(),
    }
}

/// The catalogue of the statement that calls a function.
pub fn catalog_of<'a>(ctx: &FnCtx<'a>) -> &'a Catalog {
    let catalog: &dyn Any = ctx.catalog;
    catalog
        .downcast_ref()
        .expect("the executor passes its catalogue")
}

/// The session and the role that call a function.
pub struct Caller<'a> {
    catalog: &'a Catalog,
    definer: Option<&'a FunctionDef>,
    /// None for work that no connection has requested.
    context: Option<&'a Context>,
}

impl<'a> Caller<'a> {
    pub fn of(ctx: &'a FnCtx<'_>) -> Self {
        Self {
            catalog: catalog_of(ctx),
            definer: ctx.definer.and_then(|definer| definer.downcast_ref()),
            context: ctx.context(),
        }
    }

    fn actor(&self) -> Actor {
        running_actor(self.definer, self.catalog, self.context)
    }

    /// The role whose privileges count now.
    pub fn role(&self) -> u32 {
        self.catalog.role_of(&self.actor())
    }

    /// The name of a role that the connection acts as. A user without a role keeps its own name.
    fn name_of(&self, actor: &Actor, role: u32) -> Result<&str> {
        if actor.is_anonymous() {
            return Ok(self.context.map_or(DEFAULT_USER, |context| &context.user));
        }
        let dropped = || {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                "the connection's role was dropped",
            )
        };
        Ok(&self.catalog.role_by_oid(role).ok_or_else(dropped)?.name)
    }

    /// In an index build that no connection runs, this is the table's owner. A SECURITY DEFINER
    /// function would otherwise take its caller for the first superuser.
    fn session_user(&self) -> Result<&str> {
        if let (None, Some(owner)) = (self.context, self.catalog.scope().actor.definer) {
            return self.name_of(&Actor::definer(owner), owner);
        }
        let mut actor = self.context.map(Actor::of).unwrap_or_default();
        actor.role = None;
        self.name_of(&actor, self.catalog.session_role(&actor)?)
    }

    /// `current_user`.
    pub fn user(&self) -> Result<&str> {
        let definer = self.definer.filter(|def| def.meta.owner == BOOTSTRAP_ROLE);
        if let Some(creator) = definer.and_then(|def| def.options.owner.as_deref()) {
            return Ok(creator);
        }
        let actor = self.actor();
        self.name_of(&actor, self.catalog.acting_role(&actor)?)
    }

    /// Verifies a change of the role. Returns the changes of other settings that it implies.
    fn implied_by(&self, change: &SettingChange) -> Result<Vec<SettingChange>> {
        // Another role's function must not switch off the rules of a superuser's session.
        if change.name == settings::REPLICATION_ROLE
            && change.value.as_deref() == Some("replica")
            && !self
                .catalog
                .is_superuser_role(self.catalog.acting_role(&self.actor())?)
        {
            return Err(denied("must be superuser to set session_replication_role"));
        }
        if !settings::is_identity(&change.name) {
            return Ok(Vec::new());
        }
        if self.actor().definer.is_some() {
            let name = &change.name;
            let message =
                format!("cannot set parameter \"{name}\" within security-definer function");
            return Err(denied(message));
        }
        let implied = |name: &str, value: &str| SettingChange {
            name: name.to_string(),
            value: Some(value.to_string()),
            local: change.local,
        };
        let resets_role = change.name == settings::SESSION_AUTHORIZATION;
        let mut changes = Vec::from_iter(resets_role.then(|| implied(settings::ROLE, "none")));
        let mut context = self.context.cloned().unwrap_or_default();
        for own in changes.iter().chain([change]) {
            context.put(&own.name, own.value.clone());
        }
        let role = self.catalog.acting_role(&Actor::of(&context))?;
        let shown = if self.catalog.is_superuser_role(role) {
            "on"
        } else {
            "off"
        };
        changes.push(implied(settings::IS_SUPERUSER, shown));
        Ok(changes)
    }

    fn database(&self) -> &str {
        self.context.map_or("dbos", |context| &context.database)
    }

    /// The schemas of the search path that exist. The path is that of the running function.
    fn schemas(&self) -> Vec<String> {
        let own = self.context.and_then(|c| c.setting("search_path"));
        let user = &self.catalog.scope().user;
        let path = settings::schema_path(own.unwrap_or(settings::DEFAULT_PATH), user);
        let mut schemas = Vec::new();
        for name in path
            .into_iter()
            .filter(|name| self.catalog.may_search(name))
            .filter_map(|name| self.existing(name))
        {
            if !schemas.contains(&name) {
                schemas.push(name);
            }
        }
        schemas
    }

    fn existing(&self, schema: String) -> Option<String> {
        match is_built_in_schema(&schema) {
            true => Some(schema),
            false => Some(self.catalog.schema(&schema)?.name.clone()),
        }
    }
}

fn current_user(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Caller::of(ctx).user()?.into())
}

fn current_database(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Caller::of(ctx).database().into())
}

fn current_schema(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let first = Caller::of(ctx).schemas().into_iter().next();
    Ok(first.map_or(Value::Null, Value::from))
}

fn current_schemas(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let mut schemas = Caller::of(ctx).schemas();
    if args.first() == Some(&Value::Bool(true)) {
        for implicit in ["pg_catalog", PG_TEMP] {
            let name = Caller::of(ctx).existing(implicit.to_string());
            if let Some(name) = name.filter(|name| !schemas.contains(name)) {
                schemas.insert(0, name);
            }
        }
    }
    let schemas: Vec<Value> = schemas.into_iter().map(Value::from).collect();
    array::value(Name, schemas)
}

fn current_setting(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let name = args.text(0)?;
    if name.eq_ignore_ascii_case(settings::IN_EXPLICIT_TRANSACTION) {
        // Only the statements of an explicit transaction have a start time of their own.
        let is_explicit = ctx.clock.statement_us.is_some();
        return Ok(if is_explicit { "on" } else { "off" }.into());
    }
    if name.eq_ignore_ascii_case(settings::TAKES_LOCKS) {
        return Ok(if ctx.takes_locks { "on" } else { "off" }.into());
    }
    if name.eq_ignore_ascii_case(settings::HELD_BEFORE) {
        return Ok(catalog_of(ctx).held_before().unwrap_or_default().into());
    }
    match settings::shown(ctx.context(), name) {
        Some(value) => Ok(value.into()),
        None if args.get(1) == Some(&Value::Bool(true)) => Ok(Value::Null),
        None => Err(settings::unrecognized(name)),
    }
}

fn set_config(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let Some(name) = args.first().and_then(Value::as_str) else {
        return Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "SET requires parameter name",
        ));
    };
    if ctx.is_nested {
        // The rest of the function would go on reading at the old time.
        settings::refuse_as_of(name, "inside a function")?;
    }
    let key = name.to_lowercase();
    let current = ctx.context().and_then(|context| context.setting(&key));
    let value = settings::check(name, args.get(1).and_then(Value::as_str))?;
    let change = SettingChange {
        value: value.map(|value| crate::time::style::complete_date_style(&key, value, current)),
        name: key,
        local: args.get(2) == Some(&Value::Bool(true)),
    };
    let implied = Caller::of(ctx).implied_by(&change)?;
    let context = settings::editable(ctx.context);
    if context.settings.len().max(context.changes.len()) >= 2 * SETTINGS_MAX {
        return Err(settings::too_many());
    }
    for change in implied.into_iter().chain([change]) {
        context.change(change);
    }
    crate::time::style::refresh(context);
    if ctx.is_nested && name.eq_ignore_ascii_case("lock_timeout") {
        ctx.budget
            .follow_lock_timeout(Some(context), ctx.takes_locks)?;
    }
    Ok(settings::shown(Some(context), name)
        .unwrap_or_default()
        .into())
}

fn backend_pid(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(ctx.context().map_or(0, |context| context.pid)))
}

fn transaction_id(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    match ctx.context().map(|context| context.transaction_id) {
        None | Some(0) => Err(Error::unsupported("a transaction id in this position")),
        Some(id) => Ok(Value::Int8(id)),
    }
}
