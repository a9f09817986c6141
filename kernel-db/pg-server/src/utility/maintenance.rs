//! VACUUM and ANALYZE check their arguments and have no work to do: the state store removes old row
//! versions by itself, and the planner uses no statistics.

use kernel_base::error::{Error, Result};

use crate::backend::Outcome;
use crate::explicit::done;
use crate::reader::Reader;
use kernel_sql_syntax::utility::Maintenance;

impl Reader {
    pub(super) async fn maintain(&mut self, maintenance: &Maintenance) -> Result<Outcome> {
        if maintenance.is_vacuum && self.in_transaction() {
            let message = "VACUUM cannot run inside a transaction block";
            return Err(Error::new("25001", message));
        }
        for query in &maintenance.queries {
            self.plan_generated(query).await?;
        }
        let tag = if maintenance.is_vacuum {
            "VACUUM"
        } else {
            "ANALYZE"
        };
        Ok(done(tag, None))
    }
}
