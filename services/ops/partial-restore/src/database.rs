//! Restores a database under a temporary name, and then renames it.
//!
//! That name ends with the key of an advisory lock, which the command holds. A later restore drops
//! each such database whose lock is free.

use dbos_operation::{Failure, Interrupts, Progress, Result, notify};
use dbos_text::escape;
use provenance::governance::Session;

use crate::columns::{Columns, Oids};
use crate::connection::Connection;
use crate::dump::{self, Definitions};
use crate::rows::{self, Position};
use crate::{Backup, Copied, Count, Request, check_name, quoted};

const PREFIX: &str = "dbos_restoring_";
const RELATIONS: &str = include_str!("../sql/relations.sql");
const CLOSE: &str = include_str!("../sql/close_database.sql");
const FORMER_OIDS: &str = include_str!("../sql/former_oids.sql");
/// A materialized view's query must see the database's values of these.
const RESET_FORMATS: &str =
    "RESET search_path; RESET datestyle; RESET intervalstyle; RESET extra_float_digits";
const LOCK: &str = "SELECT pg_try_advisory_lock($1::int8)";

pub struct Plan {
    name: String,
    restores_access: bool,
}

impl Plan {
    pub async fn new(cluster: &Connection, name: &str, request: &Request<'_>) -> Result<Self> {
        let name = request.new_name.unwrap_or(name).to_owned();
        let hint = "pass --as with another name, or rename or drop the database first";
        check_name(&name)?;
        if request.replace {
            return Err(Failure::usage("--replace needs --table or --path").hint(hint));
        } else if name.starts_with(PREFIX)
            || name.contains('@')
            || ["template0", "template1"].contains(&&*name)
        {
            return Err(Failure::usage(format!("the name {name:?} is reserved")));
        } else if cluster.has_database(&name).await? {
            return Err(Failure::new(format!("the database {name:?} exists already")).hint(hint));
        }
        dump::require_program().await?;
        Ok(Self {
            name,
            restores_access: request.restores_access,
        })
    }

    pub async fn copy(self, backup: &Backup<'_>, cluster: &Connection) -> Result<Copied> {
        let mut definitions = Definitions::read(&backup.database, None).await?;
        definitions.check_roles(&backup.database, cluster).await?;
        let key = dbfs::posix::fresh_number();
        let staged = format!("{PREFIX}{key}");
        let create = rename(&mut definitions, &staged)?;
        // Each database has advisory locks of its own.
        let holder = cluster.database("dbos", "the running cluster").await?;
        drop_abandoned(&holder).await?;
        holder.value::<bool>(LOCK, &[&key]).await?;
        let mut interrupts = Interrupts::listen()?;
        cluster.run(&create).await?;
        let copied = async {
            let rows = interrupts
                .during(fill(
                    &backup.database,
                    cluster,
                    &staged,
                    &definitions,
                    self.restores_access,
                ))
                .await?;
            backup.erasures.check().await?;
            cluster
                .publish(&format!(
                    "ALTER DATABASE {staged} RENAME TO {}",
                    quoted(&self.name)
                ))
                .await?;
            Ok::<_, Failure>(Count::Rows(rows))
        };
        let count = copied.await;
        if count.is_err() && drop_staged(cluster, &staged).await.is_err() {
            notify(format!(
                "the next restore of a database drops the unfinished {staged}"
            ));
        }
        if count.is_ok() && !self.restores_access {
            notify(format!(
                "only its owner may connect to {0}, which has the privileges of the backup's time: \
                 check them, then GRANT CONNECT ON DATABASE {0}",
                escape::line(&quoted(&self.name))
            ));
        }
        Ok(Copied {
            restored_as: self.name,
            replaced: false,
            count: count?,
        })
    }
}

/// Makes the definitions name the database `staged`, and takes out the one that creates it.
fn rename(definitions: &mut Definitions, staged: &str) -> Result<String> {
    let Definitions {
        before_rows,
        privileges,
        ..
    } = definitions;
    let found = before_rows.iter().enumerate().find_map(|(at, own)| {
        let (name, _) = own
            .strip_prefix("CREATE DATABASE ")?
            .rsplit_once(" WITH TEMPLATE = ")?;
        Some((at, format!(" DATABASE {name} ")))
    });
    let (at, old) = found.ok_or_else(|| Failure::new("pg_dump has not defined the database"))?;
    let is_keywords = |text: &str| {
        text.chars()
            .all(|c| c.is_ascii_uppercase() || " ,".contains(c))
    };
    for statement in before_rows.iter_mut().chain(privileges) {
        if let Some((head, tail)) = statement.split_once(&old)
            && is_keywords(head)
        {
            *statement = format!("{head} DATABASE {staged} {tail}");
        }
    }
    Ok(before_rows.remove(at))
}

