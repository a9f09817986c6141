//! Variables of domains and of composite types.
//!
//! A composite variable is one slot that holds a record. An assignment to `variable.field` gets a
//! slot of its own, which stays empty: its place says how to store into the variable.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_sql_syntax::plpgsql::ast::Name;

use super::{Compiler, Sites};
use crate::DataType;
use crate::bind::domain_check;
use crate::cast::Names;
use crate::plan::DomainCheck;
use crate::plpgsql::code::Typing;
use crate::plpgsql::scope::Variable;

impl Compiler<'_> {
    fn check_of(&mut self, declared: DataType) -> Result<DomainCheck> {
        let check = domain_check(self.catalog, declared)?;
        if check.calls_functions() {
            self.sites = Sites::Many;
        }
        Ok(check)
    }

    /// Makes each assignment to the slot check the domains in `declared`.
    pub(super) fn constrain(&mut self, slot: usize, declared: DataType) -> Result<()> {
        let check = self.check_of(declared)?;
        self.scopes.slots[slot].typing = (!check.is_empty()).then(|| {
            Arc::new(Typing {
                check,
                within: None,
            })
        });
        Ok(())
    }

    /// As `Scopes::target`, and also for a field of a composite variable.
    pub(super) fn target(&mut self, name: &Name) -> Result<Variable> {
        if let [owner @ .., field] = &name[..]
            && (1..8).contains(&owner.len())
            && self.scopes.resolve(name).is_none()
            && let Ok(Variable::Scalar(slot)) = self.target(&owner.to_vec())
            && let of @ DataType::Composite(id) = self.scopes.slots[slot].data_type
        {
            return self.field_target(slot, id, self.catalog.field(of, field)?.0);
        }
        self.scopes.target(name)
    }

    /// Replaces a single composite variable by its fields.
    pub(super) fn spread_targets(&mut self, targets: Vec<Variable>) -> Result<Vec<Variable>> {
        let [Variable::Scalar(slot)] = targets[..] else {
            return Ok(targets);
        };
        let of @ DataType::Composite(id) = self.scopes.slots[slot].data_type else {
            return Ok(targets);
        };
        (0..self.catalog.fields(of)?.len())
            .map(|index| self.field_target(slot, id, index))
            .collect()
    }

    fn field_target(&mut self, owner: usize, id: u32, index: usize) -> Result<Variable> {
        let composite = self.catalog.composite(id)?;
        let (data_type, modifier) = composite.types[index];
        let check = self.check_of(composite.row_type.fields[index].data_type)?;
        let within = Some((
            index,
            self.place(owner, DataType::Composite(id)),
            composite.empty(),
        ));
        let slot = self.scopes.slot(data_type)?;
        self.scopes.slots[slot].max_len = modifier;
        self.scopes.slots[slot].typing = Some(Arc::new(Typing { check, within }));
        Ok(Variable::Scalar(slot))
    }
}
