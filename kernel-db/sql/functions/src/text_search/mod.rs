//! Text search.

use crate::overload::Overload;

pub(crate) static FUNCTIONS: &[Overload] = &[];
