//! Enumerated types.
//!
//! A value carries its label and its rank. Values compare by rank, and keys hold only the rank. A
//! rank never changes, so a new label rewrites no row and no index.

use serde::{Deserialize, Serialize};

use super::Meta;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};

/// Labels of one type. A cast from text searches them in order.
const LABELS_MAX: usize = 10_000;
const LABEL_BYTES_MAX: usize = 63;
/// The distance between the ranks of appended labels. A label between two others halves their gap.
const RANK_STEP: i64 = 1 << 48;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnumDef {
    pub meta: Meta,
    pub name: String,
    /// In sort order.
    pub labels: Vec<EnumLabel>,
    /// A built-in type of the same name comes first. False for an enum of an earlier release, which
    /// may have taken the name before the built-in type existed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_built_in: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnumLabel {
    pub name: String,
    pub rank: i64,
}

impl EnumDef {
    pub fn data_type(&self) -> DataType {
        DataType::Enum(self.meta.oid)
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.labels.iter().position(|label| label.name == name)
    }

    pub fn value(&self, label: &EnumLabel) -> Value {
        Value::Enum {
            type_id: self.meta.oid,
            rank: label.rank,
            label: label.name.as_str().into(),
        }
    }

    pub fn parse(&self, text: &str) -> Result<Value> {
        let found = self.position(text).map(|at| self.value(&self.labels[at]));
        found.ok_or_else(|| {
            Error::new(
                sqlstate::INVALID_TEXT_REPRESENTATION,
                format!("invalid input value for enum {}: \"{text}\"", self.name),
            )
        })
    }

    /// Checks a name for a new or renamed label.
    pub fn check_label(&self, name: &str) -> Result<()> {
        if name.len() > LABEL_BYTES_MAX {
            return Err(Error::new(
                sqlstate::INVALID_NAME,
                format!("invalid enum label \"{name}\""),
            )
            .detail(format!("Labels must be {LABEL_BYTES_MAX} bytes or less.")));
        }
        match self.position(name) {
            Some(_) => Err(Error::new(
                sqlstate::DUPLICATE_OBJECT,
                format!("enum label \"{name}\" already exists"),
            )),
            None => Ok(()),
        }
    }

    /// Adds a label, which then has the position `at`.
    pub fn insert(&mut self, at: usize, name: &str) -> Result<()> {
        self.check_label(name)?;
        if self.labels.len() >= LABELS_MAX {
            return Err(Error::limit_exceeded(format!(
                "an enum has at most {LABELS_MAX} labels"
            )));
        }
        let rank = match (self.labels[..at].last(), self.labels.get(at)) {
            (None, None) => 0,
            (Some(before), None) => before.rank + RANK_STEP,
            (None, Some(after)) => after.rank - RANK_STEP,
            (Some(before), Some(after)) if after.rank - before.rank > 1 => {
                before.rank.midpoint(after.rank)
            }
            (Some(before), Some(_)) => {
                let message = format!("too many enum labels were added after \"{}\"", before.name);
                return Err(Error::limit_exceeded(message)
                    .hint("create a new type with all labels, and change the columns to it"));
            }
        };
        self.labels.insert(
            at,
            EnumLabel {
                name: name.to_string(),
                rank,
            },
        );
        Ok(())
    }
}
