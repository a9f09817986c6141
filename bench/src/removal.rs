//! Removes a benchmark's user from the file system: there may be a million empty files, of which each would be a transaction.

use dbfs::Tree;
use dbos_client::{Client, field};
use futures::stream::{self, TryStreamExt};

use crate::files::DIRECTORY;

/// Files deleted at the same time: a transaction reads all blocks of one.
const DELETED_AT_ONCE: usize = 8;
/// With their blocks, so one by one.
const WITH_CONTENT: &str = "SELECT parent, name FROM directory WHERE home = $1 AND user_name = $2 AND kind <> 0 AND size > 0";
/// A transaction has a bound: names up to this one are removed by the next statement.
const NAME: &str = "SELECT name FROM directory WHERE home = $1 AND user_name = $2 AND parent = $3 \
    ORDER BY name OFFSET 2000 LIMIT 1";
const UP_TO: &str =
    "DELETE FROM directory WHERE home = $1 AND user_name = $2 AND parent = $3 AND name <= $4";
const REST: &str = "DELETE FROM directory WHERE home = $1 AND user_name = $2";
const USER: &str = "DELETE FROM fs_user WHERE user_name = $1";

pub(crate) async fn of_user(client: &Client, tree: &Tree, user: String) -> anyhow::Result<()> {
    let home = tree.home();
    let files = client.read(home, WITH_CONTENT, &[&home, &user]).await?;
    stream::iter(files.into_iter().map(Ok))
        .try_for_each_concurrent(DELETED_AT_ONCE, |row| async move {
            let (parent, name): (String, String) = (field(&row, 0)?, field(&row, 1)?);
            let path = format!("{}/{name}", parent.trim_end_matches('/'));
            tree.delete(&path).await
        })
        .await?;
    while let Some(row) = client
        .read(home, NAME, &[&home, &user, &DIRECTORY])
        .await?
        .first()
    {
        let name: String = field(row, 0)?;
        client
            .call(home, UP_TO, &[&home, &user, &DIRECTORY, &name])
            .await?;
    }
    client.call(home, REST, &[&home, &user]).await?;
    client.call(user.as_str(), USER, &[&user]).await?;
    // What was under way when a run was given up may have made a file since.
    client.call(home, REST, &[&home, &user]).await?;
    Ok(())
}
