//! Finds live rows that may hold a subject's values, although no subject column says so.

use dbos_operation::Result;

use crate::governance::Session;

const ORPHANS: &str = include_str!("../../sql/governance/orphans.sql");
const OPAQUE_VIEWS: &str = include_str!("../../sql/governance/opaque_views.sql");

/// One obstacle for each table and materialized view that has such rows.
pub(super) async fn obstacles(session: &mut Session<'_>) -> Result<Vec<String>> {
    let mut obstacles = Vec::new();
    for row in session.query(ORPHANS, &[]).await? {
        let table: &str = row.get(0);
        let has_orphans: bool = session.value(row.get(1), &[]).await?;
        if has_orphans {
            obstacles.push(format!(
                "{table} has personal values in rows without a subject: give those rows their \
                 subject, or pass --keep-uncertain if they are other people's"
            ));
        }
    }
    for row in session.query(OPAQUE_VIEWS, &[]).await? {
        let view: &str = row.get(0);
        obstacles.push(format!(
            "the materialized view {view} calls a function, which may have read the values: \
             refresh the view, and then pass --keep-uncertain"
        ));
    }
    Ok(obstacles)
}
