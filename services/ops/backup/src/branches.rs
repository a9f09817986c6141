//! A backup holds no branches, because it has no history from which to rebuild their bases.
//!
//! Their work can be saved only while the original runs. So `create` fails, and not the restore.

use dbos_operation::Failure;
use tokio_postgres::Row;

pub const UNMERGED: &str = include_str!("../sql/branches.sql");
const NAMES_MAX: usize = 5;

/// The failure of a backup that lacks these rows of [`UNMERGED`]. `None` if there are none.
pub fn left_out(rows: &[Row]) -> Option<Failure> {
    if rows.is_empty() {
        return None;
    }
    let names: Vec<&str> = rows.iter().take(NAMES_MAX).map(|row| row.get(0)).collect();
    let mut names = names.join(", ");
    if rows.len() > NAMES_MAX {
        names += &format!(" and {} more", rows.len() - NAMES_MAX);
    }
    let message =
        format!("the backup restores the trunk, but not the work in these branches: {names}");
    let hint = "merge or drop them, or give `dbos backup create` the flag --without-branches";
    Some(Failure::new(message).hint(hint))
}
