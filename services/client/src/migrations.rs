//! Versioned migrations of a service's tables and procedures.
//!
//! A migration is a numbered SQL file. It commits in one transaction with its row in the table
//! `service_migration`, so it is applied once, also by concurrent or interrupted installers.
//!
//! The procedures are loaded in the transaction of the last migration. The row of version 0 records
//! their hash, and the version of the program. An installer whose procedures have another hash loads
//! them again, so a change of a procedure needs no migration. With the same hash it creates only what
//! is missing, and so keeps a procedure that the user has replaced.
//!
//! A file named `comments.sql` among the procedures describes the service's objects. It counts for the
//! hash, so a changed comment needs no migration either.

use std::time::{Duration, Instant};

use crate::client::{Client, WAIT_FOR_CHANGE};
use crate::cluster::ServerKind;
use crate::error::{Class, Error, Result};
use crate::rows::{field, first_field, first_row};
use crate::version;

/// The name and the text of an SQL file.
pub type SqlFile = (&'static str, &'static str);

/// Stands for a version that changes no table. Clusters have recorded it, so the later ones keep
/// their numbers.
pub const NO_MIGRATION: SqlFile = ("", "");

/// The comments on the table `service_migration`. Only the scheduler loads them, so that the
/// installers of two services do not change the same object.
pub const MIGRATION_COMMENTS: SqlFile = (
    "services/client/sql/comments.sql",
    include_str!("../sql/comments.sql"),
);

const CREATE_RECORD: &str = include_str!("../sql/migration.sql");
/// The tests check the bodies. A node compiles each one when it is first called.
const UNCHECKED_BODIES: &str = "SET LOCAL check_function_bodies = off;\n";
/// A service keeps its users' rights in rows, which have their own past. Its new grants, policies and
/// procedures must therefore not close the older snapshots.
const UNDATED_RIGHTS: &str = "SET LOCAL dbos_rights.undated = on;\n";
/// A service has chosen its partition keys, and its client routes by them. During an upgrade, a
/// node may lack the setting.
const SPREAD_TABLES: &str = "SELECT set_config('dbos.layout', 'spread', true) \
    WHERE current_setting('dbos.layout', true) IS NOT NULL;\n";
const DEFINITION: &str = "CREATE OR REPLACE FUNCTION ";
const COMMENT: &str = "COMMENT ON ";
const FUNCTION_COMMENT: &str = "COMMENT ON FUNCTION ";
/// The objects whose names are in `$1`: the name, the schema, and whether the search path finds it.
const TABLES: &str = "SELECT relname::text, \
    (SELECT nspname::text FROM pg_namespace n WHERE n.oid = relnamespace), \
    pg_table_is_visible(oid) FROM pg_class WHERE relname::text = ANY ($1)";
const PROCEDURES: &str = "SELECT proname::text, \
    (SELECT nspname::text FROM pg_namespace n WHERE n.oid = pronamespace), \
    pg_function_is_visible(oid) FROM pg_proc WHERE proname::text = ANY ($1)";
/// The newest migration of the service `$1`, and the record of its procedures.
const RECORDED: &str = "SELECT coalesce(max(version), 0), max(file) FILTER (WHERE version = 0) \
    FROM service_migration WHERE service = $1";
/// Failed attempts at one migration that may be due to another installer.
const CONFLICTS_MAX: u32 = 5;
/// How long one migration is repeated while leaders change or its statements time out.
const PATIENCE: Duration = Duration::from_secs(300);
const PAUSE: Duration = Duration::from_secs(1);

/// The SQL of one service.
#[derive(Clone, Copy, Debug)]
pub struct Service {
    pub name: &'static str,
    /// The tables that the migrations create. If the user has dropped one, all migrations run
    /// again, so each must accept a schema that already has its changes.
    pub tables: &'static [&'static str],
    /// The migrations from version 1 on.
    pub migrations: &'static [SqlFile],
    /// Files in which each procedure starts a line with `CREATE OR REPLACE FUNCTION`. In a file
    /// named `comments.sql`, each comment starts a line with `COMMENT ON`.
    pub procedures: &'static [SqlFile],
    /// Procedures that users are invited to replace, each with the MD5 of a body that an earlier
    /// release installed. An installer renews such a procedure only if it has one of those bodies.
    pub replaceable: &'static [(&'static str, &'static str)],
}

