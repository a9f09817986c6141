//! The panel with the text diff of one file of a branch.

use branches::text;
use futures::FutureExt;

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};
use crate::table::{Column, Limits, Table};

/// The parameters are the branch, the user, the path at the base and the path in the branch. The table
/// has a row for each line.
pub async fn run(database: &Database, params: &[Option<String>], limits: Limits) -> Result<Table> {
    let [Some(branch), Some(user), Some(old_path), Some(path)] = params else {
        return Err(Error::refused("the query has 4 parameters"));
    };
    let (stamp, name) = database
        .read(&Scope::default(), Purpose::Panel, |client| {
            let branch = branch.clone();
            async move { Ok(branches::locate(client, &branch).await?) }.boxed()
        })
        .await?;
    let base = Scope {
        at: Some(stamp.to_string()),
        ..Scope::default()
    };
    let inside = Scope {
        database: Some(name),
        ..Scope::default()
    };
    let (old, new) = (
        read(database, &base, user, old_path).await?,
        read(database, &inside, user, path).await?,
    );
    let diff = old
        .zip(new)
        .map(|(old, new)| text::unified(&old, &new))
        .unwrap_or_default();
    let mut table = Table::new(vec![Column {
        name: "line".into(),
        type_name: "text".into(),
    }]);
    diff.split_terminator('\n')
        .for_each(|line| table.push(vec![line.into()], limits));
    Ok(table)
}

async fn read(
    database: &Database,
    scope: &Scope,
    user: &str,
    path: &str,
) -> Result<Option<String>> {
    database
        .read(scope, Purpose::Panel, |client| {
            let (user, path) = (user.to_owned(), path.to_owned());
            async move { Ok(text::read(client, &user, &path).await?) }.boxed()
        })
        .await
}
