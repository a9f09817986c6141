//! What a statement assigns to: variables, fields, and the domains that they check.
//!
//! A composite variable is one slot that holds a record. An assignment to `variable.field` gets a
//! slot of its own, which stays empty: its place says how to store into the variable.

use std::sync::Arc;

use super::Compiler;
use crate::assignments::UNASSIGNED;
use crate::code::{Place, RowTarget, Typing};
use crate::field::{Field, FullType};
use crate::scope::{Spread, Variable};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::domain_check;
use kernel_sql_engine::plan::DomainCheck;
use kernel_sql_syntax::plpgsql::ast::Name;
use kernel_sql_types::DataType;
use kernel_sql_types::cast::Names;

/// Most parts of a target's name.
const NAME_PARTS_MAX: usize = 8;

impl Compiler<'_> {
    fn check_of(&mut self, declared: DataType) -> Result<DomainCheck> {
        let check = domain_check(self.catalog, declared)?;
        if check.calls_functions() {
            self.note_unknown_sites();
        }
        Ok(check)
    }

    /// Makes each assignment to the slot check the domains in its type, and mark its row.
    pub(super) fn constrain(&mut self, slot: usize) -> Result<()> {
        let check = self.check_of(self.scopes.slots[slot].of.declared)?;
        let row_mark = self.scopes.slots[slot].row_mark;
        self.scopes.slots[slot].typing = (!check.is_empty() || row_mark.is_some()).then(|| {
            Arc::new(Typing {
                check,
                within: None,
                row_mark,
            })
        });
        Ok(())
    }

    /// As `Scopes::target`, and also for a field of a composite variable.
    pub(super) fn target(&mut self, name: &Name) -> Result<Variable> {
        if let [owner @ .., field] = &name[..]
            && (1..NAME_PARTS_MAX).contains(&owner.len())
        {
            let owner = owner.to_vec();
            if let Some((Variable::Record(record), _)) = self.scopes.resolve(&owner) {
                self.require_fields(record)?;
                if self.scopes.resolve(name).is_none() {
                    self.deferred = true;
                    let record = self.scopes.record_name(record);
                    let message = format!("record \"{record}\" has no field \"{field}\"");
                    return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
                }
            } else if self.scopes.resolve(name).is_none()
                && self.starts_with_variable(&owner)
                && let Variable::Scalar(slot) = self.target(&owner)?
                && let of @ DataType::Composite(id) = self.scopes.slots[slot].of.base
            {
                return self.field_target(slot, id, self.catalog.field(of, field)?.0);
            }
        }
        let variable = self.scopes.target(name)?;
        // Most fields are never assigned to, so their checks are bound only now.
        for slot in self.scopes.assigned_slots(variable) {
            if self.scopes.slots[slot].is_field {
                self.constrain(slot)?;
            }
        }
        Ok(variable)
    }

    fn starts_with_variable(&self, name: &Name) -> bool {
        (1..=name.len()).any(|parts| self.scopes.resolve(&name[..parts].to_vec()).is_some())
    }

    /// 55000 if nothing was assigned to the record.
    pub(super) fn require_fields(&mut self, record: usize) -> Result<()> {
        self.read_record(record)?;
        if self.scopes.is_row(record) || self.scopes.assignments.latest_shape(record) != UNASSIGNED
        {
            return Ok(());
        }
        self.deferred = true;
        let name = self.scopes.record_name(record);
        let message = format!("record \"{name}\" is not assigned yet");
        Err(Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            message,
        ))
    }

    fn field_target(&mut self, owner: usize, id: u32, index: usize) -> Result<Variable> {
        let of = FullType::of(self.catalog.fields(DataType::Composite(id))?[index].1);
        let empty = self.catalog.composite(id)?.empty();
        let typing = Typing {
            check: self.check_of(of.declared)?,
            within: Some((index, self.owner_place(owner)?, empty)),
            row_mark: None,
        };
        let slot = self.scopes.field_slot(of)?;
        self.scopes.slots[slot].typing = Some(Arc::new(typing));
        Ok(Variable::Scalar(slot))
    }

    /// The place of a composite value whose new fields were checked one by one.
    fn owner_place(&mut self, slot: usize) -> Result<Place> {
        let of = self.scopes.slots[slot].of;
        let place = self.place(slot, of.base);
        let typing = Typing {
            check: without_fields(self.check_of(of.declared)?),
            within: place.typing.as_ref().and_then(|it| it.within.clone()),
            row_mark: self.scopes.slots[slot].row_mark,
        };
        Ok(Place {
            typing: Some(Arc::new(typing)),
            ..place
        })
    }

    /// Lets a composite variable take a row field by field. False for any other slot.
    pub(super) fn spread(&mut self, slot: usize) -> Result<bool> {
        let variable = &self.scopes.slots[slot];
        let (of @ DataType::Composite(id), false) = (variable.of.base, variable.is_field) else {
            return Ok(false);
        };
        let mut fields = Vec::new();
        for (_, column) in self.catalog.fields(of)? {
            let field = self.scopes.field_slot(FullType::of(column))?;
            self.constrain(field)?;
            fields.push(field);
        }
        let spread = Spread {
            fields,
            variable: self.owner_place(slot)?,
            empty: self.catalog.composite(id)?.empty(),
        };
        self.scopes.spreads.insert(slot, spread);
        Ok(true)
    }

    /// The variables after INTO or FOR: one of a row type, or a list of others.
    pub(super) fn row_targets(&mut self, names: &[Name]) -> Result<Vec<Variable>> {
        let mut targets = Vec::with_capacity(names.len());
        for name in names {
            let target = self.target(name)?;
            if names.len() > 1 && matches!(target, Variable::Record(_)) {
                let name = name.join(".");
                return Err(Error::syntax(format!(
                    "record variable \"{name}\" cannot be part of multiple-item INTO list"
                )));
            }
            targets.push(target);
        }
        if let [Variable::Scalar(slot)] = targets[..] {
            self.spread(slot)?;
        }
        Ok(targets)
    }

    /// Where the columns of a row go, if the statement is sure to store one.
    pub(super) fn row_places(&mut self, names: &[Name], columns: &[Field]) -> Result<RowTarget> {
        let targets = self.row_targets(names)?;
        let into = self.scopes.places(&targets, columns)?;
        if let ([Variable::Record(record)], RowTarget::Record { shape, .. }) = (&targets[..], &into)
        {
            self.scopes.assignments.assign(*record, *shape);
        }
        Ok(into)
    }
}

fn without_fields(check: DomainCheck) -> DomainCheck {
    match check {
        DomainCheck::Field(..) => DomainCheck::All(Vec::new()),
        DomainCheck::All(all) => DomainCheck::All(all.into_iter().map(without_fields).collect()),
        other => other,
    }
}
