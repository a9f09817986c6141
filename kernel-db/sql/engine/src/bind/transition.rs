//! Transition tables in the statements of a trigger function. They hide tables of the same name.

use super::Binder;
use super::from::Factor;
use crate::plan::Source;
use crate::prepare::Name;

/// The key of a transition table among a function's names. No variable can have it.
pub fn transition_name(name: &str) -> String {
    format!("\0{name}")
}

impl Binder<'_> {
    pub(super) fn transition_table(&self, schema: Option<&str>, name: &str) -> Option<Factor> {
        if schema.is_some() || self.names.is_empty() {
            return None;
        }
        let Name::Transition(id, table) = *self.names.get(&transition_name(name))? else {
            return None;
        };
        let columns = self.catalog.table_by_oid(table)?.visible_columns().iter();
        let columns = columns.map(|own| (own.name.clone(), own.data_type));
        let source = Source::Working {
            id,
            name: name.to_string(),
            recursive: false,
        };
        Some(Factor::new(source, name.to_string(), columns.collect()))
    }
}
