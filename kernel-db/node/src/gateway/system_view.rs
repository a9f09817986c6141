//! How statements reach the state of the nodes. The parts above the gateway supply both halves.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::LocalBoxFuture;

use kernel_sql::Value;
use kernel_sql::cluster::SystemTables;

/// The rows of relations of the schema `dbos`, by their names.
pub type Gathered = HashMap<String, Vec<Vec<Value>>>;

pub trait SystemView: SystemTables + Send + Sync {
    /// The same view, in which these relations have the given rows.
    fn with(&self, gathered: Gathered) -> Arc<dyn SystemView>;
}

pub struct SystemViews {
    /// For statements that name no system table.
    pub plain: Arc<dyn SystemView>,
    /// Asks all nodes for the rows of these relations, in one round.
    pub gather: Box<dyn Fn(Vec<&'static str>) -> LocalBoxFuture<'static, Gathered>>,
}

impl SystemViews {
    /// The view for a statement that names these relations of the schema `dbos`.
    pub async fn for_tables(&self, tables: &[&'static str]) -> Arc<dyn SystemView> {
        if tables.is_empty() {
            return Arc::clone(&self.plain);
        }
        let mut gathered = (self.gather)(tables.to_vec()).await;
        gathered.retain(|table, _| tables.contains(&table.as_str()));
        self.plain.with(gathered)
    }
}
