//! Which columns of a table hold personal data, and whose it is.

use serde::{Deserialize, Serialize};

use super::{ColumnDef, Table};

/// Both fields hold column numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Personal {
    /// The column that identifies a row's person.
    pub subject: u16,
    /// It may list dropped columns.
    pub columns: Vec<u16>,
}

impl Table {
    /// None for a table without personal data.
    pub fn subject_column(&self) -> Option<&ColumnDef> {
        let position = self.position_of(self.personal.as_ref()?.subject)?;
        self.columns.get(position)
    }

    pub fn is_personal(&self, position: usize) -> bool {
        let is_listed = |own: &Personal| own.columns.contains(&self.number_of(position));
        self.personal.as_ref().is_some_and(is_listed) && position < self.visible_columns().len()
    }

    pub fn personal_columns(&self) -> impl Iterator<Item = (usize, &ColumnDef)> {
        let columns = self.columns.iter().enumerate();
        columns.filter(|(position, _)| self.is_personal(*position))
    }
}
