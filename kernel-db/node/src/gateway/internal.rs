//! The node's own statements.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Gateway;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql::catalog::auditor;
use kernel_sql::prepare::{Prepared, prepare};

const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The part of the gateway that background tasks and administrative jobs may use.
pub struct InternalSql {
    gateway: Rc<Gateway>,
}

impl InternalSql {
    pub fn new(gateway: &Rc<Gateway>) -> Rc<Self> {
        Rc::new(Self {
            gateway: Rc::clone(gateway),
        })
    }

    /// Runs a statement as a transaction. `prepared` must not depend on the catalogue.
    pub async fn run(
        &self,
        prepared: Prepared,
        context: Option<Arc<Context>>,
        deadline: Instant,
    ) -> Result<()> {
        self.gateway.run_internal(prepared, context, deadline).await
    }

    /// Runs a statement that may change the audit table.
    pub async fn run_as_auditor(&self, sql: &str) -> Result<()> {
        let catalog = self.gateway.schema.catalog().acting_as(auditor());
        let deadline = Instant::now() + AUDIT_TIMEOUT;
        self.run(prepare(&catalog, sql, &[])?, None, deadline).await
    }
}