/// What an installer finds.
struct Installed {
    /// The newest recorded migration, or 0.
    version: usize,
    lacks_a_table: bool,
    /// The recorded procedures are not this program's.
    has_other_procedures: bool,
    /// The definitions and comments of the procedures that do not exist.
    missing: String,
    /// The replaceable procedures that have no body of an earlier release.
    replaced: Vec<String>,
}

impl Service {
    /// Applies the pending migrations, and loads the procedures that are new or missing. Returns false
    /// if the service was up to date. Fails with 55000 if a newer program has installed the service.
    pub async fn migrate(&self, client: &Client) -> Result<bool> {
        let (mut changed, mut conflicts) = (false, 0);
        let mut progress = Instant::now();
        let mut found = self.inspect(client).await?;
        // An inspection reads the whole catalogue. If all migrations run in a row, one is enough.
        let mut runs_all = found.version == 0;
        loop {
            let Some((file, sql)) = self.next_step(&found)? else {
                return Ok(changed);
            };
            let result = Self::load(client, &sql).await;
            runs_all &= result.is_ok();
            match result {
                Ok(()) => (changed, conflicts, progress) = (true, 0, Instant::now()),
                Err(error) if is_conflict(&error) && conflicts < CONFLICTS_MAX => conflicts += 1,
                Err(error) if is_transient(&error) && progress.elapsed() < PATIENCE => {
                    tracing::warn!("{file} is repeated: {error}");
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) if is_transient(&error) => {
                    return Err(error.in_file(file).hint(
                        "the cluster is too slow or lacks a majority; `dbos up` or `dbos install` \
                         continues the installation",
                    ));
                }
                Err(error) if error.sqlstate() == Some(sqlstate::UNDEFINED_COLUMN) => {
                    return Err(error.in_file(file).hint(format!(
                        "the {} service needs the table names {}; if one of your tables has such \
                         a name, rename it with ALTER TABLE ... RENAME TO",
                        self.name,
                        self.tables.join(", ")
                    )));
                }
                Err(error) => return Err(error.in_file(file)),
            }
            if !runs_all {
                let before = found.version;
                found = self.inspect(client).await?;
                if found.version != before {
                    // Another installer has applied that migration, and may win the next one too.
                    (conflicts, progress) = (0, Instant::now());
                }
            } else if found.version + 1 < self.migrations.len() {
                found.version += 1;
            } else {
                return Ok(true);
            }
        }
    }

    /// As [`Service::migrate`], and also restores procedures that the user has replaced.
    pub async fn install(&self, client: &Client) -> Result<()> {
        self.migrate(client).await?;
        client.install_schema(self.procedures).await
    }

    /// As [`Service::migrate`], for a service that changes the objects of another. If the query
    /// `in_force` then returns false, all files run again in one transaction.
    pub async fn enforce(&self, client: &Client, in_force: &str) -> Result<bool> {
        let migrated = self.migrate(client).await?;
        if first_field(&client.read_all(in_force, &[]).await?)? {
            return Ok(migrated);
        }
        let files = self.migrations.iter().chain(self.procedures);
        let texts: Vec<&str> = files.map(|(_, sql)| *sql).collect();
        Self::load(client, &texts.join("\n")).await?;
        Ok(true)
    }

    /// Runs definitions of a service in one transaction.
    pub async fn load(client: &Client, sql: &str) -> Result<()> {
        client
            .script(&format!("{UNDATED_RIGHTS}{SPREAD_TABLES}{sql}"))
            .await
    }

    /// Fails with 42P01 unless all tables of the service exist. It needs no privilege on them.
    pub async fn require_tables(&self, client: &Client) -> Result<()> {
        let sql = "SELECT count(name::regclass) FROM unnest($1::text[]) name";
        client.read_all(sql, &[&self.tables]).await.map(drop)
    }

    async fn inspect(&self, client: &Client) -> Result<Installed> {
        let wanted = [self.tables, &["service_migration"]].concat();
        let tables = existing(client, TABLES, &wanted).await?;
        let has_table = |name: &str| tables.iter().any(|table| table == name);
        let mut version = 0;
        let mut has_other_procedures = !self.procedures.is_empty();
        if has_table("service_migration") {
            let rows = client.read_all(RECORDED, &[&self.name]).await?;
            version = usize::try_from(first_field::<i32>(&rows)?).unwrap_or(0);
            if let Some(record) = field::<Option<&str>>(first_row(&rows)?, 1)? {
                has_other_procedures = self.differs_from(record)?;
            }
        }
        let loads_all = version < self.migrations.len() || has_other_procedures;
        Ok(Installed {
            version,
            lacks_a_table: !self.tables.iter().all(|table| has_table(table)),
            has_other_procedures,
            missing: if loads_all {
                String::new()
            } else {
                self.missing(client).await?
            },
            replaced: self.replaced(client).await?,
        })
    }

