//! The columns that a role may not read, in a relation of which it may read others.
//!
//! Each scope lists the closed places of its row, and a name that resolves to one fails. What the
//! kernel reads by itself needs no privilege: a policy's columns, a constraint's, or a row's key.

use super::Binder;
use crate::catalog::{Privileges, Secured, Table, View};
use crate::plan::Expr;
use kernel_base::error::{Error, Result};

/// The closed places of a row, each with the error for its use.
#[derive(Clone, Debug, Default)]
pub struct Closed {
    columns: Vec<(usize, Error)>,
    /// The first places of the relations on which the role lacks SELECT as a whole.
    relations: Vec<(usize, Error)>,
}

fn refuse(closed: &[(usize, Error)], place: usize) -> Result<()> {
    let found = closed.iter().find(|(at, _)| *at == place);
    found.map_or(Ok(()), |(_, error)| Err(error.clone()))
}

impl Closed {
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty() && self.relations.is_empty()
    }

    /// 42501 if one of the places is closed.
    pub fn require_open(&self, places: impl IntoIterator<Item = usize>) -> Result<()> {
        let mut places = places.into_iter();
        places.try_for_each(|place| refuse(&self.columns, place))
    }

    /// 42501 if one of the expressions reads a closed place.
    pub fn require_readable<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<()> {
        let mut places = Vec::new();
        for expr in exprs {
            expr.columns(&mut |place| places.push(place));
        }
        self.require_open(places)
    }

    /// 42501 unless the role may read the system columns of the relation that begins at `offset`.
    /// A `ctid` holds the row's key and a checksum of all its values.
    pub fn require_whole(&self, offset: usize) -> Result<()> {
        refuse(&self.relations, offset)
    }

    pub fn close(&mut self, place: usize, error: Error) {
        self.columns.push((place, error));
    }

    /// Adds the places of a row that continues this one at `offset`.
    pub fn append(&mut self, other: Self, offset: usize) {
        let shifted = |(place, error): (usize, Error)| (place + offset, error);
        self.columns.extend(other.columns.into_iter().map(shifted));
        self.relations
            .extend(other.relations.into_iter().map(shifted));
    }

    /// The closed places of a row that is made of these places.
    pub fn projected(&self, places: impl IntoIterator<Item = usize>) -> Self {
        let mut closed = Self::default();
        for (new, old) in places.into_iter().enumerate() {
            if let Err(error) = refuse(&self.columns, old) {
                closed.close(new, error);
            }
        }
        closed
    }
}

impl Binder<'_> {
    /// `table` may stand for a view. A hidden row id has a number that no list has.
    pub(super) fn closed_in_table(&self, role: u32, table: &Table) -> Closed {
        let numbers = (0..table.columns.len()).map(|position| table.number_of(position));
        self.closed_in(role, super::access::secured_target(table), numbers)
    }

    pub(super) fn closed_in_view(&self, role: u32, view: &View) -> Closed {
        self.closed_in(role, view.secured(), (1..).take(view.columns.len()))
    }

    /// Nothing is closed if no column has a list, because the check of the relation then decides.
    fn closed_in(
        &self,
        role: u32,
        relation: Secured<'_>,
        numbers: impl Iterator<Item = u16>,
    ) -> Closed {
        let mut closed = Closed::default();
        if self.authority.is_unchecked || relation.meta.column_acls.is_empty() {
            return closed;
        }
        let require = |part: Secured<'_>| self.catalog.require_of(role, part, Privileges::SELECT);
        let Err(error) = require(relation) else {
            return closed;
        };
        closed.relations.push((0, error));
        for (place, number) in numbers.enumerate() {
            if let Err(error) = require(relation.column(number)) {
                closed.close(place, error);
            }
        }
        closed
    }
}
