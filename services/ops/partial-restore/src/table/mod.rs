//! Restores a table in one transaction: creates it, or replaces the rows of an existing one.

mod names;

use dbos_operation::{Failure, Progress, Result, notify};
use dbos_text::escape;
use tokio_postgres::error::SqlState;

use crate::columns::{Columns, Oids};
use crate::connection::Connection;
use crate::dump::{self, Definitions};
use crate::erasures::Destination;
use crate::rows::{self, Position};
use crate::{Backup, Copied, Count, Request, protection};
use names::Name;

const COLUMN_TYPES: &str = include_str!("../../sql/column_types.sql");
const DEPENDENTS: &str = include_str!("../../sql/dependents.sql");
const FOREIGN_KEYS: &str = include_str!("../../sql/foreign_keys.sql");
const RESET_PRIVILEGES: &str = include_str!("../../sql/reset_privileges.sql");
const SEQUENCES: &str = include_str!("../../sql/sequences.sql");
const IS_MARKED: &str =
    "SELECT $1::text::regclass::oid IN (SELECT table_oid FROM dbos.personal_tables)";
const ERASURES: &str = "governance.forgotten";

pub struct Plan {
    target: Connection,
    old: Name,
    new: Name,
    exists: bool,
    restores_access: bool,
}

impl Plan {
    pub async fn new(target: Connection, table: &str, request: &Request<'_>) -> Result<Self> {
        let old = Name::parse(&target, table, "public").await?;
        let new = Name::parse(&target, request.new_name.unwrap_or(table), &old.schema).await?;
        let (table, exists) = (&new.sql, target.has_relation(&new.sql).await?);
        if !exists {
            new.require_schema(&target).await?;
            dump::require_program().await?;
        } else if !request.replace {
            let hint = "pass --as with another name, or --replace to replace its rows";
            return Err(Failure::new(format!("{table} exists already")).hint(hint));
        } else if table == ERASURES || !new.is_table(&target).await? {
            return Err(Failure::new(format!(
                "the rows of {table} cannot be replaced"
            )));
        }
        Ok(Self {
            target,
            old,
            new,
            exists,
            restores_access: request.restores_access,
        })
    }

    pub async fn destination(&self) -> Result<Destination> {
        let oid = self
            .target
            .value("SELECT to_regclass($1::text)::oid", &[&self.new.sql])
            .await?;
        Ok(Destination {
            name: self.new.sql.clone(),
            oid,
            name_in_backup: self.old.sql.clone(),
        })
    }

    pub async fn copy(self, backup: &Backup<'_>) -> Result<Copied> {
        let (source, target) = (&backup.database, &self.target);
        if !self.old.is_table(source).await? {
            return Err(Failure::not_found(format!(
                "the backup has no table {}",
                self.old.sql
            )));
        }
        if !self.exists {
            protection::of_table(target, source, &self.old.sql, self.restores_access).await?;
        }
        let oids = if backup.is_of_target {
            Oids::Shared
        } else {
            Oids::Foreign
        };
        let columns = Columns::read(source, &self.old.sql, oids).await?;
        names::rename(source, target, &self.old, &self.new).await?;
        let rows = if self.exists {
            self.replace(source, &columns).await?
        } else {
            self.create(source, &columns).await?
        };
        let (old, new) = (&self.old.sql, &self.new.sql);
        if target.has_relation(old).await?
            && target.value(IS_MARKED, &[old]).await?
            && !target.value::<bool>(IS_MARKED, &[new]).await?
        {
            notify(format!(
                "warning: {new} lacks the marks of {old}, so `dbos forget` skips it: run `dbos governance mark`"
            ));
        }
        let progress = Progress::start("committing");
        // An erasure that starts after the check waits for the commit, and then finds the rows.
        if target.has_relation(ERASURES).await? {
            target
                .run(&format!("LOCK TABLE {ERASURES} IN SHARE MODE"))
                .await?;
        }
        backup.erasures.check().await?;
        target.publish("COMMIT").await?;
        progress.finish();
        Ok(Copied {
            restored_as: self.new.sql,
            replaced: self.exists,
            count: Count::Rows(rows),
        })
    }

