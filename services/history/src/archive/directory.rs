//! The archive's directory: its manifest, its lock, and the commit of a change.
//!
//! All files are in `segments/`. Each public table also has a folder with a hard link to each
//! committed file, so that a glob finds no row twice and no partial file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use datafusion::arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};

use super::segment::{Segment, Table};

pub const SEGMENTS: &str = "segments";
pub const MANIFEST: &str = "manifest.json";
const LOCK: &str = "archive.lock";
const FORMAT: u32 = 1;
/// How long a replaced file stays for the queries that are running.
const GRACE_S: i64 = 900;

/// The last event that the drain has taken from a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cursor {
    pub position: i64,
    pub at: i64,
}

/// By partition.
pub type Cursors = BTreeMap<i32, Cursor>;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    pub database_oid: i64,
    /// The database's name when the drain last reached the end of the feed.
    pub database_name: Option<String>,
    /// Only the cluster that has this consumer of the change feed may append.
    pub consumer: Option<String>,
    pub cursors: Cursors,
    /// Those of the clusters that have fed the archive before. One of them may take it back.
    #[serde(default)]
    pub earlier_cursors: Vec<Cursors>,
    pub retention_s: Option<u32>,
    /// Retention has removed events up to this time.
    pub removed_until: Option<i64>,
    /// The events up to this time come from another cluster, whose oids may mean other tables.
    pub foreign_until: Option<i64>,
    /// The archives that this one has replaced. An erasure covers those that still exist.
    pub earlier_directories: BTreeSet<PathBuf>,
    pub segments: Vec<Segment>,
    /// When each segment was replaced whose files still exist, in seconds since 1970.
    replaced: BTreeMap<String, i64>,
}

impl Manifest {
    pub fn read(root: &Path, database_oid: i64) -> Result<Self> {
        let (path, shown) = (root.join(MANIFEST), root.display());
        let text =
            fs::read(&path).with_context(|| format!("cannot open the archive in {shown}"))?;
        let parsed = serde_json::from_slice(&text);
        let manifest: Self = parsed.with_context(|| format!("{} is damaged", path.display()))?;
        ensure!(
            manifest.format == FORMAT,
            "the archive in {shown} needs a newer dbos-history"
        );
        ensure!(
            manifest.database_oid == database_oid,
            "{shown} holds the archive of another database"
        );
        Ok(manifest)
    }

    pub fn position(&self, partition: i32) -> i64 {
        self.cursors
            .get(&partition)
            .map_or(0, |cursor| cursor.position)
    }
}

/// The right to change the archive (H2). Dropping it without a commit changes nothing.
pub struct Writer {
    pub root: PathBuf,
    pub manifest: Manifest,
    _lock: File,
}

impl Writer {
    /// Waits for the lock, and completes what an interrupted writer has left.
    pub async fn open(root: &Path, database_oid: i64) -> Result<Self> {
        let writer = Self {
            _lock: lock(root).await?,
            manifest: Manifest::read(root, database_oid)?,
            root: root.to_owned(),
        };
        writer.apply()?;
        Ok(writer)
    }

    /// Makes an empty archive, unless the directory holds one.
    pub async fn create(root: &Path, database_oid: i64) -> Result<()> {
        let shown = root.display();
        create_folder(root)?;
        let found = list(root)?;
        let is_ours = found.is_empty() || found.contains(&root.join(LOCK));
        ensure!(is_ours, "{shown} is neither empty nor an archive");
        let _lock = lock(root).await?;
        if root.join(MANIFEST).try_exists()? {
            return Ok(());
        }
        for folder in Table::PUBLIC.map(Table::name).into_iter().chain([SEGMENTS]) {
            create_folder(&root.join(folder))?;
            let is_empty = list(&root.join(folder))?.is_empty();
            ensure!(is_empty, "the archive in {shown} has lost its {MANIFEST}");
        }
        sync(root.parent().unwrap_or(root))?;
        let manifest = Manifest {
            format: FORMAT,
            database_oid,
            ..Manifest::default()
        };
        save(root, &manifest)
    }

    /// Writes a segment of `events`, which takes the place of the segments `old` at the commit.
    pub fn replace(&mut self, old: &[Segment], events: &RecordBatch) -> Result<()> {
        self.manifest
            .segments
            .extend(Segment::write(&self.root, events)?);
        old.iter().for_each(|segment| self.remove(segment));
        Ok(())
    }

