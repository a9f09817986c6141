//! A table's triggers, prepared for the statements that fire them.

use std::sync::Arc;

use super::Routing;
use super::sites::Found;
use crate::DataType;
use crate::catalog::{Catalog, FunctionDef, Object, Table, Trigger, TriggerCall, TriggerEvent};
use kernel_base::error::{Error, Result};

/// One trigger for one event. Its functions take the fields of NEW, then those of OLD.
#[derive(Debug)]
pub struct BoundTrigger {
    pub call: Arc<TriggerCall>,
    pub function: Arc<FunctionDef>,
    /// WHEN, as a function that returns a boolean.
    pub condition: Option<Arc<FunctionDef>>,
}

impl BoundTrigger {
    pub fn new(
        catalog: &Catalog,
        table: &Arc<Table>,
        trigger: &Trigger,
        event: TriggerEvent,
    ) -> Result<Self> {
        let def = catalog
            .object(trigger.function)
            .and_then(Object::as_function);
        let def = def.ok_or_else(|| Error::internal("the function of a trigger does not exist"))?;
        let call = Arc::new(TriggerCall {
            table: Arc::clone(table),
            trigger: trigger.clone(),
            event,
        });
        let function = def.for_trigger(catalog, &call, DataType::Record);
        let condition = trigger.condition.as_ref().map(|text| {
            // The trigger's author wrote the condition, so the function's options do not apply.
            let mut test = FunctionDef::clone(def);
            test.body = format!("BEGIN RETURN ({text}); END");
            test.options.settings.clear();
            test.options.security_definer = false;
            Arc::new(test.for_trigger(catalog, &call, DataType::Bool))
        });
        Ok(Self {
            call,
            function: Arc::new(function),
            condition,
        })
    }

    /// The triggers of an event in the order of their names. `is_assigned` takes a column's position.
    pub fn all(
        catalog: &Catalog,
        table: &Arc<Table>,
        event: TriggerEvent,
        is_assigned: impl Fn(usize) -> bool,
    ) -> Result<Vec<Arc<Self>>> {
        let fires = |trigger: &&Trigger| {
            let mut positions = trigger.columns.iter().filter_map(|n| table.position_of(*n));
            let any_column = event != TriggerEvent::Update || trigger.columns.is_empty();
            trigger.events.contains(&event) && (any_column || positions.any(&is_assigned))
        };
        let bind = |trigger| Self::new(catalog, table, trigger, event).map(Arc::new);
        table.triggers.iter().filter(fires).map(bind).collect()
    }

    pub fn is(&self, is_before: bool, is_per_row: bool) -> bool {
        (self.call.trigger.is_before, self.call.trigger.is_per_row) == (is_before, is_per_row)
    }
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
    Ok(matches!(found.finish().0, Routing::Nothing))
}
