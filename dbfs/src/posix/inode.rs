//! Reading and changing an inode's attributes and extended attributes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dbos_client::{Error, FromSql, PartitionKey, Result, Row, Rows, field, first_field};

use super::Volume;
use super::content::check_size;
use crate::Kind;

/// The inode number of the root directory.
pub const ROOT: i64 = -1;

pub(super) const COLUMNS: &str = "file_id, kind, parent, name, size, block_size, version, mode, uid, gid, \
    device, links, blocks, xattrs, created_at, accessed_at, accessed_ns, modified_at, modified_ns, changed_at";
const ROOT_COLUMNS: &str = "(-1)::int8 AS a, 0 AS b, ''::text AS c, ''::text AS d, 0::int8 AS e, 65536 AS f, \
    0::int8 AS g, mode, uid, gid, 0::int8 AS h, 1 AS i, 0::int8 AS j, xattrs, created_at, accessed_at, \
    accessed_ns, modified_at, modified_ns, changed_at";
pub(super) const TYPE_BITS: u32 = 0o170_000;
/// Times are clamped to the range of ext4, the years 1901 to 2446.
const SECONDS_BEFORE_MAX: u64 = 1 << 31;
const SECONDS_AFTER_MAX: u64 = (1 << 34) - (1 << 31) - 1;

/// An inode, with one of its names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inode {
    pub number: i64,
    pub kind: Kind,
    /// The path of the name's directory. It starts with `~` if the inode is detached.
    pub parent: String,
    pub name: String,
    pub size: i64,
    pub block_size: i32,
    /// Grows with every change of the content.
    pub version: i64,
    /// As `st_mode`: the type and the permissions.
    pub mode: u32,
    /// `None` if no owner was ever set.
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub device: u32,
    pub links: u32,
    /// The size without the holes.
    pub stored_bytes: i64,
    pub has_xattrs: bool,
    pub created: SystemTime,
    pub accessed: SystemTime,
    pub modified: SystemTime,
    pub changed: SystemTime,
}

/// The attributes to set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Changes {
    /// The permission bits.
    pub mode: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub size: Option<i64>,
    pub accessed: Option<SystemTime>,
    pub modified: Option<SystemTime>,
}

impl Changes {
    /// Sets all but the size, as the database would store them.
    pub fn apply_to(&self, inode: &mut Inode) {
        let clamped = |time| {
            let (time, nanos) = split_time(time);
            time + Duration::from_nanos(nanos as u64)
        };
        if let Some(mode) = self.mode {
            inode.mode = inode.file_type() | mode & 0o7777;
        }
        inode.uid = self.uid.or(inode.uid);
        inode.gid = self.gid.or(inode.gid);
        inode.accessed = self.accessed.map_or(inode.accessed, clamped);
        inode.modified = self.modified.map_or(inode.modified, clamped);
    }
}

/// The texts of the two queries that read an inode by its key.
#[derive(Debug)]
pub(super) struct Lookups {
    pub root: String,
    pub entry: String,
}

impl Lookups {
    pub fn new(as_of: &str) -> Self {
        let owner = "WHERE home = $1 AND user_name = $2";
        Self {
            root: format!("SELECT {ROOT_COLUMNS} FROM fs.root {as_of} {owner}"),
            entry: format!(
                "SELECT {COLUMNS} FROM directory {as_of} {owner} AND parent = $3 AND name = $4"
            ),
        }
    }
}

/// A row from the server or from the client's cache.
pub(super) trait Fields {
    fn column<T: for<'a> FromSql<'a>>(&self, column: usize) -> Result<T>;
}

impl Fields for Row {
    fn column<T: for<'a> FromSql<'a>>(&self, column: usize) -> Result<T> {
        field(self, column)
    }
}

impl Fields for Rows {
    fn column<T: for<'a> FromSql<'a>>(&self, column: usize) -> Result<T> {
        self.field(0, column)
    }
}

