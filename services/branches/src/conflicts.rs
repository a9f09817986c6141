//! The conflicts of a merge, with files named by their paths.

use std::fmt;

use serde_json::{Value, json};

/// The conflict of such a row repeats that of its file.
const FILE_TABLES: [&str; 5] = [
    "public.localized_file",
    "public.parallel_file",
    "fs.block_claim",
    "fs.block_permit",
    "fs.made_private",
];

/// A JSON object with `database`, `table`, `key` and `reason`, and for a file with `user` and `path`.
pub struct Conflict(pub Value);

impl Conflict {
    /// The conflicts that an error lists. Any other error has none.
    pub fn all_of(error: &tokio_postgres::Error) -> Vec<Self> {
        let cause = error
            .as_db_error()
            .filter(|cause| cause.code().code() == sqlstate::MERGE_CONFLICT);
        let detail = cause.and_then(|cause| cause.detail());
        detail.map(Self::listed).unwrap_or_default()
    }

    /// From the kernel's JSON list.
    pub(crate) fn listed(text: &str) -> Vec<Self> {
        let rows = dbos_text::json::parse(text).and_then(serde_json::from_value);
        let rows: Vec<Value> = rows.unwrap_or_default();
        let mut all: Vec<Self> = rows.into_iter().map(Self::new).collect();
        if all.iter().any(|one| one.text("path").starts_with('/')) {
            all.retain(|one| {
                !FILE_TABLES.contains(&one.text("table")) && !one.text("path").starts_with('~')
            });
        }
        all
    }

    fn new(mut row: Value) -> Self {
        let key = row["key"].clone();
        if let Some((parent, name)) = key["parent"].as_str().zip(key["name"].as_str())
            && row["table"] == "public.directory"
        {
            row["user"] = key["user_name"].clone();
            row["path"] = json!(format!("{}/{name}", parent.trim_end_matches('/')));
        } else if row["table"] == "fs.root" && key.is_object() {
            row["user"] = key["user_name"].clone();
            row["path"] = json!("/");
        }
        Self(row)
    }

    /// True if a process of the trunk holds a lock on a file. It may be about to end.
    pub(crate) fn is_lock(&self) -> bool {
        self.text("reason").starts_with("the trunk holds a lock")
    }

    /// Empty if the field is missing.
    pub fn text(&self, field: &str) -> &str {
        self.0[field].as_str().unwrap_or_default()
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [table, path, user, reason] =
            ["table", "path", "user", "reason"].map(|field| self.text(field));
        match &self.0["key"] {
            _ if table == "dbos_branch.locked_file" => f.write_str(reason),
            Value::Null => write!(f, "{table}: {reason}"),
            key if path.is_empty() => write!(f, "{table} {key}: {reason}"),
            _ => write!(f, "{path} of {user}: {reason}"),
        }
    }
}
