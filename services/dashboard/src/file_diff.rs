//! The panels that compare the texts of one file of a branch.

use branches::text;
use futures::FutureExt;

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};
use crate::table::{Column, Limits, Table};

/// The unchanged lines that a conflict shows before and after a changed one.
const CONTEXT: usize = 20;

/// The lines of a unified diff. The parameters are the branch, the user, the path at the base and the
/// path in the branch.
pub async fn unified(
    database: &Database,
    params: &[Option<String>],
    limits: Limits,
) -> Result<Table> {
    let [Some(branch), Some(user), Some(old_path), Some(path)] = params else {
        return Err(Error::refused("the query has 4 parameters"));
    };
    let [base, inside] = locate(database, branch).await?;
    let old = read(database, &base, user, old_path).await?;
    let new = read(database, &inside, user, path).await?;
    let diff = old
        .zip(new)
        .map(|(old, new)| text::unified(&old, &new))
        .unwrap_or_default();
    let mut table = Table::new(vec![Column::text("line")]);
    diff.split_terminator('\n')
        .for_each(|line| table.push(vec![line.into()], limits));
    Ok(table)
}

/// The lines of the base, the branch and the trunk around their differences. The parameters are the
/// branch, the user and the path.
pub async fn sides(
    database: &Database,
    params: &[Option<String>],
    limits: Limits,
) -> Result<Table> {
    let [Some(branch), Some(user), Some(path)] = params else {
        return Err(Error::refused("the query has 3 parameters"));
    };
    let [base, inside] = locate(database, branch).await?;
    let columns = ["side", "number", "line", "is_changed"];
    let mut table = Table::new(columns.map(Column::text).into());
    let texts = [
        read(database, &base, user, path).await?,
        read(database, &inside, user, path).await?,
        read(database, &Scope::default(), user, path).await?,
    ];
    let [Some(base), Some(ours), Some(theirs)] = texts else {
        return Ok(table);
    };
    let [mut of_base, of_ours] = text::differing_lines(&base, &ours, CONTEXT);
    let [also_of_base, of_theirs] = text::differing_lines(&base, &theirs, CONTEXT);
    for (index, differs) in also_of_base {
        *of_base.entry(index).or_default() |= differs;
    }
    for (side, content, shown) in [
        ("base", base, of_base),
        ("branch", ours, of_ours),
        ("trunk", theirs, of_theirs),
    ] {
        let lines = text::lines(&content);
        for (index, differs) in shown {
            let line = lines[index].trim_end_matches(['\r', '\n']);
            let row = vec![side.into(), (index + 1).into(), line.into(), differs.into()];
            table.push(row, limits);
        }
    }
    Ok(table)
}

/// The scopes of the branch's base and of the branch.
async fn locate(database: &Database, branch: &str) -> Result<[Scope; 2]> {
    let (stamp, name) = database
        .read(&Scope::default(), Purpose::Panel, |client| {
            let branch = branch.to_owned();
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
    Ok([base, inside])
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
