//! Functions and operators of bit strings.

use crate::overload::Overload;

pub(crate) static FUNCTIONS: &[Overload] = &[];
