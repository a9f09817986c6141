//! Guards for the functions whose effects bypass the transaction.
//!
//! A read-only transaction's store refuses writes, but these functions do not use the store. The
//! binder marks their callers with `Flag::SESSION`, so that the context has the transaction's mode.

use super::ExecCtx;
use crate::settings::{SIDE_EFFECTS, definition, require_side_effects};
use kernel_base::error::{Error, Result};

const READ_ONLY: &str = "transaction_read_only";

impl ExecCtx<'_> {
    /// 25006 in a read-only transaction. `what` completes "cannot ...".
    pub fn require_read_write(&self, what: &str) -> Result<()> {
        self.require_present(what)?;
        let context = self.env.context.as_deref();
        let is_explicit = context.is_some_and(|own| own.setting(READ_ONLY).is_some());
        // An implicit transaction has the default mode of its start, which `set_config` hides.
        let is_hidden = !is_explicit && self.has_set("default_transaction_read_only");
        if is_hidden || definition(READ_ONLY).is_some_and(|own| own.value(context) == "on") {
            let message = format!("cannot {what} in a read-only transaction");
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        self.require_side_effects(what)
    }

    /// 25006 if `dbos.side_effects` is off, or if this transaction has changed it.
    pub(crate) fn require_side_effects(&self, what: &str) -> Result<()> {
        let context = self.env.context.as_deref();
        let setting = if self.has_set(SIDE_EFFECTS) {
            Some("off")
        } else {
            context.and_then(|own| own.setting(SIDE_EFFECTS))
        };
        require_side_effects(setting, what)
    }

    fn has_set(&self, name: &str) -> bool {
        let mut changes = self.env.context.iter().flat_map(|own| &own.changes);
        changes.any(|change| change.name == name)
    }
}