    /// Leaves its transaction open.
    async fn create(&self, source: &Connection, columns: &Columns) -> Result<u64> {
        let (target, table) = (&self.target, &self.new.sql);
        let mut definitions = Definitions::read(source, Some(&self.new.dump_option())).await?;
        let mut withheld = Vec::new();
        if !self.restores_access {
            withheld = std::mem::take(&mut definitions.privileges);
        }
        definitions.check_roles(source, target).await?;
        // A trial without rows finds a missing type, function or parent before the long copy.
        target.run("BEGIN").await?;
        for statements in [&definitions.before_rows, &definitions.after_rows] {
            target.run_all(statements).await.map_err(|failure| {
                failure
                    .hint("first restore or create what the table needs, or restore its database")
            })?;
        }
        target.run("ROLLBACK; BEGIN").await?;
        target.run_all(&definitions.before_rows).await?;
        target.resolve_public_names().await?;
        let rows = rows::fill(source, target, table, columns).await?;
        let progress = Progress::start("building indexes and checking constraints");
        for statement in &definitions.after_rows {
            self.define(statement, &progress).await?;
        }
        for row in source.client.query(SEQUENCES, &[table]).await? {
            Position::read(source, row.get(1))
                .await?
                .write(target, row.get(1))
                .await?;
        }
        target
            .run_all(&target.texts(RESET_PRIVILEGES, &[table]).await?)
            .await?;
        target.run_all(&definitions.privileges).await?;
        for grant in withheld.iter().filter(|own| own.starts_with("GRANT ")) {
            let grant = escape::line(grant);
            progress.notify(format!("not restored without --restore-access: {grant}"));
        }
        if self.old.sql == *table {
            for object in source.texts(DEPENDENTS, &[table]).await? {
                progress.notify(format!("not restored: {object}, which used the table"));
            }
        }
        Ok(rows)
    }

    /// Parents that were deleted since the backup must not make their children unrecoverable.
    async fn define(&self, statement: &str, progress: &Progress) -> Result<()> {
        let target = &self.target;
        target.run("SAVEPOINT definition").await?;
        match target.client.batch_execute(statement).await {
            Err(error) if error.code() == Some(&SqlState::FOREIGN_KEY_VIOLATION) => {
                target.run("ROLLBACK TO definition").await?;
                target.run(&format!("{statement} NOT VALID")).await?;
                let key = error
                    .as_db_error()
                    .and_then(|own| own.constraint())
                    .unwrap_or_default();
                progress.notify(format!(
                    "the foreign key {key} is NOT VALID: some rows have no parent"
                ));
            }
            other => other?,
        }
        target.run("RELEASE definition").await
    }

    /// Leaves its transaction open. The table keeps its definition, so its views stay too.
    async fn replace(&self, source: &Connection, columns: &Columns) -> Result<u64> {
        let (target, table) = (&self.target, &self.new.sql);
        let hint = "restore the table with --as, and copy the rows that you need";
        target.run(&format!("BEGIN; LOCK TABLE {table}")).await?;
        if source.texts(COLUMN_TYPES, &[table]).await?
            != target.texts(COLUMN_TYPES, &[table]).await?
        {
            return Err(
                Failure::new(format!("{table} has other columns than in the backup")).hint(hint),
            );
        }
        if source.value(IS_MARKED, &[table]).await?
            && !target.value::<bool>(IS_MARKED, &[table]).await?
        {
            notify(format!(
                "{table} lacks the backup's marks: run `dbos governance mark`"
            ));
        }
        let keys = target.client.query(FOREIGN_KEYS, &[table]).await?;
        for key in &keys {
            target.run(key.get(0)).await?;
        }
        target.run("SET session_replication_role = replica").await?;
        target.run(&format!("TRUNCATE {table}")).await?;
        target.resolve_public_names().await?;
        let rows = rows::copy(source, target, table, columns).await?;
        target.run("SET session_replication_role = origin").await?;
        let _progress = Progress::start("checking foreign keys");
        for key in &keys {
            target
                .run(key.get(1))
                .await
                .map_err(|failure| failure.hint(hint))?;
        }
        let current = target.client.query(SEQUENCES, &[table]).await?;
        for old in source.client.query(SEQUENCES, &[table]).await? {
            let column: &str = old.get(0);
            if let Some(new) = current.iter().find(|own| own.get::<_, &str>(0) == column) {
                Position::read(source, old.get(1))
                    .await?
                    .advance(target, new.get(1))
                    .await?;
            }
        }
        Ok(rows)
    }
}
