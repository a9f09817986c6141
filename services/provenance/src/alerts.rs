//! Alerts: stored rules over new events, which publish to the topics `alerts.NAME`.

use dbos_client::Service;

/// The tables and procedures of alerts.
pub const SERVICE: Service = Service {
    name: "alerts",
    tables: &[
        "provenance.alert",
        "provenance.alert_count",
        "provenance.alert_burst",
        "provenance.alert_cursor",
        "provenance.alert_state",
    ],
    migrations: &[
        sql_file!("alerts/0001_tables.sql"),
        sql_file!("alerts/0002_default_rules.sql"),
    ],
    procedures: &[sql_file!("alerts/procedures.sql")],
    replaceable: &[],
};

/// Each rule as the text of a JSON object.
pub const LIST: &str = include_str!("../sql/alerts/list.sql");
/// The numbers of waiting and of missed events.
pub const PROGRESS: &str = include_str!("../sql/alerts/progress.sql");
/// Whether a worker may evaluate the rules.
pub const TRUSTED: &str = include_str!("../sql/alerts/trusted.sql");