    pub fn remove(&mut self, segment: &Segment) {
        self.manifest.segments.retain(|own| own.id != segment.id);
        let now = chrono::Utc::now().timestamp();
        self.manifest.replaced.insert(segment.id.clone(), now);
    }

    /// Makes the next commit delete the files of all replaced segments.
    pub fn end_grace(&mut self) {
        self.manifest.replaced.clear();
    }

    pub fn commit(&mut self) -> Result<()> {
        self.manifest.replaced.retain(|_, at| is_in_grace(*at));
        self.manifest
            .segments
            .sort_by_key(|segment| segment.last_at);
        sync(&self.root.join(SEGMENTS))?;
        save(&self.root, &self.manifest)?;
        self.apply()
    }

    /// Makes the folders agree with the manifest.
    fn apply(&self) -> Result<()> {
        // The last writer may have died before it made its manifest durable.
        sync(&self.root)?;
        let Manifest {
            segments, replaced, ..
        } = &self.manifest;
        for table in Table::PUBLIC {
            let folder = self.root.join(table.name());
            let having = segments.iter().filter(|s| s.files.contains_key(&table));
            let link = |segment: &Segment| folder.join(format!("{}.parquet", segment.id));
            let wanted: BTreeMap<_, _> = having.map(|s| (link(s), s)).collect();
            let found = sweep(&folder, |path| wanted.contains_key(path))?;
            for (link, segment) in wanted.iter().filter(|(link, _)| !found.contains(*link)) {
                let linked = fs::hard_link(segment.path(&self.root, table), link);
                linked.with_context(|| format!("cannot create the link {}", link.display()))?;
            }
        }
        let waiting = replaced.iter().filter(|(_, at)| is_in_grace(**at));
        let ids = segments
            .iter()
            .map(|s| &s.id)
            .chain(waiting.map(|(id, _)| id));
        let ids: BTreeSet<&str> = ids.map(String::as_str).collect();
        sweep(&self.root.join(SEGMENTS), |path| {
            id_of(path).is_some_and(|id| ids.contains(id))
        })?;
        Ok(())
    }
}

fn is_in_grace(replaced_at: i64) -> bool {
    chrono::Utc::now().timestamp() - replaced_at < GRACE_S
}

/// The segment to which a file belongs by its name.
fn id_of(path: &Path) -> Option<&str> {
    let stem = path.file_stem()?.to_str()?;
    (stem.len() == 32 && stem.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(stem)
}

/// Deletes the files of segments that are not wanted. Returns what the folder held before.
fn sweep(folder: &Path, is_wanted: impl Fn(&Path) -> bool) -> Result<BTreeSet<PathBuf>> {
    let found = list(folder)?;
    let is_stale = |path: &&PathBuf| id_of(path).is_some() && !is_wanted(path);
    let stale: Vec<_> = found.iter().filter(is_stale).collect();
    for path in &stale {
        fs::remove_file(path).with_context(|| format!("cannot delete {}", path.display()))?;
    }
    if !stale.is_empty() {
        sync(folder)?;
    }
    Ok(found)
}

fn save(root: &Path, manifest: &Manifest) -> Result<()> {
    let (draft, text) = (root.join("manifest.new"), serde_json::to_vec(manifest)?);
    let saved = create_file(&draft).and_then(|mut file| {
        file.write_all(&text)?;
        file.sync_all()?;
        // H1: this is the commit.
        fs::rename(&draft, root.join(MANIFEST))
    });
    saved.with_context(|| format!("cannot write {}", draft.display()))
}

async fn lock(root: &Path) -> Result<File> {
    let mut options = OpenOptions::new();
    let opened = options
        .append(true)
        .create(true)
        .mode(0o600)
        .open(root.join(LOCK));
    let file = opened.with_context(|| format!("cannot open the archive in {}", root.display()))?;
    let locked = tokio::task::spawn_blocking(|| file.lock().map(|()| file)).await?;
    locked.with_context(|| format!("cannot lock the archive in {}", root.display()))
}

/// Creates a file that those may read who may list its folder.
pub fn create_file(path: &Path) -> io::Result<File> {
    let mode = path.parent().unwrap_or(path).metadata()?.mode() & 0o644;
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(path)
}

fn create_folder(path: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("cannot create {}", path.display()))
}

fn list(folder: &Path) -> Result<BTreeSet<PathBuf>> {
    let paths = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    paths.with_context(|| format!("cannot list {}", folder.display()))
}

fn sync(folder: &Path) -> Result<()> {
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.with_context(|| format!("cannot sync {}", folder.display()))
}
