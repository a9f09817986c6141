//! The arguments of `dbos sql`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use cli_console::TargetArgs;

#[derive(Args)]
pub struct SqlArgs {
    /// Run these statements
    #[arg(short = 'c', long, value_name = "SQL", allow_hyphen_values = true,
          value_parser = OsStringValueParser::new().try_map(statements))]
    pub command: Option<OsString>,
    /// Run the script in this file (UTF-8, or UTF-16 with a byte-order mark); - is standard input
    ///
    /// It is an error if the script ends inside a transaction.
    #[arg(short = 'f', long, conflicts_with = "command")]
    pub file: Option<PathBuf>,
    /// Print the result of this query, and again whenever it changes, until Ctrl-C
    ///
    /// The server pushes the changes of a query that reads one partition. Any other query runs once
    /// a second. A query that writes is refused.
    #[arg(long, value_name = "QUERY", conflicts_with_all = ["command", "file", "autocommit"])]
    pub watch: Option<String>,
    /// Commit each statement separately, as psql does, except between BEGIN and COMMIT
    ///
    /// Use it for scripts that are too large for one transaction.
    #[arg(long)]
    pub autocommit: bool,
    #[command(flatten)]
    pub target: TargetArgs,
    /// Print one JSON object per row
    ///
    /// Numbers keep all their digits, although some JSON readers round them to a double. In a
    /// script of several statements all values are strings, unless --autocommit is given. Of
    /// columns that share a name, the last keeps the name and the others get a suffix: _1, _2 and
    /// so on.
    #[arg(long)]
    pub json: bool,
    /// Print rows as CSV with a header line; NULL is an empty field
    ///
    /// Text that a spreadsheet would run as a formula gets a leading apostrophe.
    #[arg(long, conflicts_with = "json")]
    pub csv: bool,
    /// With --csv, print all values unchanged, for programs
    #[arg(long, requires = "csv")]
    pub exact: bool,
    /// Connect to this database of the local cluster instead of dbos
    #[arg(short = 'd', long, value_name = "NAME", conflicts_with = "target")]
    database: Option<String>,
}

impl SqlArgs {
    /// The name that replaces the target's database.
    pub fn database(&self) -> Option<String> {
        let branch = self
            .target
            .branch
            .as_ref()
            .map(|branch| format!("@{branch}"));
        Some(self.database.clone()? + &branch.unwrap_or_default())
    }
}

/// SQL may start with a `--` comment. In `-c --json`, however, the SQL is missing.
fn statements(value: OsString) -> Result<OsString, &'static str> {
    match value.as_encoded_bytes() {
        [b'-', rest @ ..] if !rest.iter().any(u8::is_ascii_whitespace) => {
            Err("expected SQL, but this looks like an option")
        }
        _ => Ok(value),
    }
}
