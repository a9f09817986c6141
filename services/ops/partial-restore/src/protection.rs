//! Gives the backup's copy of a part the protection that its original has gained since.
//!
//! It changes only the temporary node, before the part is read from there.

use dbos_operation::{Result, cannot};
use provenance::governance::Session;

use crate::connection::Connection;
use crate::quoted;

const MARKED: &str = "SELECT table_oid::regclass::text FROM dbos.personal_tables";
const MARKS: &str = "SELECT subject_column::text, personal_columns::text[] \
    FROM dbos.personal_tables WHERE table_oid = to_regclass($1::text)::oid";
const ADD_MARKS: &str = include_str!("../sql/add_marks.sql");
const TABLE_OWNER: &str =
    "SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE oid = to_regclass($1::text)::oid";
const DATABASE_OWNER: &str =
    "SELECT pg_get_userbyid(datdba)::text FROM pg_database WHERE datname = current_database()";
const HAS_ROLE: &str = "SELECT to_regrole($1::text) IS NOT NULL";
const OPT_OUTS: &str = "SELECT coalesce(jsonb_agg(o), '[]')::text FROM governance.opt_out o";
const ADD_PURPOSES: &str = "INSERT INTO governance.purpose SELECT DISTINCT o ->> 'purpose' \
    FROM jsonb_array_elements($1::text::jsonb) o ON CONFLICT DO NOTHING";
const ADD_OPT_OUTS: &str = "INSERT INTO governance.opt_out \
    SELECT * FROM jsonb_to_recordset($1::text::jsonb) AS o (subject text, purpose text, since timestamptz) \
    ON CONFLICT DO NOTHING";

/// Carries over the marks and the owner of `table`, if `live` has it.
pub async fn of_table(
    live: &Connection,
    backup: &Connection,
    table: &str,
    restores_access: bool,
) -> Result<()> {
    add_marks(live, backup, table, restores_access).await?;
    let owners = live.texts(TABLE_OWNER, &[&table]).await?;
    if let Some(owner) = owners.first().filter(|_| !restores_access) {
        set_owner(backup, &format!("TABLE {table}"), owner).await?;
    }
    Ok(())
}

/// Carries over the marks, the opt-outs and the owner of the database `live`.
pub async fn of_database(
    live: &Connection,
    backup: &Connection,
    restores_access: bool,
) -> Result<()> {
    for table in live.texts(MARKED, &[]).await? {
        add_marks(live, backup, &table, restores_access).await?;
    }
    let mut session = Session::of_cluster(&live.urls).await?;
    if session.trusts("governance.opt_out").await? {
        let opt_outs: String = live.value(OPT_OUTS, &[]).await?;
        let mut session = Session::of_cluster(&backup.urls).await?;
        if !session.is_installed().await? {
            session.install().await?;
        }
        for sql in [ADD_PURPOSES, ADD_OPT_OUTS] {
            backup.client.execute(sql, &[&opt_outs]).await?;
        }
    }
    if !restores_access {
        let name: String = live.value("SELECT current_database()::text", &[]).await?;
        let owner: String = live.value(DATABASE_OWNER, &[]).await?;
        set_owner(backup, &format!("DATABASE {}", quoted(&name)), &owner).await?;
    }
    Ok(())
}

async fn add_marks(
    live: &Connection,
    backup: &Connection,
    table: &str,
    may_lose: bool,
) -> Result<()> {
    let Some(marks) = live.client.query_opt(MARKS, &[&table]).await? else {
        return Ok(());
    };
    let subject: String = marks.try_get(0)?;
    let columns: Vec<String> = marks.try_get(1)?;
    for statement in backup
        .texts(ADD_MARKS, &[&table, &subject, &columns])
        .await?
    {
        if let Err(cause) = backup.run(&statement).await
            && !may_lose
        {
            let failure = cannot(format!("give the backup's {table} today's marks"))(cause);
            return Err(failure.hint("pass --restore-access, and mark the table afterwards"));
        }
    }
    Ok(())
}

async fn set_owner(backup: &Connection, object: &str, owner: &str) -> Result<()> {
    let owner = quoted(owner);
    if !backup.value::<bool>(HAS_ROLE, &[&owner]).await? {
        backup.run(&format!("CREATE ROLE {owner}")).await?;
    }
    backup
        .run(&format!("ALTER {object} OWNER TO {owner}"))
        .await
}
