//! PostgreSQL reads `row.f` as `f(row)`, `field(row)` as `row.field`, and `type(value)` as a cast,
//! if they have no other meaning. Only the cast to a built-in type works here; the rest gets 0A000.

use super::{Binder, Typed};
use crate::DataType;
use crate::functions::resolve_function;
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// For a field that a value of type `of` does not have.
    pub(super) fn refuse_call_as_field(&self, name: &str, of: DataType) -> Result<()> {
        let fits = |types: &[DataType]| matches!(types, [own] if *own == of || own.is_row() && of.is_row());
        let own = self.catalog.functions_named(name);
        if own.iter().any(|def| fits(&def.arg_types())) || resolve_function(name, &[of]).is_ok() {
            let error = Error::unsupported("a function call in column notation");
            return Err(error.hint(format!("write {name}(...)")));
        }
        Ok(())
    }

    /// For a call of a name that no function has.
    pub(super) fn refuse_other_as_call(&self, name: &str, args: &[Typed]) -> Result<()> {
        let ([arg], None) = (args, DataType::from_internal_name(name)) else {
            return Ok(());
        };
        let fields = arg
            .data_type
            .is_row()
            .then(|| self.fields_of(arg).ok())
            .flatten();
        if fields.iter().flatten().any(|field| field.0 == name) {
            return Err(Error::unsupported("a field in function notation")
                .hint(format!("write (...).{name}")));
        }
        if self
            .catalog
            .named_type(None, name)
            .is_some_and(|own| !own.is_row())
        {
            return Err(Error::unsupported("a cast in function notation")
                .hint(format!("write (...)::{name}")));
        }
        Ok(())
    }
}