    fn procedures_hash(&self) -> String {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for (_, sql) in self.procedures {
            hash.update(sql.as_bytes());
        }
        format!("{:016x}", hash.digest())
    }

    /// True if `record`, which is `procedures HASH of VERSION`, has another hash. Procedures never go
    /// back to those of an older program.
    fn differs_from(&self, record: &str) -> Result<bool> {
        let mut words = record.split(' ');
        if words.nth(1) == Some(&self.procedures_hash()) {
            return Ok(false);
        }
        let installer = words.next_back().unwrap_or_default();
        if version::numbers(installer) > version::numbers(version::OWN) {
            return Err(too_new(format!(
                "the {} service has the procedures of dbos {installer}, but this program is {}",
                self.name,
                version::OWN
            )));
        }
        Ok(true)
    }

    /// Loads all procedures and comments but those of the replaced procedures, and records that.
    fn load_procedures(&self, found: &Installed) -> String {
        if self.procedures.is_empty() {
            return String::new();
        }
        let mut sql = format!(
            "INSERT INTO service_migration (service, version, file) \
             VALUES ('{}', 0, 'procedures {} of {}') \
             ON CONFLICT (service, version) DO UPDATE SET file = excluded.file, applied_at = now();\n",
            self.name,
            self.procedures_hash(),
            version::OWN
        );
        let all = self.procedures.iter().flat_map(|(_, sql)| definitions(sql));
        let is_renewed = |(name, _): &(&str, &str)| !found.replaced.iter().any(|kept| kept == name);
        sql.extend(all.filter(is_renewed).map(|(_, text)| format!("{text}\n")));
        // One statement costs less than hundreds.
        sql += "DO $comments$ BEGIN\n";
        sql.extend(
            self.comments()
                .filter(is_renewed)
                .map(|(_, text)| format!("{text}\n")),
        );
        sql += "END $comments$;\n";
        sql
    }

    /// The text of each comment, after the name of its function. Any other comment has an empty name.
    fn comments(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let files = self.procedures.iter();
        let files = files.filter(|(file, _)| file.ends_with("comments.sql"));
        let comments = files.flat_map(|(_, sql)| statements(sql, COMMENT));
        comments.map(|text| (name_after(FUNCTION_COMMENT, text), text))
    }

    async fn missing(&self, client: &Client) -> Result<String> {
        let is_kernel = client.kind() == ServerKind::KernelDb;
        let files = self.procedures.iter();
        // The kernel has this function built in.
        let files = files.filter(|file| !is_kernel || file.0 != WAIT_FOR_CHANGE.0);
        let mut procedures: Vec<_> = files.flat_map(|(_, sql)| definitions(sql)).collect();
        let names: Vec<&str> = procedures.iter().map(|(name, _)| *name).collect();
        let present = existing(client, PROCEDURES, &names).await?;
        procedures.retain(|(name, _)| !present.iter().any(|found| found == name));
        let is_missing = |name: &str| procedures.iter().any(|(missing, _)| *missing == name);
        let comments: Vec<_> = self
            .comments()
            .filter(|(name, _)| is_missing(name))
            .collect();
        Ok(procedures
            .iter()
            .chain(&comments)
            .map(|(_, sql)| format!("{sql}\n"))
            .collect())
    }

    async fn replaced(&self, client: &Client) -> Result<Vec<String>> {
        if self.replaceable.is_empty() {
            return Ok(Vec::new());
        }
        let (names, bodies): (Vec<&str>, Vec<&str>) = self.replaceable.iter().copied().unzip();
        let sql = "SELECT proname::text FROM pg_proc WHERE proname::text = ANY ($1) \
                   AND pg_function_is_visible(oid) AND md5(prosrc) <> ALL ($2)";
        let rows = client.read_all(sql, &[&names, &bodies]).await?;
        rows.iter().map(|row| field(row, 0)).collect()
    }

