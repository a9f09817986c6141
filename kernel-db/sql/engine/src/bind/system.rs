//! Calls of the functions that ask the nodes.

use super::{Binder, Typed};
use crate::DataType;
use crate::cast::{CastContext, can_cast, cannot_cast};
use crate::catalog::Flag;
use crate::functions::{Lookup, does_not_exist};
use crate::plan::Expr;
use kernel_base::error::Result;

/// The overload that a call means, if a function of this name asks the nodes.
pub(super) fn lookup(name: &str, args: &[Typed]) -> Result<Option<Lookup>> {
    if Lookup::named(name).next().is_none() {
        return Ok(None);
    }
    let types: Vec<DataType> = args.iter().map(|arg| arg.data_type).collect();
    let casts = |(from, to): (&DataType, &DataType)| can_cast(*from, *to, CastContext::Implicit);
    let fits = |lookup: &Lookup| {
        lookup.args().len() == types.len() && types.iter().zip(lookup.args()).all(casts)
    };
    let found = Lookup::named(name).find(fits);
    found.map(Some).ok_or_else(|| does_not_exist(name, &types))
}

impl Binder<'_> {
    pub(super) fn lookup_call(&mut self, lookup: Lookup, given: Vec<Typed>) -> Result<Typed> {
        let mut args = Vec::with_capacity(given.len());
        for (arg, to) in given.into_iter().zip(lookup.args()) {
            let from = arg.data_type;
            let cast = self.coerce(arg, *to, CastContext::Implicit)?;
            args.push(cast.ok_or_else(|| cannot_cast(from, *to))?);
        }
        if lookup.bypasses_transaction() {
            Flag::SESSION.note();
        }
        Ok(Typed::new(Expr::Lookup { lookup, args }, lookup.returns()))
    }
}
