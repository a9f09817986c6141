//! The tables of the system services. They depend on each other, so an undo never writes their rows.

use tokio_postgres::Client;

use super::Result;

const SCHEMAS: &str = "SELECT nspname::text FROM pg_namespace";
/// Each service's schema, and its tables in `public`.
const SERVICES: [(&str, &[&str]); 11] = [
    ("sched", &["task", "worker"]),
    ("mq", &["mailbox", "message"]),
    ("mq_core", &[]),
    (
        "fs",
        &["fs_user", "directory", "localized_file", "parallel_file"],
    ),
    ("provenance", &[]),
    ("governance", &[]),
    ("history", &[]),
    ("dbos_backup", &[]),
    ("dbos_branch", &[]),
    ("dbos_cluster", &[]),
    ("dbos_usage", &[]),
];
const MIGRATIONS: &str = "public.service_migration";

/// The schemas of the installed services. Without its service, a name such as `task` is a user's.
pub(super) struct Services(Vec<String>);

impl Services {
    pub async fn installed(client: &Client) -> Result<Self> {
        let rows = client.query(SCHEMAS, &[]).await?;
        Ok(Self(rows.iter().map(|row| row.get(0)).collect()))
    }

    pub fn all() -> Self {
        Self(SERVICES.map(|(schema, _)| schema.to_owned()).into())
    }

    /// `table` has its schema.
    pub fn own(&self, table: &str) -> bool {
        let (schema, name) = table.split_once('.').unwrap_or_default();
        let is_installed = |service: &str| self.0.iter().any(|own| own == service);
        table == MIGRATIONS
            || SERVICES.iter().any(|(service, public)| {
                is_installed(service)
                    && (schema == *service || schema == "public" && public.contains(&name))
            })
    }
}

/// What a write to a service's table means to a user. None for files, and for bookkeeping.
pub(super) fn effect_of(table: &str) -> Option<&'static str> {
    match table.split_once('.')? {
        ("mq" | "mq_core", _) | ("public", "mailbox" | "message") => Some("messages"),
        ("sched", "job" | "cron" | "service" | "pool" | "quota") => Some("jobs"),
        ("governance", _) => Some("purposes and opt-outs"),
        _ => None,
    }
}
