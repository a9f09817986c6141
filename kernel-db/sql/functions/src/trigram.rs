//! The extension pg_trgm.

use crate::overload::Overload;

pub(crate) static FUNCTIONS: &[Overload] = &[];
