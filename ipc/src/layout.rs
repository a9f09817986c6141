//! How the mailboxes store their messages.
//!
//! The migrations create the table `message`, with one row per message. An installation then replaces
//! it once by the table `message_batch` and a view, unless a user's object refers to it. A view cannot
//! take over row triggers, policies or provenance, so both layouts exist, each with its procedures.
//!
//! The view needs INSTEAD OF triggers. A cluster that is being upgraded keeps the table, and the first
//! installation after its switch replaces it.

use dbos_client::{Client, Result, Service, field, first_row};

use crate::FILES;

/// How the mailboxes store their messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// `message` is a table with one row per message.
    Rows,
    /// A batch is one row of `message_batch`, and `message` is a writable view.
    Batches,
}

pub(crate) const PROCEDURES: (&str, &str) = sql_file!("batches/procedures.sql");
const TO_BATCHES: &str = concat!(
    include_str!("../sql/batches/layout.sql"),
    include_str!("../sql/batches/procedures.sql")
);
const TO_ROWS: &str = include_str!("../sql/batches/rows.sql");
const STATE: &str = include_str!("../sql/batches/state.sql");
const DEFINITION: &str = "CREATE OR REPLACE FUNCTION ";

/// The one migration of this service records that the layout has been chosen.
const CHOOSE_BATCHES: Service = Service {
    name: "messages layout",
    tables: &[],
    migrations: &[("ipc/sql/batches/layout.sql", TO_BATCHES)],
    procedures: &[],
    replaceable: &[],
};
const CHOOSE_ROWS: Service = Service {
    migrations: &[("ipc/sql/0001_tables.sql", "")],
    ..CHOOSE_BATCHES
};

/// The results of `state.sql`.
struct State {
    is_view: bool,
    has_batches: bool,
    is_chosen: bool,
}

impl State {
    async fn of(client: &Client) -> Result<Self> {
        let rows = client.read_all(STATE, &[]).await?;
        let row = first_row(&rows)?;
        Ok(Self {
            is_view: field(row, 0)?,
            has_batches: field(row, 1)?,
            is_chosen: field(row, 2)?,
        })
    }
}

impl Layout {
    /// The layout of a database that has [`crate::SERVICE`].
    pub async fn of(client: &Client) -> Result<Self> {
        let state = State::of(client).await?;
        Ok(if state.is_view {
            Self::Batches
        } else {
            Self::Rows
        })
    }

    /// Changes to this layout in one transaction. Later installations keep it. It fails with 2BP01 if a
    /// user's object refers to `message`.
    pub async fn set(self, client: &Client) -> Result<()> {
        if Self::of(client).await? != self {
            let sql = match self {
                Self::Rows => [TO_ROWS, FILES[2].1, FILES[3].1].join("\n"),
                Self::Batches => TO_BATCHES.to_owned(),
            };
            client.script(&sql).await?;
        }
        CHOOSE_ROWS.migrate(client).await.map(drop)
    }
}

/// Chooses the layout if that is still open, and restores the procedures of [`Layout::Batches`] that a
/// migration of [`crate::SERVICE`] has replaced. Call it after that. Returns false if nothing has changed.
pub async fn migrate_layout(client: &Client) -> Result<bool> {
    let state = State::of(client).await?;
    if state.is_view {
        return restore_procedures(client).await;
    }
    if state.has_batches {
        // The user has dropped the view, and the migrations have created a table in its place.
        return client.script(TO_BATCHES).await.map(|()| true);
    }
    if state.is_chosen {
        return Ok(false);
    }
    match CHOOSE_BATCHES.migrate(client).await {
        Err(error) => match error.sqlstate() {
            Some(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST) => CHOOSE_ROWS.migrate(client).await,
            // The cluster has not switched to the new protocol, or the node runs the last release.
            Some(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE | sqlstate::FEATURE_NOT_SUPPORTED) => {
                Ok(false)
            }
            _ => Err(error),
        },
        done => done,
    }
}

/// Loads each procedure that is missing, or that has the body of the other layout.
async fn restore_procedures(client: &Client) -> Result<bool> {
    let sql = "SELECT proname::text FROM pg_proc WHERE starts_with(proname::text, 'msg_') \
               AND pg_function_is_visible(oid) AND strpos($1, prosrc) = 0";
    let for_rows = [FILES[2].1, FILES[3].1].concat();
    let rows = client.read_all(sql, &[&for_rows]).await?;
    let intact: Result<Vec<&str>> = rows.iter().map(|row| field(row, 0)).collect();
    let intact = intact?;
    let mut script = String::new();
    for definition in PROCEDURES.1.split(DEFINITION).skip(1) {
        if !intact.contains(&definition.split('(').next().unwrap_or_default()) {
            script.extend([DEFINITION, definition]);
        }
    }
    if script.is_empty() {
        return Ok(false);
    }
    client.script(&script).await.map(|()| true)
}
