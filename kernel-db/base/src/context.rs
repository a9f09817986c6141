//! The transaction context: who runs a transaction, in which database, and with which settings.
//!
//! A connection builds a context when one of its settings changes. Its transactions share it by
//! pointer, and a forwarded request carries it in encoded form.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, Notice, Result};

/// The severity of a notice that carries a [`SettingChange`]. No client is sent such a notice.
const CHANGE_SEVERITY: &str = "SET";
const LOCAL_CHANGE_SEVERITY: &str = "SET LOCAL";

/// The index of the task for which a connection acts. Any server accepts a setting with this prefix.
pub const TASK_INDEX: &str = "dbos_task.index";

/// The commit stamp of the earlier time that a statement reads.
pub const PAST_STAMP: &str = "dbos.past_stamp";

/// A setting that only the startup message can give. It takes the place of `dbos.job`.
pub const LOGIN_JOB: &str = "dbos.login_job";
/// A startup option that keeps a connection within its database. Its value names a role, or is empty.
pub const CONFINED: &str = "dbos.confined";

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Context {
    #[prost(string, tag = "1")]
    pub user: String,
    #[prost(string, tag = "2")]
    pub database: String,
    /// The database's oid in the catalogue; 0 means the default database.
    #[prost(uint32, tag = "3")]
    pub database_id: u32,
    /// `pg_backend_pid()`.
    #[prost(int32, tag = "4")]
    pub pid: i32,
    /// The name that the connection's temporary schema has once it exists. Unique in the cluster.
    #[prost(string, tag = "5")]
    pub temp_schema: String,
    /// `txid_current()`. It is 0 until the transaction runs a statement that may ask for it.
    #[prost(int64, tag = "6")]
    pub transaction_id: i64,
    /// The settings that were given a value, by lower-case name.
    #[prost(btree_map = "string, string", tag = "7")]
    pub settings: BTreeMap<String, String>,
    /// What the running statement has changed in `settings`, oldest first.
    #[prost(message, repeated, tag = "8")]
    pub changes: Vec<SettingChange>,
    /// The oid of the role that logged in. It is 0 for a user without a role, who has all
    /// privileges. Only a cluster without authentication admits such a user.
    #[prost(uint32, tag = "9")]
    pub role_id: u32,
    /// The oid of the role whose quotas the login shares, or 0.
    #[prost(uint32, tag = "10")]
    pub quota_role_id: u32,
    /// None on the trunk.
    #[prost(message, optional, tag = "11")]
    pub branch: Option<crate::branch::Branch>,
    /// `settings` names a job or a workflow. Each written row asks for this, so it is stored.
    #[prost(bool, tag = "20")]
    pub has_job_or_workflow: bool,
}

/// A change that a statement makes to its connection's settings.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SettingChange {
    #[prost(string, tag = "1")]
    pub name: String,
    /// None resets the setting.
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
    /// The change ends with the transaction.
    #[prost(bool, tag = "3")]
    pub local: bool,
}

impl Context {
    /// A context in the default database, with default settings.
    pub fn of_user(user: &str) -> Self {
        Self {
            user: user.to_string(),
            database: "dbos".to_string(),
            ..Self::default()
        }
    }

    /// The value of a setting, unless it has its default. `name` is in lower case.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// The oid of the role whose quotas and fair share the connection uses.
    #[inline]
    pub fn account(&self) -> u32 {
        if self.quota_role_id == 0 {
            self.role_id
        } else {
            self.quota_role_id
        }
    }

    /// The job for which the connection acts.
    pub fn job(&self) -> Option<&str> {
        self.setting(LOGIN_JOB).or_else(|| self.setting("dbos.job"))
    }

    pub fn time_zone(&self) -> &str {
        self.setting("timezone").unwrap_or("UTC")
    }

    pub fn application_name(&self) -> &str {
        self.setting("application_name").unwrap_or_default()
    }

    /// Gives a setting a value or its default, without reporting that to the connection.
    pub fn put(&mut self, name: &str, value: Option<String>) {
        match value {
            Some(value) => self.settings.insert(name.to_string(), value),
            None => self.settings.remove(name),
        };
        if name.starts_with("dbos.") {
            self.find_job_or_workflow();
        }
    }

    /// Replaces all settings.
    pub fn put_all(&mut self, settings: &BTreeMap<String, String>) {
        self.settings.clone_from(settings);
        self.find_job_or_workflow();
    }

    fn find_job_or_workflow(&mut self) {
        let is_set = |name: Option<&str>| name.is_some_and(|name| !name.is_empty());
        self.has_job_or_workflow = is_set(self.job()) || is_set(self.setting("dbos.workflow"));
    }

    /// Applies a change and records it for the connection. It replaces the changes that it hides.
    pub fn change(&mut self, change: SettingChange) {
        self.put(&change.name, change.value.clone());
        self.changes
            .retain(|old| old.name != change.name || (change.local && !old.local));
        self.changes.push(change);
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Appends what [`Context::to_bytes`] returns.
    pub fn append_to(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).map_err(|e| Error::internal(format!("transaction context: {e}")))
    }
}

/// A change travels to the connection among its statement's notices. So it is forwarded, and stored
/// for a retry, with the rest of the statement's outcome.
impl SettingChange {
    pub fn into_notice(self) -> Notice {
        let severity = match self.local {
            true => LOCAL_CHANGE_SEVERITY,
            false => CHANGE_SEVERITY,
        };
        Notice {
            detail: self.value,
            ..Notice::new(severity, sqlstate::SUCCESSFUL_COMPLETION, self.name)
        }
    }

    pub fn from_notice(notice: &Notice) -> Option<Self> {
        let local = notice.severity == LOCAL_CHANGE_SEVERITY;
        (local || notice.severity == CHANGE_SEVERITY).then(|| Self {
            name: notice.message.clone(),
            value: notice.detail.clone(),
            local,
        })
    }
}