impl Inode {
    pub const DIRECTORY: u32 = 0o040_000;
    pub const FILE: u32 = 0o100_000;
    pub const SYMLINK: u32 = 0o120_000;

    /// From a row of [`COLUMNS`].
    pub(super) fn of(row: &impl Fields) -> Result<Self> {
        let kind = Kind::of_number(row.column(1)?)?;
        let small = |column| Ok(row.column::<Option<i32>>(column)?.map(|n| n as u32));
        let id = |column| Ok::<_, Error>(row.column::<Option<i64>>(column)?.map(|n| n as u32));
        let nanos = |column| small(column).map(|n| Duration::from_nanos(n.unwrap_or(0).into()));
        let mode: Result<Option<u32>> = small(7);
        let (size, block_size): (i64, i32) = (row.column(4)?, row.column(5)?);
        let blocks: Option<i64> = row.column(12)?;
        let (created, modified): (SystemTime, SystemTime) = (row.column(14)?, row.column(17)?);
        Ok(Self {
            number: row.column(0)?,
            kind,
            parent: row.column(2)?,
            name: row.column(3)?,
            size,
            block_size,
            version: row.column(6)?,
            mode: mode?.unwrap_or(match kind {
                Kind::Directory => Self::DIRECTORY | 0o755,
                _ => Self::FILE | 0o644,
            }),
            uid: id(8)?,
            gid: id(9)?,
            device: id(10)?.unwrap_or(0),
            links: small(11)?.unwrap_or(1),
            stored_bytes: blocks.map_or(size, |n| size.min(n.saturating_mul(block_size.into()))),
            has_xattrs: small(13)?.is_some_and(|count| count > 0),
            created,
            accessed: row.column::<Option<SystemTime>>(15)?.unwrap_or(created) + nanos(16)?,
            modified: modified + nanos(18)?,
            changed: row.column::<Option<SystemTime>>(19)?.unwrap_or(modified),
        })
    }

    /// The root of a tree that has no row in `fs.root`.
    fn default_root() -> Self {
        Self {
            number: ROOT,
            kind: Kind::Directory,
            parent: String::new(),
            name: String::new(),
            size: 0,
            block_size: crate::BLOCK_SIZE_DEFAULT,
            version: 0,
            mode: Self::DIRECTORY | 0o755,
            uid: None,
            gid: None,
            device: 0,
            links: 1,
            stored_bytes: 0,
            has_xattrs: false,
            created: UNIX_EPOCH,
            accessed: UNIX_EPOCH,
            modified: UNIX_EPOCH,
            changed: UNIX_EPOCH,
        }
    }

    /// The type bits of the mode, such as [`Inode::FILE`].
    pub fn file_type(&self) -> u32 {
        self.mode & TYPE_BITS
    }

    pub fn is_directory(&self) -> bool {
        self.kind == Kind::Directory
    }

    /// True if a restore or an undo has replaced the file's only name.
    pub fn is_retired(&self) -> bool {
        let is_mark = |top: &str| top.ends_with('r');
        self.links <= 1
            && self.parent.starts_with('~')
            && self.path().split('/').nth(1).is_some_and(is_mark)
    }

    pub fn path(&self) -> String {
        format!("{}/{}", self.parent.trim_end_matches('/'), self.name)
    }
}

impl Volume {
    pub async fn root(&self) -> Result<Inode> {
        let root = self.leased(&self.lookups.root, &[]).await?;
        Ok(root.unwrap_or_else(Inode::default_root))
    }

    /// The entry `name` of the directory with the path `parent`.
    pub async fn lookup(&self, parent: &str, name: &str) -> Result<Option<Inode>> {
        self.leased(&self.lookups.entry, &[parent, name]).await
    }

    /// What [`Volume::lookup`] would find, if the client's cache has it. Nothing is sent.
    pub fn cached(&self, parent: &str, name: &str) -> Option<Inode> {
        self.cached_row(&self.lookups.entry, &[parent, name])
    }

