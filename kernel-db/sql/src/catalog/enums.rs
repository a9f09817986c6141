//! Enumerated types.

use serde::{Deserialize, Serialize};

use super::Meta;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnumDef {
    pub meta: Meta,
    pub name: String,
    /// In sort order.
    pub labels: Vec<String>,
}
