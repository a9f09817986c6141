//! What the user has chosen for the conflicts of a rebase.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use super::target::Target;
use crate::catalog::Table;
use crate::exec::branch::json_of;
use crate::exec::{ExecCtx, writer};
use crate::{Value, codec, json};
use kernel_base::error::{Error, Result};
use kernel_sql_types::quote::qualified;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Side {
    Branch,
    Trunk,
}

/// Tables are named as in a [`super::Conflict`].
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    combine: bool,
    take: BTreeMap<String, Side>,
    /// For the users' tables that `take` lacks.
    otherwise: Option<Side>,
    /// Some values of each row that the rebase leaves as it is on the trunk. A service changes those
    /// rows itself. All objects of one table have the same columns.
    omit: BTreeMap<String, Vec<Map<String, Json>>>,
}

pub(super) struct Choices {
    options: Options,
    /// By table: the columns, and their values as `jsonb`.
    omitted: BTreeMap<String, (Vec<String>, HashSet<String>)>,
}

impl Choices {
    pub fn parse(text: &str) -> Result<Self> {
        let invalid = |error| Error::invalid_parameter(format!("invalid choices: {error}"));
        let mut options: Options = serde_json::from_str(text).map_err(invalid)?;
        let mut omitted = BTreeMap::new();
        for (table, rows) in std::mem::take(&mut options.omit) {
            let columns = rows.iter().take(1).flat_map(Map::keys).cloned().collect();
            let canonical = |row| json::canonical(&Json::Object(row).to_string());
            let rows = rows.into_iter().map(canonical).collect::<Result<_>>()?;
            omitted.insert(table, (columns, rows));
        }
        Ok(Self { options, omitted })
    }

    pub fn side(&self, table: &Table, is_of_user: bool) -> Option<Side> {
        let named = self
            .options
            .take
            .get(&qualified(&table.schema, &table.name));
        named
            .copied()
            .or(self.options.otherwise.filter(|_| is_of_user))
    }

    pub fn omits(&self, target: &Target, stored: Option<&Bytes>) -> Result<bool> {
        let table = &target.rules.table;
        let Some((names, rows)) = self.omitted.get(&qualified(&table.schema, &table.name)) else {
            return Ok(false);
        };
        let Some(row) = target.decode(stored)? else {
            return Ok(false);
        };
        let columns = names.iter().filter_map(|name| table.visible_column(name));
        Ok(rows.contains(&json_of(table, &row, columns)?))
    }

    /// The row with the changes of both sides, if the user wants that and they are in different
    /// columns. A trigger has seen only one side's row, so its table cannot be combined.
    pub fn combined(
        &self,
        target: &Target,
        rows: [Option<&[Value]>; 3],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Bytes>> {
        let table = &target.rules.table;
        let [Some(base), Some(ours), Some(theirs)] = rows else {
            return Ok(None);
        };
        if !self.options.combine || !target.is_of_user || !table.triggers.is_empty() {
            return Ok(None);
        }
        let mut row = ours.to_vec();
        for (at, column) in table.columns.iter().enumerate() {
            if column.generated.is_some() || is_same(&base[at], &theirs[at])? {
                continue;
            } else if !is_same(&base[at], &ours[at])? {
                return Ok(None);
            }
            row[at] = theirs[at].clone();
        }
        writer::generate(&target.rules, &mut row, ctx)?;
        writer::row_value(table, &row).map(Some)
    }
}

/// Unlike `==`, this tells 1.0 from 1.00.
fn is_same(left: &Value, right: &Value) -> Result<bool> {
    let encoded = |value| {
        let mut bytes = Vec::new();
        codec::row::encode_into(&mut bytes, std::slice::from_ref(value)).map(|()| bytes)
    };
    Ok(encoded(left)? == encoded(right)?)
}
