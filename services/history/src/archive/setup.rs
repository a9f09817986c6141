//! Connects a database with its archive, and disconnects it.
//!
//! The archive is **on** while the cluster has the consumer that the manifest names. A rollback
//! leaves consumers alone, and a backup does not contain them. A restored copy therefore cannot
//! append to the archive of its original until an administrator enables that.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use tokio_postgres::Client;

use super::SERVICE;
use super::directory::{Cursors, MANIFEST, Manifest, Writer};
use super::fetch::column;
use crate::cli::Global;
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;

/// What a connection needs to know before it opens the archive.
pub struct Session {
    pub database_oid: i64,
    pub database: String,
    pub is_superuser: bool,
    pub has_purpose: bool,
    pub directory: Option<PathBuf>,
}

impl Session {
    pub async fn read(kernel: &Client) -> Result<Self> {
        let row = kernel.query_one(sql!("archive/session"), &[]).await?;
        let directory = match row.try_get(4)? {
            None => None,
            Some(false) => bail!(not_ready(
                "the table history.archive must belong to a superuser"
            )),
            Some(true) => {
                column::<String>(&kernel.query(sql!("archive/directory"), &[]).await?, 0)?.pop()
            }
        };
        Ok(Self {
            database_oid: row.try_get(0)?,
            database: row.try_get(1)?,
            is_superuser: row.try_get::<_, Option<bool>>(2)? == Some(true),
            has_purpose: row.try_get(3)?,
            directory: directory.map(PathBuf::from),
        })
    }

    pub fn root(&self) -> Result<&Path, SqlError> {
        self.directory.as_deref().ok_or_else(|| {
            not_ready(format!("the database {} has no archive", self.database))
                .hint("start one with `dbos history drain` or `dbos history serve`")
        })
    }
}

