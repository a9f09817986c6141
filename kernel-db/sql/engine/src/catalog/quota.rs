//! The quotas of a role, which are part of its row in the catalogue.
//!
//! The nodes measure stored bytes in the background. They record a measurement only when a role has
//! crossed its limit, because that replaces the plans which write the role's tables.

use serde::{Deserialize, Serialize};

use super::Role;
use kernel_base::error::{Error, Result};
use kernel_sql_types::quote::quoted_identifier;

/// None is no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Quotas {
    /// On each node.
    pub connections: Option<u64>,
    /// Bytes of all its running statements on each node.
    pub statement_memory: Option<u64>,
    /// Milliseconds that one statement may run, whatever its session sets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement_timeout: Option<u64>,
    /// Bytes of its tables in one replica, and `external_storage`.
    pub storage: Option<u64>,
    /// Bytes that services store for the role in their own tables, as they have reported them.
    pub external_storage: Option<u64>,
    /// The stored bytes when the role last crossed its limit.
    pub measured_storage: Option<u64>,
    /// The oid of the role whose quotas apply instead.
    pub shared_with: Option<u32>,
}

impl Quotas {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The field with this name in SQL.
    pub fn named(&mut self, name: &str) -> Result<&mut Option<u64>> {
        Ok(match name {
            "connections" => &mut self.connections,
            "statement_memory" => &mut self.statement_memory,
            "statement_timeout" => &mut self.statement_timeout,
            "storage" => &mut self.storage,
            "external_storage" => &mut self.external_storage,
            "measured_storage" => &mut self.measured_storage,
            _ => {
                let hint = "use connections, statement_memory, statement_timeout or storage";
                return Err(
                    Error::invalid_parameter(format!("unknown quota \"{name}\"")).hint(hint),
                );
            }
        })
    }

    pub fn is_storage_full(&self) -> bool {
        self.storage.is_some() && self.measured_storage > self.storage
    }
}

impl Role {
    /// 53400.
    pub fn over_storage_quota(&self) -> Error {
        let quota = ("storage", self.quotas.storage.unwrap_or(0));
        self.over_quota(
            sqlstate::CONFIGURATION_LIMIT_EXCEEDED,
            quota,
            "delete rows, files or messages",
        )
    }

    /// The refusal for the quota `name`, whose value is `limit`. `remedy` is what the role can do.
    pub fn over_quota(&self, sqlstate: &str, (name, limit): (&str, u64), remedy: &str) -> Error {
        let (role, quoted) = (&self.name, quoted_identifier(&self.name));
        let unit = if name == "connections" { "" } else { " bytes" };
        let message = format!("role \"{role}\" has reached its quota {name} of {limit}{unit}");
        let flag = name.replace('_', "-");
        Error::new(sqlstate, message).hint(format!(
            "{remedy}, or ask an administrator to run `dbos quota set {quoted} --{flag} LIMIT`"
        ))
    }
}
