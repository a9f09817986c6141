//! Functions and operators of network addresses.

use crate::overload::Overload;

pub(crate) static FUNCTIONS: &[Overload] = &[];
