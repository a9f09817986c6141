//! Transition tables: the rows that one statement has changed in one table, for its AFTER triggers.

use std::sync::Arc;

use crate::Value;
use crate::plan::BoundTrigger;

#[derive(Clone, Debug, Default)]
pub(super) struct Transition {
    pub old: Vec<Vec<Value>>,
    pub new: Vec<Vec<Value>>,
}

impl Transition {
    /// The rows of the `Source::Working` with this id, if that is a transition table.
    pub fn rows(&self, id: usize) -> Option<&[Vec<Value>]> {
        match id {
            BoundTrigger::OLD_TABLE => Some(&self.old),
            BoundTrigger::NEW_TABLE => Some(&self.new),
            _ => None,
        }
    }
}

/// The innermost trigger that is running.
#[derive(Clone, Debug, Default)]
pub(crate) struct Firing {
    /// `pg_trigger_depth()`.
    pub depth: i32,
    pub(super) tables: Option<Arc<Transition>>,
}
