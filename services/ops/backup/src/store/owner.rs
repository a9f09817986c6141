//! The file that names the cluster to which a store belongs. `crate::ownership` has the rules.

use dbos_operation::{Failure, Result};
use serde::{Deserialize, Serialize};

use super::Store;

/// A takeover writes without the store's lock, and its temporary file must not appear at the top.
pub const FOLDER: &str = "owner";
const NAME: &str = "owner/cluster.json";
const BYTES_MAX: u64 = 4096;

#[derive(Serialize, Deserialize)]
pub struct Owner {
    pub cluster: String,
    /// The store had backups of two diverged clusters when this one claimed it.
    #[serde(default)]
    pub is_mixed: bool,
}

impl Store {
    /// `None` for a new store, and for one that only earlier releases have written.
    pub fn owner(&self) -> Result<Option<Owner>> {
        let owner = match self.try_get(NAME, BYTES_MAX)? {
            Err(super::MISSING) => return Ok(None),
            content => content
                .ok()
                .and_then(|json| serde_json::from_slice(&json).ok()),
        };
        let damaged = || {
            self.damaged(NAME, "is malformed")
                .hint(self.take_over_hint())
        };
        owner.map(Some).ok_or_else(damaged)
    }

    pub fn set_owner(&self, owner: &Owner) -> Result<()> {
        self.put_durably(NAME, &serde_json::to_vec(owner).map_err(Failure::new)?)
    }

    /// Fails if another cluster has taken the store over since this command has claimed it.
    pub fn check_owner(&self) -> Result<()> {
        match self.owner()? {
            Some(owner) if Some(&owner.cluster) != self.claimed_by.as_ref() => Err(self.foreign()),
            _ => Ok(()),
        }
    }

    pub fn foreign(&self) -> Failure {
        Failure::new(format!("{self} holds the backups of another cluster"))
            .hint(format!("name a new store. Or, {}", self.take_over_hint()))
    }

    pub fn take_over_hint(&self) -> String {
        let store = shlex::try_quote(&self.canonical).unwrap_or_default();
        format!(
            "if this cluster replaces all others that use it, run `dbos backup take-over {}` with \
             the store's options",
            dbos_text::escape::line(&store)
        )
    }
}
