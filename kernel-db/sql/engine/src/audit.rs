//! The statements that maintain the audit table, and the removal of passwords from SQL text.
//!
//! They must be planned for [`crate::catalog::auditor`].

use std::borrow::Cow;

use crate::{Value, text};
use kernel_sql_types::quote::quoted_literal;

/// Longer texts are cut, because a client chooses them before it has logged in.
const NAME_BYTES_MAX: usize = 256;
const DETAIL_BYTES_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditEvent {
    Login,
    LoginRefused,
    /// A statement has failed with 42501.
    Denied,
    /// A statement has changed a role, an owner, a privilege or a policy.
    AccessChanged,
    /// A statement has dropped a table whose writes were captured.
    TableDropped,
    /// A statement has turned the capture of a table off.
    CaptureStopped,
    /// A statement has dropped a table with this personal column. `dbos forget` needs it for
    /// snapshots and backups, so it does not expire.
    MarkDropped,
    /// A backup has taken its snapshot.
    Backup,
    /// A directory holds a backup of this cluster. `dbos forget` needs it, so it does not expire.
    BackupDirectory,
    /// A client has created or removed a named snapshot.
    SnapshotCreated,
    SnapshotRemoved,
    /// The node could not record some events.
    Gap,
}

impl AuditEvent {
    fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::LoginRefused => "login_refused",
            Self::Denied => "denied",
            Self::AccessChanged => "access_changed",
            Self::TableDropped => "table_dropped",
            Self::CaptureStopped => "capture_stopped",
            Self::MarkDropped => "mark_dropped",
            Self::Backup => "backup",
            Self::BackupDirectory => "backup_directory",
            Self::SnapshotCreated => "snapshot_created",
            Self::SnapshotRemoved => "snapshot_removed",
            Self::Gap => "gap",
        }
    }
}

/// One row of the audit table. An empty text and the pid 0 are stored as NULL.
#[derive(Clone, Debug)]
pub struct AuditRecord<'a> {
    /// Microseconds since the epoch.
    pub at_us: i64,
    /// Random. It tells records of the same microsecond apart.
    pub id: i64,
    pub event: AuditEvent,
    /// The user who logged in, or tried to.
    pub user: &'a str,
    /// `current_user`.
    pub role: &'a str,
    pub database: &'a str,
    pub pid: i32,
    pub client: &'a str,
    pub detail: &'a str,
}

impl AuditRecord<'_> {
    /// The record as a row of VALUES.
    pub fn row(&self) -> String {
        let name = |text| literal(text, NAME_BYTES_MAX);
        let values = [
            time(self.at_us),
            (self.id & i64::MAX).to_string(),
            name(self.event.name()),
            name(self.user),
            name(self.role),
            name(self.database),
            format!("NULLIF({}, 0)", self.pid),
            name(self.client),
            literal(self.detail, DETAIL_BYTES_MAX),
        ];
        format!("({})", values.join(", "))
    }
}

fn literal(text: &str, bytes_max: usize) -> String {
    match &text[..text.floor_char_boundary(bytes_max)] {
        "" => "NULL".to_string(),
        cut => quoted_literal(&cut.replace('\0', "\u{fffd}")),
    }
}

fn time(at_us: i64) -> String {
    // The default styles give an ISO time in UTC, which every session reads alike.
    let _style = crate::time::style::enter(None);
    quoted_literal(&text::to_text(&Value::Timestamptz(at_us)).unwrap_or_default())
}

/// Inserts the results of [`AuditRecord::row`]. A repetition has no effect.
pub fn insert(rows: &[String]) -> String {
    let rows = rows.join(", ");
    format!("INSERT INTO pg_catalog.dbos_audit VALUES {rows} ON CONFLICT DO NOTHING")
}

/// Deletes at most `rows_max` records from before `before_us`.
pub fn expire(before_us: i64, rows_max: u32) -> String {
    let (table, before) = ("pg_catalog.dbos_audit", time(before_us));
    format!(
        "DELETE FROM {table} WHERE (at, id) IN \
         (SELECT at, id FROM {table} WHERE at < {before} \
         AND event NOT IN ('backup_directory', 'mark_dropped') \
         ORDER BY at LIMIT {rows_max})"
    )
}

/// Cuts a statement that may set a password after the word PASSWORD. It does not parse the text,
/// because a mistyped statement, or one inside a DO block, holds the secret too.
pub fn without_password(sql: &str) -> Cow<'_, str> {
    let lower = sql.to_ascii_lowercase();
    let has_word = |text: &str, words: &[&str]| {
        let mut own = text.split(|c: char| !c.is_alphanumeric() && c != '_');
        own.any(|own| words.contains(&own))
    };
    let Some(at) = lower
        .match_indices("password")
        .map(|(at, _)| at)
        .find(|at| {
            let is_word_part = |c: char| c.is_alphanumeric() || c == '_';
            let (before, after) = (&lower[..*at], &lower[*at + "password".len()..]);
            !before.ends_with(is_word_part) && !after.starts_with(is_word_part)
        })
    else {
        return Cow::Borrowed(sql);
    };
    match has_word(&lower, &["role", "user", "group"]) && has_word(&lower, &["create", "alter"]) {
        true => Cow::Owned(format!("{} <redacted>", &sql[..at + "password".len()])),
        false => Cow::Borrowed(sql),
    }
}
