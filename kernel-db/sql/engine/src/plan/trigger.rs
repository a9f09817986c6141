//! A table's triggers, prepared for the statements that fire them.
//!
//! A trigger's function is compiled once for each table, event and scope, and all statements share
//! that copy. Planning a write therefore takes time in proportion to the triggers that it can reach.
//! A statement inside the function may fire the same function again. Such a recursive use looks up
//! the shared copy when it fires, because holding it would be a reference cycle.

use std::sync::Arc;

use super::sites::Found;
use super::{Routing, Site};
use crate::DataType;
use crate::bind::constants::{self, Fix, Place};
use crate::catalog::{
    Catalog, FunctionDef, Language, Meta, NameScope, Object, Returns, Table, Trigger, TriggerCall,
    TriggerEvent,
};
use kernel_base::error::{Error, Result};
use kernel_sql_functions::text_search::UpdateTrigger;
use kernel_sql_syntax::ddl::options::TriggerState;

/// One trigger for one event. Its functions take the fields of NEW, then those of OLD.
#[derive(Debug)]
pub struct BoundTrigger {
    pub call: Arc<TriggerCall>,
    pub function: Arc<FunctionDef>,
    /// WHEN, as a function that returns a boolean.
    pub condition: Option<Arc<FunctionDef>>,
    /// The scope of a recursive use.
    recursive_in: Option<Arc<NameScope>>,
}

impl BoundTrigger {
    fn of(catalog: &Catalog, call: TriggerCall) -> Result<Arc<Self>> {
        if let Some(function) = UpdateTrigger::with_id(call.trigger.function) {
            let call = Arc::new(call);
            return Ok(catalog.bound_trigger(&call, || {
                Self::new(catalog, &built_in(function, &call), &call)
            }));
        }
        let def = catalog.object(call.trigger.function);
        let def = def.and_then(Object::as_function);
        let def = def.ok_or_else(|| Error::internal("the function of a trigger does not exist"))?;
        let call = Arc::new(call);
        if def.compiling() {
            return Ok(Arc::new(Self {
                recursive_in: Some(Arc::clone(catalog.scope())),
                ..Self::new(catalog, def, &call)
            }));
        }
        Ok(catalog.bound_trigger(&call, || Self::new(catalog, def, &call)))
    }

    fn new(catalog: &Catalog, def: &FunctionDef, call: &Arc<TriggerCall>) -> Self {
        let condition = call.trigger.condition.as_ref().map(|text| {
            let mut text = text.clone();
            let _settings = constants::enter_database_settings(catalog);
            let place = Place::Trigger(&call.table);
            // Without a time, a literal that cannot be read stays, and nothing fails.
            let _ = constants::rewrite(catalog, &mut text, place, &mut Fix { now_us: None });
            // The trigger's author wrote the condition, so the function's options do not apply.
            let mut test = FunctionDef::clone(def);
            test.body = format!("BEGIN RETURN ({text}); END");
            test.options.settings.clear();
            test.options.security_definer = false;
            Arc::new(test.for_trigger(catalog, call, DataType::Bool))
        });
        Self {
            call: Arc::clone(call),
            function: Arc::new(def.for_trigger(catalog, call, DataType::Record)),
            condition,
            recursive_in: None,
        }
    }

    /// The shared copy to call instead of this one, if this one is a recursive use.
    pub fn shared_copy(&self, catalog: &Arc<Catalog>) -> Result<Option<Arc<Self>>> {
        let find = |scope| Self::of(&catalog.scoped(scope), TriggerCall::clone(&self.call));
        self.recursive_in.as_ref().map(find).transpose()
    }

    /// The triggers of an event in the order of their names. `is_assigned` takes a column's position.
    pub fn all(
        catalog: &Catalog,
        table: &Arc<Table>,
        event: TriggerEvent,
        is_assigned: impl Fn(usize) -> bool,
    ) -> Result<Vec<Arc<Self>>> {
        let fires = |trigger: &&Trigger| {
            // An update that assigns none of a vector's texts leaves the vector alone.
            let mut texts = trigger.arguments.iter().skip(2);
            if event == TriggerEvent::Update
                && UpdateTrigger::with_id(trigger.function).is_some()
                && !texts.any(|name| table.column(name).is_none_or(&is_assigned))
            {
                return false;
            }
            let mut positions = trigger.columns.iter().filter_map(|n| table.position_of(*n));
            let any_column = event != TriggerEvent::Update || trigger.columns.is_empty();
            trigger.state != TriggerState::Disabled
                && trigger.events.contains(&event)
                && (any_column || positions.any(&is_assigned))
        };
        let bind = |trigger: &Trigger| {
            let call = TriggerCall {
                table: Arc::clone(table),
                trigger: trigger.clone(),
                event,
            };
            Self::of(catalog, call)
        };
        table.triggers.iter().filter(fires).map(bind).collect()
    }

    pub fn is(&self, is_before: bool, is_per_row: bool) -> bool {
        (self.call.trigger.is_before, self.call.trigger.is_per_row) == (is_before, is_per_row)
    }
}

/// The definition of a built-in trigger function for one trigger and event.
fn built_in(function: &UpdateTrigger, call: &TriggerCall) -> FunctionDef {
    let TriggerCall { table, trigger, .. } = call;
    let type_of = |name: &str| Some(table.columns[table.column(name)?].data_type);
    let body = function.body(
        &trigger.arguments,
        trigger.is_before && call.has_new(),
        &type_of,
    );
    let meta = Meta {
        oid: function.id,
        owner: table.meta.owner,
        ..Meta::default()
    };
    let returns = Returns {
        data_type: DataType::Record,
        declared: None,
        set: false,
        columns: Vec::new(),
    };
    let name = function.name.to_owned();
    let mut def = FunctionDef::new(
        meta,
        name,
        Vec::new(),
        returns,
        Language::Plpgsql,
        body,
        false,
    );
    def.options.is_trigger = true;
    def
}

/// True if the triggers that a referential action fires on `table` stay in the row's partition.
/// Compiles them, so that the plan depends on what they use.
pub(super) fn stay_local(
    catalog: &Arc<Catalog>,
    table: &Arc<Table>,
    deletes: bool,
) -> Result<bool> {
    let event = if deletes {
        TriggerEvent::Delete
    } else {
        TriggerEvent::Update
    };
    let mut found = Found::new(catalog);
    for trigger in BoundTrigger::all(catalog, table, event, |_| true)? {
        found.trigger(&trigger);
    }
    let is_at_home = |site: &Site| matches!(site, Site::Home(slot) if table.home == Some(*slot));
    Ok(match found.finish().0 {
        Routing::Nothing => true,
        Routing::Sites(sites) => sites.iter().all(is_at_home),
    })
}

impl BoundTrigger {
    /// The ids of the transition tables in `Source::Working`.
    pub const OLD_TABLE: usize = usize::MAX - 1;
    pub const NEW_TABLE: usize = usize::MAX;
}