    /// The next transaction and the name of its file, or `None` if the service is up to date.
    fn next_step(&self, found: &Installed) -> Result<Option<(&'static str, String)>> {
        let (name, newest) = (self.name, self.migrations.len());
        if found.version > newest {
            return Err(too_new(format!(
                "the {name} service has schema version {}, but this program knows only {newest}",
                found.version
            )));
        }
        let start_over = found.version == newest && found.lacks_a_table;
        let applied = if start_over { 0 } else { found.version };
        let Some((file, migration)) = self.migrations.get(applied) else {
            let sql = if found.has_other_procedures {
                format!("{UNCHECKED_BODIES}{}", self.load_procedures(found))
            } else {
                found.missing.clone()
            };
            return Ok((!sql.is_empty()).then_some((name, sql)));
        };
        let mut sql = format!("{CREATE_RECORD}{UNCHECKED_BODIES}");
        if start_over {
            sql += &format!("DELETE FROM service_migration WHERE service = '{name}';\n");
        }
        // The primary key makes a concurrent installer wait here, and then fail.
        let version = applied + 1;
        sql += &format!(
            "INSERT INTO service_migration (service, version, file) \
             VALUES ('{name}', {version}, '{file}');\n{migration}\n"
        );
        if version == newest {
            sql += &self.load_procedures(found);
        }
        Ok(Some((file, sql)))
    }
}

fn too_new(message: String) -> Error {
    Error::request(message)
        .sqlstate_is(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE)
        .hint("use a newer version of this program")
}

/// The names by which the objects of `names` that exist can be written. A name may have a schema.
async fn existing(client: &Client, query: &str, names: &[&str]) -> Result<Vec<String>> {
    let mut found = Vec::new();
    if names.is_empty() {
        return Ok(found);
    }
    let unqualified: Vec<&str> = names
        .iter()
        .map(|name| name.split_once('.').map_or(*name, |(_, last)| last))
        .collect();
    for row in client.read_all(query, &[&unqualified]).await? {
        let name: String = field(&row, 0)?;
        let schema: String = field(&row, 1)?;
        found.push(format!("{schema}.{name}"));
        // PostgreSQL returns NULL for an object that has just been dropped.
        if field::<Option<bool>>(&row, 2)? == Some(true) {
            found.push(name);
        }
    }
    Ok(found)
}

/// The name and the text of each procedure in a file.
fn definitions(sql: &str) -> Vec<(&str, &str)> {
    let texts = statements(sql, DEFINITION).into_iter();
    texts
        .map(|text| (name_after(DEFINITION, text), text))
        .collect()
}

/// The parts of a file from each line that starts with `keywords` up to the next such line.
fn statements<'a>(sql: &'a str, keywords: &str) -> Vec<&'a str> {
    let starts = sql.match_indices(keywords).map(|(start, _)| start);
    let starts = starts.filter(|start| *start == 0 || sql[..*start].ends_with('\n'));
    let bounds: Vec<usize> = starts.chain([sql.len()]).collect();
    bounds.windows(2).map(|at| &sql[at[0]..at[1]]).collect()
}

/// The function that a statement names after `keywords`. It is empty for another statement.
fn name_after<'a>(keywords: &str, statement: &'a str) -> &'a str {
    let signature = statement.strip_prefix(keywords).unwrap_or_default();
    signature.split('(').next().unwrap_or_default()
}

/// True if the error can mean that another installer did the same step first.
fn is_conflict(error: &Error) -> bool {
    let conflicts = [
        sqlstate::UNIQUE_VIOLATION,
        sqlstate::SERIALIZATION_FAILURE,
        sqlstate::DEADLOCK_DETECTED,
        sqlstate::DUPLICATE_TABLE,
        sqlstate::DUPLICATE_OBJECT,
        sqlstate::DUPLICATE_FUNCTION,
    ];
    error
        .sqlstate()
        .is_some_and(|code| conflicts.contains(&code))
}

/// True if a slow or failing machine can cause the error. An unknown outcome is safe too, because
/// the next attempt first reads which migrations have committed.
fn is_transient(error: &Error) -> bool {
    match error.sqlstate() {
        Some(sqlstate::QUERY_CANCELED) => true,
        Some(sqlstate::CONFIGURATION_LIMIT_EXCEEDED) => false,
        _ => matches!(error.class(), Class::Retry | Class::Unknown),
    }
}
