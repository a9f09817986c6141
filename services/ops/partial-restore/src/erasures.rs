//! The erasures that the running cluster knows, and that the store may lack.
//!
//! The temporary node repeats them, so an erased value never reaches the running cluster.

use std::collections::HashSet;

use dbos_operation::{Failure, Result, TRY_AGAIN, cannot, db};
use kernel_api::records::Erasure;
use provenance::governance::Session;

use crate::connection::Connection;

const IS_PENDING: &str = "SELECT count(*) > 0 FROM governance.forgotten WHERE erasure IS NULL";

/// The table that gets the rows. Its marks apply to them, whatever the backup calls their table.
pub struct Destination {
    pub name: String,
    pub oid: Option<u32>,
    pub name_in_backup: String,
}

impl Destination {
    fn extend(&self, erasure: &mut Erasure) {
        let mut marks = erasure.tables.clone();
        marks.retain(|own| {
            own.name != self.name_in_backup && (own.name == self.name || Some(own.oid) == self.oid)
        });
        for mut own in marks {
            (own.oid, own.name) = (0, self.name_in_backup.clone());
            erasure.tables.push(own);
        }
    }
}

pub struct Erasures<'a> {
    cluster: &'a Connection,
    /// The name of the part's database in the backup.
    database: &'a str,
    /// Its oid in the backup, once that is known.
    oid: Option<u32>,
    destination: Option<Destination>,
    pub known: Vec<Erasure>,
}

impl<'a> Erasures<'a> {
    pub async fn read(
        cluster: &'a Connection,
        database: &'a str,
        destination: Option<Destination>,
    ) -> Result<Self> {
        let mut erasures = Self {
            cluster,
            database,
            oid: None,
            destination,
            known: Vec::new(),
        };
        erasures.known = erasures.missing().await?;
        Ok(erasures)
    }

    /// Returns true if the restored `database` lacks erasures, and must be restored again.
    pub async fn catch_up(&mut self, database: &Connection) -> Result<bool> {
        self.oid = Some(database.database_oid().await?);
        let missing = self.missing().await?;
        self.known.extend_from_slice(&missing);
        Ok(!missing.is_empty())
    }

    /// Fails if a subject was forgotten during the copy.
    pub async fn check(&self) -> Result<()> {
        if self.missing().await?.is_empty() {
            return Ok(());
        }
        let message = "a subject was forgotten during the restore, so nothing was restored";
        Err(Failure::with_code(TRY_AGAIN, message).hint("run the same command again"))
    }

    async fn missing(&self) -> Result<Vec<Erasure>> {
        let mut all = Vec::new();
        for name in self.cluster.databases().await? {
            match self.of_database(&name).await {
                Ok(erasures) => all.extend(erasures),
                Err(failure) if self.cluster.has_database(&name).await? => return Err(failure),
                Err(_) => {}
            }
        }
        let key = |own: &Erasure| (own.database_oid, own.erased_at_us, own.subject.clone());
        let mut seen: HashSet<_> = self.known.iter().map(key).collect();
        all.retain(|own| {
            self.oid.is_none_or(|oid| oid == own.database_oid) && seen.insert(key(own))
        });
        Ok(all)
    }

    async fn of_database(&self, name: &str) -> Result<Vec<Erasure>> {
        let urls = db::in_database(self.cluster.urls.clone(), name);
        let (mut session, mut erasures) = (Session::of_cluster(&urls).await?, Vec::new());
        if !session.trusts("governance.forgotten").await? {
            return Ok(erasures);
        }
        let is_namesake = name == self.database;
        if is_namesake && session.value(IS_PENDING, &[]).await? {
            let message = format!("an erasure in the database {name:?} is unfinished");
            return Err(Failure::with_code(TRY_AGAIN, message)
                .hint("wait for `dbos forget`, or run it again"));
        }
        for json in session.erasures().await? {
            let mut erasure: Erasure =
                serde_json::from_str(&json).map_err(cannot("read governance.forgotten"))?;
            // The database may have been dropped and created again since the backup.
            if is_namesake && let Some(oid) = self.oid {
                erasure.database_oid = oid;
            }
            if is_namesake && let Some(destination) = &self.destination {
                destination.extend(&mut erasure);
            }
            erasures.push(erasure);
        }
        Ok(erasures)
    }
}
