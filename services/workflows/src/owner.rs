//! Keeps a powerful role from running the code of the role that owns the workflow tables.
//!
//! A trigger, a default or a function in a view runs with the rights of the role that sends the
//! statement. `SET ROLE` is no protection, because that code can reset it. Only a connection that
//! has logged in as the owner is safe.

use tokio_postgres::Client;

use crate::error::Result;

/// Whose connection is about to use the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A person, who has chosen the tables. Only a superuser is kept from another role's tables.
    Person,
    /// A process that visits the tables of all applications by itself.
    Unattended,
}

/// The role as which `caller` must log in to use `schema`, or `None` if `client` will do.
pub async fn other_owner(client: &Client, schema: &str, caller: Caller) -> Result<Option<String>> {
    let sql = include_str!("../sql/other_owner.sql");
    let is_person = caller == Caller::Person;
    let row = client.query_opt(sql, &[&schema, &is_person]).await?;
    Ok(row.map(|row| row.try_get(0)).transpose()?)
}
