//! What a statement may not do under the setting `dbos.as_of`.
//!
//! Its store is a snapshot that cannot write. The checks here cover what bypasses the store, and
//! writes that happen to match no row. They apply when the statement runs, so a function that only
//! may write can still be called.

use super::ExecCtx;
use crate::catalog::{KERNEL_SCHEMA, Table};
use crate::functions::Lookup;
use crate::settings::{AS_OF, write_in_the_past};
use kernel_base::error::{Error, Result};

/// The relations of the schema `dbos` whose rows carry their own time.
const HISTORIES: [&str; 3] = ["events", "samples", "replica_samples"];

/// How the relations of `pg_catalog` begin that show the nodes' state.
const ACTIVITY: [&str; 4] = ["pg_locks", "pg_sequences", "pg_stat_", "pg_statio_"];

impl ExecCtx<'_> {
    /// 25006 under the setting. `what` completes "cannot ...".
    #[inline]
    pub fn require_present(&self, what: &str) -> Result<()> {
        match self.reads_past() {
            true => Err(write_in_the_past(what)),
            false => Ok(()),
        }
    }

    /// The nodes do not keep their earlier state, so most relations of `dbos` have no past. Nor
    /// have locks, statistics and the values of sequences.
    pub(super) fn check_system_relation(&self, table: &Table) -> Result<()> {
        let name = table.name.as_str();
        let has_past = if table.schema == KERNEL_SCHEMA {
            HISTORIES.contains(&name)
        } else {
            !ACTIVITY.iter().any(|start| name.starts_with(start))
        };
        if self.reads_past() && !has_past {
            return Err(only_present(&format!("{}.{name}", table.schema)));
        }
        Ok(())
    }

    pub(crate) fn check_lookup(&self, lookup: Lookup) -> Result<()> {
        if lookup.bypasses_transaction() {
            super::branch::require_trunk(self.env, &format!("call {}", lookup.name()))?;
        }
        match lookup {
            Lookup::RestartNode => self.require_read_write("restart a node"),
            Lookup::Acknowledge | Lookup::DropConsumer => {
                self.require_read_write("change a consumer")
            }
            // PostgreSQL allows signals in a read-only transaction.
            Lookup::Cancel | Lookup::Terminate | Lookup::TerminateWithin => {
                self.require_side_effects("signal a connection")
            }
            _ if !self.reads_past() => Ok(()),
            Lookup::Notify => Err(write_in_the_past("send a notification")),
            Lookup::SequenceValue | Lookup::SequenceIsCalled => Err(only_present("a sequence")),
            _ if lookup.is_advisory() => Err(write_in_the_past("use advisory locks")),
            _ => Ok(()),
        }
    }
}

fn only_present(what: &str) -> Error {
    Error::unsupported(format!("reading {what} while {AS_OF} is set"))
        .hint("it has no history: RESET dbos.as_of, and read its present state")
}
