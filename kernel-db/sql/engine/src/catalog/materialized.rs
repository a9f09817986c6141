//! A materialized view is a table that keeps the query from which its rows come.

use serde::{Deserialize, Serialize};

use super::{Meta, Object, Table, View};
use kernel_base::error::{Error, Result};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Materialized {
    /// In the stored form of a view's query.
    pub query: String,
    /// The objects that the query names.
    pub depends: Vec<u32>,
    /// False after WITH NO DATA.
    pub is_populated: bool,
}

impl Object {
    /// The view itself, or the one that has the query of a materialized view.
    pub fn defining_view(&self) -> Option<View> {
        match self {
            Self::View(view) => Some(View::clone(view)),
            _ => self.as_table()?.defining_view(),
        }
    }
}

impl Table {
    /// The view that has the query of this materialized view.
    pub fn defining_view(&self) -> Option<View> {
        let own = self.materialized.as_ref()?;
        Some(View {
            meta: Meta {
                depends: own.depends.clone(),
                ..self.meta.clone()
            },
            name: self.name.clone(),
            columns: self.visible_columns().to_vec(),
            query: own.query.clone(),
            triggers: Vec::new(),
        })
    }

    pub fn is_populated(&self) -> bool {
        self.materialized
            .as_ref()
            .is_none_or(|own| own.is_populated)
    }

    pub fn require_populated(&self) -> Result<()> {
        if self.is_populated() {
            return Ok(());
        }
        let message = format!("materialized view \"{}\" has not been populated", self.name);
        Err(
            Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Use the REFRESH MATERIALIZED VIEW command."),
        )
    }

    /// 42809 for a materialized view, which only REFRESH changes.
    pub fn require_changeable(&self) -> Result<()> {
        if self.materialized.is_none() {
            return Ok(());
        }
        let message = format!("cannot change materialized view \"{}\"", self.name);
        Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
    }
}
