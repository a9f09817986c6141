//! The rows of `history.file_table`. Its policies decide who sees and changes them.

use anyhow::{Context, Result, bail};
use serde::Serialize;
use tokio_postgres::types::ToSql;

use super::description::Description;
use super::source::Location;
use super::{SCHEMA, excerpt};
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;

const INSTALLED: &str = include_str!("../../sql/file_tables/installed.sql");
const FIND: &str = include_str!("../../sql/file_tables/find.sql");
const LIST: &str = include_str!("../../sql/file_tables/list.sql");
const INSERT: &str = include_str!("../../sql/file_tables/insert.sql");
const REPLACE: &str = include_str!("../../sql/file_tables/replace.sql");
const REMOVE: &str = include_str!("../../sql/file_tables/remove.sql");

/// The fields that [`list`] returns.
pub const LIST_COLUMNS: [&str; 5] = ["name", "owner", "user", "path", "format"];

#[derive(Debug, Serialize)]
pub struct Table {
    pub name: String,
    pub owner: String,
    #[serde(flatten)]
    pub location: Location,
    #[serde(flatten)]
    pub description: Description,
}

async fn is_installed(kernel: &Kernel) -> Result<bool> {
    Ok(kernel.sql().query_one(INSTALLED, &[]).await?.try_get(0)?)
}

/// Installs the schema if it is missing. Its owner bypasses the policies, so it needs a superuser.
pub async fn install(kernel: &Kernel) -> Result<()> {
    let row = kernel.sql().query_one(INSTALLED, &[]).await?;
    let (is_installed, is_superuser): (bool, bool) = (row.try_get(0)?, row.try_get(1)?);
    if is_superuser {
        crate::archive::SERVICE
            .migrate(kernel.client().await?)
            .await?;
    } else if !is_installed {
        let error = SqlError::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "the history service is not installed",
        );
        bail!(error.hint("a superuser must first run `dbos history serve`, or add a table"));
    }
    Ok(())
}

pub async fn find(kernel: &Kernel, name: &str) -> Result<Option<Table>> {
    if !is_installed(kernel).await? {
        return Ok(None);
    }
    let Some(row) = kernel.sql().query_opt(FIND, &[&name]).await? else {
        return Ok(None);
    };
    let invalid = || {
        let message = format!("the description of {SCHEMA}.{name} is not valid");
        SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message)
    };
    let description: Description = serde_json::from_value(row.try_get(3)?).with_context(invalid)?;
    description.check().with_context(invalid)?;
    Ok(Some(Table {
        name: name.to_owned(),
        owner: row.try_get(0)?,
        location: Location {
            user: row.try_get(1)?,
            path: row.try_get(2)?,
        },
        description,
    }))
}

pub async fn list(kernel: &Kernel) -> Result<Vec<[String; 5]>> {
    if !is_installed(kernel).await? {
        return Ok(Vec::new());
    }
    let rows = kernel.sql().query(LIST, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| std::array::from_fn(|index| row.get(index)))
        .collect())
}

/// The names of the tables that the caller can see, in order.
pub async fn names(kernel: &Kernel) -> Result<Vec<String>> {
    Ok(list(kernel)
        .await?
        .into_iter()
        .map(|[name, ..]| name)
        .collect())
}

pub async fn store(
    kernel: &Kernel,
    name: &str,
    location: &Location,
    description: &Description,
    replace: bool,
) -> Result<()> {
    let description = serde_json::to_value(description)?;
    let row: [&(dyn ToSql + Sync); 4] = [&name, &location.user, &location.path, &description];
    if kernel.sql().execute(INSERT, &row).await? == 1 {
        return Ok(());
    }
    if !replace {
        bail!(exists(name));
    }
    match kernel.sql().execute(REPLACE, &row).await? {
        0 => bail!(not_owner(name)),
        _ => Ok(()),
    }
}

pub async fn remove(kernel: &Kernel, name: &str) -> Result<()> {
    if !names(kernel).await?.iter().any(|found| found == name) {
        bail!(missing(name));
    }
    match kernel.sql().execute(REMOVE, &[&name]).await? {
        0 => bail!(not_owner(name)),
        _ => Ok(()),
    }
}

pub fn exists(name: &str) -> SqlError {
    SqlError::new(
        SqlState::DUPLICATE_TABLE,
        format!("file table {} already exists", excerpt(name)),
    )
    .hint("choose another name, or pass --replace if the table is yours")
}

pub fn missing(name: &str) -> SqlError {
    SqlError::new(
        SqlState::UNDEFINED_TABLE,
        format!("file table {} does not exist", excerpt(name)),
    )
    .hint("`dbos history table list` shows the tables that you can see")
}

fn not_owner(name: &str) -> SqlError {
    SqlError::new(
        SqlState::INSUFFICIENT_PRIVILEGE,
        format!("must be owner of file table {}", excerpt(name)),
    )
}