pub fn not_ready(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

pub struct Partition {
    pub id: i32,
    pub last: i64,
    /// None if the archive's consumer is not registered there.
    pub acknowledged: Option<i64>,
}

impl Partition {
    pub async fn all(kernel: &Client, manifest: &Manifest) -> Result<Vec<Self>> {
        let rows = kernel
            .query(sql!("archive/partitions"), &[&manifest.consumer])
            .await?;
        let partitions = rows.iter().map(|row| {
            Ok(Self {
                id: row.try_get(0)?,
                last: row.try_get(1)?,
                acknowledged: row.try_get(2)?,
            })
        });
        partitions.collect()
    }
}

pub fn is_on(partitions: &[Partition]) -> bool {
    partitions.iter().any(|p| p.acknowledged.is_some())
}

/// A superuser's connection.
pub struct Admin {
    kernel: Kernel,
    pub session: Session,
    default_directory: Option<PathBuf>,
}

impl Admin {
    pub async fn connect(global: &Global) -> Result<Self> {
        Self::of(global.connect().await?, global.cluster_dir.as_deref()).await
    }

    pub async fn of(kernel: Kernel, cluster_dir: Option<&Path>) -> Result<Self> {
        provenance::require_kernel(kernel.client().await?)?;
        let session = Session::read(kernel.sql()).await?;
        let denied = "only a superuser can manage the archive";
        ensure!(
            session.is_superuser,
            SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, denied)
        );
        // With a purpose, the feed would withhold values, and the archive would lack them for ever.
        if session.has_purpose {
            kernel
                .sql()
                .batch_execute(sql!("archive/no_purpose"))
                .await?;
        }
        let folder = match session.database.as_str() {
            "dbos" => "history".to_owned(),
            _ => format!("history-{}", session.database_oid),
        };
        let default_directory = cluster_dir.map(|dir| dir.join(folder));
        Ok(Self {
            kernel,
            session,
            default_directory,
        })
    }

    pub fn sql(&self) -> &Client {
        self.kernel.sql()
    }

    pub async fn writer(&self) -> Result<Writer> {
        Writer::open(self.session.root()?, self.session.database_oid).await
    }

    /// Refuses a restored copy, which would otherwise remove the events of its original.
    pub async fn require_own_archive(&self) -> Result<()> {
        let manifest = Manifest::read(self.session.root()?, self.session.database_oid)?;
        let partitions = self.partitions(&manifest).await?;
        let foreign = not_ready("another cluster feeds this archive").hint(
            "run the command there, or start an archive with `dbos history enable --directory NEW`",
        );
        ensure!(
            is_on(&partitions) || self.has_cursors(&manifest.cursors, &partitions).await?,
            foreign
        );
        Ok(())
    }

    pub async fn partitions(&self, manifest: &Manifest) -> Result<Vec<Partition>> {
        Partition::all(self.sql(), manifest).await
    }

    fn consumer_prefix(&self) -> String {
        format!("history-{}-", self.session.database_oid)
    }

    /// The consumers of this database's archives. A crash while enabling one can leave several.
    async fn consumers(&self) -> Result<Vec<String>> {
        column(
            &self
                .sql()
                .query(sql!("archive/consumers"), &[&self.consumer_prefix()])
                .await?,
            0,
        )
    }

    async fn drop_consumers(&self, except: Option<&String>) -> Result<()> {
        for name in self
            .consumers()
            .await?
            .iter()
            .filter(|name| Some(*name) != except)
        {
            self.sql()
                .execute(sql!("archive/drop_consumer"), &[name])
                .await?;
        }
        Ok(())
    }

    /// The directory of an existing archive. A rollback may have removed the row that names it.
    pub async fn find(&self, given: Option<&Path>) -> Result<Option<PathBuf>> {
        if self.session.directory.is_some() {
            return Ok(self.session.directory.clone());
        }
        let has_consumer = !self.consumers().await?.is_empty();
        let candidate = given.or(self.default_directory.as_deref());
        let found = candidate.filter(|root| root.join(MANIFEST).exists());
        let lost = not_ready("this database has an archive, but history.archive does not name it");
        let hint = "name its directory with `dbos history enable --directory PATH`";
        ensure!(found.is_some() || !has_consumer, lost.hint(hint));
        Ok(found.map(Path::to_owned))
    }

    /// Finds or creates the archive. Only if `is_explicit` does it change the directory, or turn on
    /// an archive that is off.
    pub async fn attach(&mut self, given: Option<&Path>, is_explicit: bool) -> Result<()> {
        let known = match given {
            Some(_) if is_explicit => None,
            _ => self.find(given).await?,
        };
        if let (Some(known), Some(given)) = (&known, given) {
            ensure!(
                known.canonicalize().ok() == given.canonicalize().ok(),
                elsewhere(known)
            );
        }
        let root = known
            .as_deref()
            .or(given)
            .or(self.default_directory.as_deref());
        let missing = not_ready("the archive needs a directory").hint("pass --directory PATH");
        let root = root.ok_or(missing)?;
        if known.is_none() {
            Writer::create(root, self.session.database_oid).await?;
        }
        let mut writer = Writer::open(root, self.session.database_oid).await?;
        let root = root.canonicalize()?;
        let may_enable = is_explicit || writer.manifest.consumer.is_none();
        let partitions = self.partitions(&writer.manifest).await?;
        if is_explicit {
            self.remember_earlier(&mut writer, &root, &partitions)
                .await?;
        }
        if may_enable || is_on(&partitions) {
            self.record(&root, is_explicit).await?;
        }
        if may_enable && !is_on(&partitions) {
            self.register(&mut writer, &partitions).await?;
        }
        if may_enable || is_on(&partitions) {
            self.drop_consumers(writer.manifest.consumer.as_ref())
                .await?;
            self.capture_jobs().await?;
        }
        self.session.directory = Some(root);
        Ok(())
    }

    /// Notes the directory that `root` replaces, unless another cluster has filled it.
    async fn remember_earlier(
        &self,
        writer: &mut Writer,
        root: &Path,
        partitions: &[Partition],
    ) -> Result<()> {
        let earlier = self
            .session
            .directory
            .as_ref()
            .or(self.default_directory.as_ref());
        if let Some(earlier) = earlier.filter(|earlier| *earlier != root)
            && let Ok(manifest) = Manifest::read(earlier, self.session.database_oid)
            && self.has_cursors(&manifest.cursors, partitions).await?
        {
            let known = &mut writer.manifest.earlier_directories;
            known.extend(manifest.earlier_directories);
            known.insert(earlier.clone());
            writer.commit()?;
        }
        Ok(())
    }

    async fn record(&self, root: &Path, may_replace: bool) -> Result<()> {
        let client = self.kernel.client().await?;
        provenance::SERVICE.migrate(client).await?;
        SERVICE.migrate(client).await?;
        let path = root.to_str().context("the directory's path is not UTF-8")?;
        let row = self
            .sql()
            .query_one(sql!("archive/set_directory"), &[&path, &may_replace])
            .await?;
        let recorded: &str = row.try_get(0)?;
        ensure!(recorded == path, elsewhere(recorded.as_ref()));
        Ok(())
    }

    /// Registers a new consumer, which turns the archive off for any other cluster.
    async fn register(&self, writer: &mut Writer, partitions: &[Partition]) -> Result<()> {
        let manifest = &mut writer.manifest;
        if manifest.cursors.is_empty() || !self.has_cursors(&manifest.cursors, partitions).await? {
            let mut own = Cursors::new();
            for (index, earlier) in manifest.earlier_cursors.iter().enumerate().rev() {
                if self.has_cursors(earlier, partitions).await? {
                    own = manifest.earlier_cursors.remove(index);
                    break;
                }
            }
            let replaced = std::mem::replace(&mut manifest.cursors, own);
            if !replaced.is_empty() {
                manifest.earlier_cursors.push(replaced);
            }
            manifest.foreign_until = manifest.segments.iter().map(|s| s.last_at).max();
        }
        let name = format!(
            "{}{}",
            self.consumer_prefix(),
            uuid::Uuid::new_v4().simple()
        );
        manifest.consumer = Some(name);
        let database = &self.session.database;
        manifest
            .database_name
            .get_or_insert_with(|| database.clone());
        self.acknowledge(manifest, partitions).await?;
        writer.commit()
    }

    /// False if the positions belong to the journals of another cluster.
    async fn has_cursors(&self, cursors: &Cursors, partitions: &[Partition]) -> Result<bool> {
        for (id, cursor) in cursors {
            if !partitions.iter().any(|partition| partition.id == *id) {
                return Ok(false);
            }
            let query = sql!("archive/has_event");
            let row = self
                .sql()
                .query_one(query, &[id, &cursor.position, &cursor.at])
                .await?;
            if !row.try_get::<_, bool>(0)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Also registers the consumer in the partitions that a repartitioning has added.
    pub async fn acknowledge(&self, manifest: &Manifest, partitions: &[Partition]) -> Result<()> {
        for partition in partitions {
            let position = manifest.position(partition.id);
            if partition.acknowledged < Some(position) {
                let query = sql!("archive/acknowledge");
                self.sql()
                    .execute(query, &[&manifest.consumer, &partition.id, &position])
                    .await?;
            }
        }
        Ok(())
    }

    /// One of the words of `jobs_state.sql`.
    pub async fn jobs_state(&self) -> Result<String> {
        Ok(self
            .sql()
            .query_one(sql!("archive/jobs_state"), &[])
            .await?
            .try_get(0)?)
    }

    /// Makes the scheduler pass on its expired jobs. It may have been installed after the archive.
    pub async fn capture_jobs(&self) -> Result<()> {
        if self.jobs_state().await? == "off" {
            self.sql().batch_execute(sql!("archive/jobs_on")).await?;
        }
        Ok(())
    }

    /// Stops keeping events and jobs for the archive. Its files stay.
    pub async fn disable(&self) -> Result<()> {
        // A drain in flight would register the consumer again. The directory may also be lost, and
        // that must not keep an administrator from releasing the journals.
        let _writer = self.writer().await.ok();
        self.drop_consumers(None).await?;
        Ok(self.sql().batch_execute(sql!("archive/jobs_off")).await?)
    }
}

fn elsewhere(root: &Path) -> SqlError {
    not_ready(format!(
        "the archive of this database is in {}",
        root.display()
    ))
    .hint("move that directory, and then run `dbos history enable --directory PATH`")
}