async fn fill(
    source: &Connection,
    cluster: &Connection,
    staged: &str,
    definitions: &Definitions,
    restores_access: bool,
) -> Result<u64> {
    let target = cluster.database(staged, "the running cluster").await?;
    target
        .run(&format!("REVOKE CONNECT ON DATABASE {staged} FROM PUBLIC"))
        .await?;
    let progress = Progress::start("creating objects");
    target.run_all(&definitions.before_rows).await?;
    // The temporary node holds its work, as every restored cluster does.
    target
        .run(&format!("ALTER DATABASE {staged} RESET dbos.held_before"))
        .await?;
    progress.finish();
    // The database now has its settings, such as the time zone, which only a new session takes.
    let target = cluster.database(staged, "the running cluster").await?;
    target.resolve_public_names().await?;
    let mut tables = Vec::new();
    for table in source.texts(RELATIONS, &[&"r"]).await? {
        let columns = Columns::read(source, &table, Oids::Recreated).await?;
        tables.push((table, columns));
    }
    let (naming, plain): (Vec<_>, Vec<_>) = tables
        .iter()
        .partition(|(_, columns)| columns.names_relations());
    let (indexes, after_rows): (Vec<_>, Vec<_>) = definitions
        .after_rows
        .iter()
        .cloned()
        .partition(|statement| !naming.is_empty() && dump::creates_index(statement));
    let mut count = 0;
    for (table, columns) in plain {
        count += rows::fill(source, &target, table, columns).await?;
    }
    // A `regclass` value may name an index.
    target.run_all(&indexes).await?;
    for (table, columns) in naming {
        count += rows::fill(source, &target, table, columns).await?;
    }
    for sequence in source.texts(RELATIONS, &[&"S"]).await? {
        Position::read(source, &sequence)
            .await?
            .write(&target, &sequence)
            .await?;
    }
    let _progress = Progress::start("building indexes and checking constraints");
    // A materialized view's query runs with its owner's privileges. Other roles get theirs only
    // after the policies exist.
    let (refreshes, others): (Vec<_>, Vec<_>) = after_rows
        .into_iter()
        .partition(|own| own.starts_with("REFRESH "));
    target.run_all(&others).await?;
    target
        .run(&format!(
            "BEGIN; GRANT CONNECT ON DATABASE {staged} TO PUBLIC"
        ))
        .await?;
    target.run_all(&definitions.privileges).await?;
    if !restores_access {
        target.run_all(&target.texts(CLOSE, &[]).await?).await?;
    }
    target.run("COMMIT").await?;
    target.run(RESET_FORMATS).await?;
    target.run_all(&refreshes).await?;
    record_former_oids(source, &target).await?;
    Ok(count)
}

async fn record_former_oids(source: &Connection, target: &Connection) -> Result<()> {
    let mut former = Session::of_cluster(&source.urls)
        .await?
        .former_oids()
        .await?;
    former.push(source.database_oid().await?.into());
    let main = target.database("dbos", "the running cluster").await?;
    main.run(FORMER_OIDS).await?;
    if !Session::of_cluster(&main.urls)
        .await?
        .trusts("dbos_backup.former_oids")
        .await?
    {
        return Err(Failure::new("a superuser must own the schema dbos_backup"));
    }
    let insert = "INSERT INTO dbos_backup.former_oids SELECT $1::int8, unnest($2::int8[]) ON CONFLICT DO NOTHING";
    main.client
        .execute(insert, &[&i64::from(target.database_oid().await?), &former])
        .await?;
    Ok(())
}

async fn drop_abandoned(holder: &Connection) -> Result<()> {
    for name in holder.databases().await? {
        if let Some(Ok(key)) = name.strip_prefix(PREFIX).map(str::parse::<i64>)
            && holder.value(LOCK, &[&key]).await?
        {
            drop_staged(holder, &name).await?;
        }
    }
    Ok(())
}

async fn drop_staged(cluster: &Connection, name: &str) -> Result<()> {
    cluster
        .run(&format!(
            "DROP DATABASE IF EXISTS {} WITH (FORCE)",
            quoted(name)
        ))
        .await
}
