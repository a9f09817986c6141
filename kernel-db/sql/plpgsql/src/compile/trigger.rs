//! The variables of a trigger function. It is compiled once for each table and event.

use super::Compiler;
use crate::code::ResultShape;
use crate::field::Field;
use kernel_base::error::Result;
use kernel_sql_engine::bind::transition_name;
use kernel_sql_engine::catalog::{TriggerCall, oid};
use kernel_sql_engine::plan::BoundTrigger;
use kernel_sql_engine::prepare::Name;
use kernel_sql_types::{DataType, Value, array};

impl Compiler<'_> {
    /// The fields of NEW and of OLD are the inputs. The `TG_` variables are constant.
    pub(super) fn declare_trigger(&mut self, call: &TriggerCall) -> Result<()> {
        self.scopes.push(Some(self.def.name.clone()));
        let fields = Vec::from_iter(call.table.visible_columns().iter().map(Field::of));
        let new = self.scopes.row_shape(&fields)?;
        let old = self.scopes.row_shape(&fields)?;
        self.inputs = self.scopes.slots.len();
        let row_type = Some(call.table.meta.oid);
        for (name, shape, is_present) in
            [("new", new, call.has_new()), ("old", old, call.has_old())]
        {
            let row = self.scopes.declare_row(name, shape, row_type)?;
            let mark = self.scopes.mark(row);
            self.constants.push((mark, Value::Bool(is_present)));
        }
        for (id, name) in [
            (BoundTrigger::OLD_TABLE, &call.trigger.old_table),
            (BoundTrigger::NEW_TABLE, &call.trigger.new_table),
        ] {
            let table = Name::Transition(id, call.table.meta.oid);
            self.scopes
                .tables
                .extend(name.as_ref().map(|name| (transition_name(name), table)));
        }
        self.declare_trigger_variables(call)
    }

    fn declare_trigger_variables(&mut self, call: &TriggerCall) -> Result<()> {
        let (table, trigger) = (&call.table, &call.trigger);
        let arguments = trigger
            .arguments
            .iter()
            .map(|text| Value::text(text.as_str()));
        let arguments = match trigger.arguments.is_empty() {
            true => Value::Null,
            false => array::vector(DataType::Text, arguments.collect())?,
        };
        let schema = self.catalog.schema_name(&table.meta);
        for (name, data_type, value) in [
            (
                "tg_name",
                DataType::Name,
                Value::text(trigger.name.as_str()),
            ),
            ("tg_when", DataType::Text, Value::text(trigger.timing())),
            ("tg_level", DataType::Text, Value::text(trigger.level())),
            ("tg_op", DataType::Text, Value::text(call.event.name())),
            ("tg_relid", DataType::Oid, Value::Oid(oid::table(table))),
            (
                "tg_relname",
                DataType::Name,
                Value::text(table.name.as_str()),
            ),
            (
                "tg_table_name",
                DataType::Name,
                Value::text(table.name.as_str()),
            ),
            ("tg_table_schema", DataType::Name, Value::text(schema)),
            (
                "tg_nargs",
                DataType::Int4,
                Value::Int4(trigger.arguments.len() as i32),
            ),
            ("tg_argv", DataType::Text.array_of(), arguments),
        ] {
            let slot = self.scopes.declare(name, data_type, true)?;
            self.constants.push((slot, value));
        }
        self.found = self.scopes.declare("found", DataType::Bool, false)?;
        self.shape = ResultShape::Scalar(self.def.returns.data_type);
        Ok(())
    }
}
