//! Triggers, as the definition of a table or a view holds them.

use crate::catalog::TriggerEvent;
use kernel_sql_syntax::ddl::options::TriggerState;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trigger {
    pub name: String,
    /// The object id of its function.
    pub function: u32,
    /// BEFORE or INSTEAD OF. Both run at once, and may change or skip the row.
    pub is_before: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_instead: bool,
    pub is_per_row: bool,
    pub events: Vec<TriggerEvent>,
    /// The numbers of the columns of UPDATE OF.
    pub columns: Vec<u16>,
    /// SQL text of WHEN, over `new` and `old`.
    pub condition: Option<String>,
    pub arguments: Vec<String>,
    #[serde(skip_serializing_if = "TriggerState::is_default")]
    pub state: TriggerState,
    /// The names of the transition tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_table: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_table: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

impl Trigger {
    pub fn has_transition_table(&self) -> bool {
        self.old_table.is_some() || self.new_table.is_some()
    }

    pub fn timing(&self) -> &'static str {
        if self.is_instead {
            "INSTEAD OF"
        } else if self.is_before {
            "BEFORE"
        } else {
            "AFTER"
        }
    }

    pub fn level(&self) -> &'static str {
        if self.is_per_row { "ROW" } else { "STATEMENT" }
    }
}

/// The trigger and the event that a copy of a function is compiled for.
#[derive(Clone, Debug)]
pub struct TriggerCall {
    pub table: std::sync::Arc<super::Table>,
    pub trigger: Trigger,
    pub event: TriggerEvent,
}

impl TriggerCall {
    pub fn has_new(&self) -> bool {
        self.trigger.is_per_row && self.event != TriggerEvent::Delete
    }

    /// True if the function's parameter with this number is the partition key of NEW or of OLD.
    pub fn is_partition_key(&self, param: usize) -> bool {
        let width = self.table.visible_columns().len();
        let key = self.table.partition_column().filter(|key| *key < width);
        key.is_some_and(|key| {
            self.has_new() && param == key || self.has_old() && param == width + key
        })
    }

    /// True if the function's parameter with this number is a field of a row that the event has.
    pub fn has_field(&self, param: usize) -> bool {
        let width = self.table.visible_columns().len();
        self.has_new() && param < width || self.has_old() && (width..2 * width).contains(&param)
    }

    pub fn has_old(&self) -> bool {
        self.trigger.is_per_row && self.event != TriggerEvent::Insert
    }
}
