//! What the node does for client connections besides running their statements.

pub mod audit;
mod confinement;
mod listeners;
mod logins;
mod storage_quotas;
mod temp_schemas;

pub use audit::AuditLog;
pub use listeners::Listeners;
pub use logins::Logins;
pub use storage_quotas::watch_storage;
pub use temp_schemas::TempSchemas;
