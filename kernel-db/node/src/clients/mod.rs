//! What the node does for client connections besides running their statements.

pub mod audit;
mod listeners;
mod logins;
mod temp_schemas;

pub use audit::AuditLog;
pub use listeners::Listeners;
pub use logins::Logins;
pub use temp_schemas::TempSchemas;