    pub fn cached_root(&self) -> Option<Inode> {
        self.cached_row(&self.lookups.root, &[])
    }

    /// Gives back the lease on an inode that this client is about to change.
    pub async fn evict(&self, inode: &Inode) {
        let (sql, key) = self.lookup_of(inode);
        self.tree.client.evict(sql, &key).await;
    }

    /// See [`dbos_client::Client::before_giving_back`].
    pub fn before_giving_back(&self, hook: dbos_client::RecallHook) -> bool {
        self.tree.client.before_giving_back(hook)
    }

    fn lookup_of<'a>(&'a self, inode: &'a Inode) -> (&'a str, Vec<PartitionKey<'a>>) {
        match inode.number {
            ROOT => (&self.lookups.root, self.key(&[])),
            _ => (&self.lookups.entry, self.key(&[&inode.parent, &inode.name])),
        }
    }

    /// The inode at an absolute path. Symbolic links are not followed.
    pub async fn find(&self, path: &str) -> Result<Option<Inode>> {
        if path == "/" {
            return self.root().await.map(Some);
        }
        let place = crate::path::Place::parse(path)?;
        self.lookup(place.parent, place.name).await
    }

    /// As [`Volume::find`], but 58P01 if nothing is there.
    pub async fn resolve(&self, path: &str) -> Result<Inode> {
        let missing = || {
            Error::request(format!("no such file or directory: {path}"))
                .sqlstate_is(sqlstate::UNDEFINED_FILE)
        };
        self.find(path).await?.ok_or_else(missing)
    }

    /// The inode with this number, under any of its names.
    pub async fn inode(&self, number: i64) -> Result<Option<Inode>> {
        if number == ROOT {
            return self.root().await.map(Some);
        }
        let sql = format!(
            "SELECT {COLUMNS} FROM directory {} \
             WHERE home = $1 AND user_name = $2 AND file_id = $3 LIMIT 1",
            self.as_of
        );
        let rows = self.query(&sql, &[&number]).await?;
        rows.first().map(Inode::of).transpose()
    }

    /// The current state of an inode. While it keeps its name, the client's cache can answer.
    pub async fn refresh(&self, known: &Inode) -> Result<Option<Inode>> {
        if known.number != ROOT
            && let Some(found) = self.lookup(&known.parent, &known.name).await?
            && found.number == known.number
        {
            return Ok(Some(found));
        }
        self.inode(known.number).await
    }

    /// Reads one row by its key, under a lease if the client has a cache.
    async fn leased(&self, sql: &str, key: &[&str]) -> Result<Option<Inode>> {
        let key = self.key(key);
        let read = || self.tree.client.read_cached(sql, &key);
        let rows = self.retrying(read).await?;
        (!rows.is_empty()).then(|| Inode::of(&*rows)).transpose()
    }

    fn cached_row(&self, sql: &str, key: &[&str]) -> Option<Inode> {
        let rows = self
            .tree
            .client
            .kept(|cache| cache.rows(sql, &self.key(key)))?;
        Inode::of(&*rows).ok()
    }

    pub(super) fn key<'a>(&'a self, rest: &[&'a str]) -> Vec<PartitionKey<'a>> {
        let owner = [
            PartitionKey::Int(self.tree.home),
            PartitionKey::Text(&self.tree.user),
        ];
        owner
            .into_iter()
            .chain(rest.iter().map(|text| PartitionKey::Text(text)))
            .collect()
    }

    /// Shortening a large file takes several transactions. If `fence` names a mount, they fail once
    /// that mount has expired.
    pub async fn set_attributes(
        &self,
        inode: i64,
        changes: Changes,
        fence: Option<i64>,
    ) -> Result<()> {
        check_size(changes.size.unwrap_or(0))?;
        let mode = changes.mode.map(|mode| mode as i32);
        let (uid, gid) = (changes.uid.map(i64::from), changes.gid.map(i64::from));
        let (accessed, accessed_ns) = changes.accessed.map(split_time).unzip();
        let (modified, modified_ns) = changes.modified.map(split_time).unzip();
        let size = changes.size;
        let args: dbos_client::Params<'_> = &[
            &inode,
            &mode,
            &uid,
            &gid,
            &size,
            &accessed,
            &accessed_ns,
            &modified,
            &modified_ns,
        ];
        while !first_field::<bool>(&self.call("set_attributes", args).await?)? {
            self.shrink(inode, size.unwrap_or(0), fence).await?;
        }
        Ok(())
    }

    /// Prepares a regular file with the permissions `mode` to replace the one at `path`: it gets that
    /// one's mode, owner and extended attributes. If `mode` is private, so is the result.
    pub async fn keep_attributes(&self, inode: i64, path: &str, mode: u32) -> Result<()> {
        let place = crate::path::Place::parse(path)?;
        let args: dbos_client::Params<'_> = &[&inode, &place.parent, &place.name, &(mode as i32)];
        self.call("keep_attributes", args).await.map(drop)
    }

    /// Lengthens a file to `size` with a hole. A longer file stays as it is.
    pub async fn extend(&self, inode: i64, size: i64) -> Result<()> {
        check_size(size)?;
        let (id, time, unset) = (None::<i64>, None::<SystemTime>, None::<i32>);
        let now = SystemTime::now();
        let args: dbos_client::Params<'_> =
            &[&inode, &unset, &id, &id, &size, &time, &unset, &now, &0_i32];
        self.call("set_attributes", args).await.map(drop)
    }

    /// All extended attributes of an inode, as names and values.
    pub async fn xattrs(&self, inode: i64) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let sql = format!(
            "SELECT name, value FROM fs.xattr {} \
             WHERE home = $1 AND user_name = $2 AND inode = $3 ORDER BY name",
            self.as_of
        );
        let rows = self.query(&sql, &[&inode]).await?;
        let pair = |row| Ok((field(row, 0)?, field(row, 1)?));
        rows.iter().map(pair).collect()
    }

    /// Sets an extended attribute, or removes it if `value` is `None`. `exists` says whether the
    /// attribute must exist before, or must not.
    pub async fn set_xattr(
        &self,
        inode: i64,
        name: &[u8],
        value: Option<&[u8]>,
        exists: Option<bool>,
    ) -> Result<()> {
        self.call("set_xattr", &[&inode, &name, &value, &exists])
            .await
            .map(drop)
    }

    /// Sets or removes an extended attribute, and sets the permission bits, in one transaction.
    pub async fn set_xattr_and_mode(
        &self,
        inode: i64,
        (name, value): (&[u8], Option<&[u8]>),
        mode: u32,
    ) -> Result<()> {
        let sql = "SELECT fs.set_xattr($1, $2, $3, $4, $5, NULL), \
                   fs.set_attributes($1, $2, $3, $6, NULL, NULL, NULL, NULL, NULL, NULL, NULL)";
        let args: dbos_client::Params<'_> = &[&inode, &name, &value, &(mode as i32)];
        self.change(sql, args).await.map(drop)
    }
}

/// A time as whole microseconds, which is what a `timestamptz` holds, and the nanoseconds after them.
pub(super) fn split_time(time: SystemTime) -> (SystemTime, i32) {
    let earliest = UNIX_EPOCH - Duration::from_secs(SECONDS_BEFORE_MAX);
    let time = time.clamp(
        earliest,
        UNIX_EPOCH + Duration::from_secs(SECONDS_AFTER_MAX),
    );
    let rest = time
        .duration_since(earliest)
        .unwrap_or_default()
        .subsec_nanos()
        % 1000;
    (time - Duration::from_nanos(rest.into()), rest as i32)
}
