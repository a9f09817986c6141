//! Privileges on the columns of tables and views.
//!
//! A role holds a privilege on a column if it holds it on the relation, or by the column's own
//! list. A check of the relation ignores the columns' lists. Code that hands out whole rows, such
//! as provenance or the diff of a branch, therefore stays closed to a role that has only columns.

use super::{Acl, Catalog, Grant, Meta, Object, Privileges, Secured};
use kernel_base::error::Result;

impl Meta {
    /// The entries of the object's explicit list, and those of its columns.
    pub fn all_grants(&self) -> impl Iterator<Item = &Grant> {
        let lists = self.acl.iter().chain(self.column_acls.values());
        lists.flat_map(Acl::entries)
    }

    pub fn set_column_acl(&mut self, number: u16, acl: Acl) {
        if acl.entries().is_empty() {
            self.column_acls.remove(&number);
        } else {
            self.column_acls.insert(number, acl);
        }
    }
}

impl Object {
    /// True if the object has a live column with this number.
    pub fn has_column(&self, number: u16) -> bool {
        match self {
            Self::Table(table) => table.position_of(number).is_some(),
            Self::View(view) => (1..=view.columns.len()).contains(&usize::from(number)),
            _ => false,
        }
    }
}

impl<'a> Secured<'a> {
    /// One column of this relation.
    pub fn column(self, number: u16) -> Self {
        Self {
            column: Some(number),
            ..self
        }
    }

    /// The relation of this column.
    pub fn whole(self) -> Self {
        Self {
            column: None,
            ..self
        }
    }

    /// The columns that have a list.
    pub fn granted_columns(self) -> impl Iterator<Item = Secured<'a>> {
        let numbers = self.meta.column_acls.keys();
        numbers.map(move |number| self.column(*number))
    }
}

impl Catalog {
    /// 42501 unless `role` holds one of the privileges on the object or on any of its columns.
    pub fn require_on_any_column(
        &self,
        role: u32,
        object: Secured<'_>,
        any: Privileges,
    ) -> Result<()> {
        let mut result = self.require_of(role, object, any);
        for column in object.granted_columns() {
            if result.is_err() && self.allows_today(role, column, any) {
                result = self.require_of(role, column, any);
            }
        }
        result
    }

    /// 42501 unless `role` holds the privilege on each of the columns with these numbers. Without
    /// numbers, any column will do.
    pub fn require_on_columns(
        &self,
        role: u32,
        relation: Secured<'_>,
        privilege: Privileges,
        numbers: impl IntoIterator<Item = u16>,
    ) -> Result<()> {
        if self.allows(role, relation, privilege) {
            return Ok(());
        }
        self.require_on_any_column(role, relation, privilege)?;
        let mut columns = numbers.into_iter().map(|number| relation.column(number));
        columns.try_for_each(|column| self.require_of(role, column, privilege))
    }
}
