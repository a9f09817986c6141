//! FOREACH, and assignment to an array's element.

use super::Compiler;
use crate::assignments::UNASSIGNED;
use crate::code::{Code, ElementCode, ForeachCode, RowTarget};
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::plpgsql::ast::{Foreach, Fragment, Name};
use kernel_sql_types::DataType;

impl Compiler<'_> {
    pub(super) fn foreach(&mut self, foreach: &Foreach) -> Result<Code> {
        let array = self.expr(&foreach.array, None)?;
        let Some(element) = array.data_type.element() else {
            let name = array.data_type.name();
            return self.mismatch(format!(
                "FOREACH expression must yield an array, not type {name}"
            ));
        };
        let (places, spreads) = match (&foreach.targets[..], self.target(&foreach.targets[0])?) {
            ([_], Variable::Scalar(slot)) => {
                let is_array = self.scopes.slots[slot].of.base.element().is_some();
                let from = match (foreach.slice, is_array) {
                    (0, false) => element,
                    (1.., true) => array.data_type,
                    (0, true) => {
                        return self.mismatch("FOREACH loop variable must not be of an array type");
                    }
                    (1.., false) => {
                        return self
                            .mismatch("FOREACH ... SLICE loop variable must be of an array type");
                    }
                };
                (RowTarget::List(vec![self.place(slot, from)]), false)
            }
            (names, first) if element.is_composite() && foreach.slice == 0 => {
                let targets = self.row_targets(names)?;
                let fields = self.fields_of_type(element)?;
                let into = self.scopes.places(&targets, &fields)?;
                // The array may be empty, and an element may be NULL.
                if let (Variable::Record(record), RowTarget::Record { shape, .. }) = (first, &into)
                {
                    self.scopes.assignments.may_assign(record, UNASSIGNED);
                    self.scopes.assignments.may_assign(record, *shape);
                }
                (into, true)
            }
            _ => {
                return Err(Error::unsupported(
                    "FOREACH into fields over values without a composite type",
                ));
            }
        };
        let (target, body) = self.loop_body(&foreach.label, &foreach.body)?;
        Ok(Code::Foreach(Box::new(ForeachCode {
            target,
            places,
            spreads,
            slice: foreach.slice,
            array,
            element,
            body,
        })))
    }

    pub(super) fn assign_element(
        &mut self,
        target: &Name,
        subscripts: &[Fragment],
        value: &Fragment,
    ) -> Result<Code> {
        let Variable::Scalar(slot) = self.target(target)? else {
            return self.mismatch("cannot subscript type record");
        };
        let data_type = self.scopes.slots[slot].of.base;
        let Some(element) = data_type.element() else {
            if data_type == DataType::Jsonb {
                return Err(Error::unsupported("assignment to a subscript of jsonb"));
            }
            let name = data_type.name();
            return self.mismatch(format!(
                "cannot subscript type {name} because it does not support subscripting"
            ));
        };
        let subscripts = subscripts.iter().map(|s| self.value(s, DataType::Int4));
        Ok(Code::AssignElement(Box::new(ElementCode {
            subscripts: subscripts.collect::<Result<_>>()?,
            value: self.value(value, element)?,
            place: self.place(slot, data_type),
            element,
        })))
    }

    /// PostgreSQL reports these when the statement is reached.
    fn mismatch(&mut self, message: impl Into<String>) -> Result<Code> {
        self.deferred = true;
        Err(Error::new(sqlstate::DATATYPE_MISMATCH, message.into()))
    }
}
