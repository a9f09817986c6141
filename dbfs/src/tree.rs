//! One user's tree: directories, names, and what a file is.

use std::borrow::Cow;
use std::fmt;
use std::time::SystemTime;

use dbos_client::{Client, Error, Params, Result, Row, ToSql, field, first_field};

use crate::content::{PARALLEL_BLOCKS_MAX, WRITE_MAX};
use crate::path::{Place, check_path, hidden_name};
use crate::step::StepHook;

/// Most bytes that one transaction deletes of a file: a node refuses to read much more for one. `dbfs_delete` has the same bounds.
const CUT_BYTES_MAX: i64 = 64 << 20;

/// What a directory row stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Directory,
    /// All blocks with the owner's home.
    Localized,
    /// Blocks spread over the partitions.
    Parallel,
}

/// One file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stat {
    pub kind: Kind,
    pub file_id: i64,
    /// Bytes.
    pub size: i64,
    /// Bytes.
    pub block_size: i32,
    /// Grows with every change of the content.
    pub version: i64,
    pub created_at: SystemTime,
    pub modified_at: SystemTime,
}

impl Stat {
    /// Bytes that one write may have.
    pub fn write_max(&self) -> usize {
        match self.kind {
            // It may begin within a block.
            Kind::Parallel => {
                let blocks = (PARALLEL_BLOCKS_MAX - 1) * i64::from(self.block_size);
                usize::try_from(blocks).map_or(WRITE_MAX, |bytes| bytes.min(WRITE_MAX))
            }
            _ => WRITE_MAX,
        }
    }
}

/// One line of a directory's listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: String,
    pub kind: Kind,
    /// Bytes.
    pub size: i64,
    pub block_size: i32,
    pub modified_at: SystemTime,
}

/// A user's directories and files. Paths are absolute within the tree.
///
/// SQLSTATEs: 58P01 no such file or directory, 58P02 exists already, 42809 wrong kind, 55000 directory not empty,
/// 22023 bad path or range.
#[derive(Clone, Debug)]
pub struct Tree {
    pub(crate) client: Client,
    pub(crate) user: String,
    pub(crate) home: i64,
    block_size: i32,
    updates_directory_times: bool,
    pub(crate) hook: StepHook,
}

const CREATE: &str = "SELECT dbfs_create($1, $2, $3, $4, $5, $6, $7, $8, $9)";
const CREATE_PARTIAL: &str = "SELECT fs.create_partial($1, $2, $3, $4, $5, $6, $7, $8, $9)";

impl Tree {
    pub(crate) fn new(client: Client, user: String, home: i64, block_size: i32) -> Self {
        Self {
            client,
            user,
            home,
            block_size,
            updates_directory_times: false,
            hook: StepHook::default(),
        }
    }

    /// The same tree, stopping where the hook says.
    pub fn with_hook(mut self, hook: StepHook) -> Self {
        self.hook = hook;
        self
    }

    /// The same tree, in which a change of a name also updates the times of its directories, in the
    /// same transaction.
    #[must_use]
    pub fn with_directory_times(mut self) -> Self {
        self.updates_directory_times = true;
        self
    }

    /// The statement `call`, which changes the entries of the directories that two of its parameters
    /// name, with the update of their times.
    fn touching(&self, call: &'static str, (first, second): (u8, u8)) -> Cow<'static, str> {
        if !self.updates_directory_times {
            return call.into();
        }
        format!("{call} FROM fs.touch_paths($1, $2, ${first}, ${second})").into()
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Partition key of everything but the blocks of parallel files.
    pub fn home(&self) -> i64 {
        self.home
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    /// The block size of the user's new files, in bytes.
    pub fn block_size(&self) -> i32 {
        self.block_size
    }

    pub async fn mkdir(&self, path: &str) -> Result<()> {
        self.make(CREATE, path, Kind::Directory, self.block_size)
            .await
    }

    /// Makes an empty file. `block_size` in bytes, the user's if `None`.
    pub async fn create(&self, path: &str, kind: Kind, block_size: Option<i32>) -> Result<()> {
        self.make_file(CREATE, path, kind, block_size).await
    }

    /// As [`Tree::create`], for new content of `path`. The file is hidden and private until [`Tree::publish`].
    /// Returns its path.
    pub async fn create_partial(
        &self,
        path: &str,
        kind: Kind,
        block_size: Option<i32>,
    ) -> Result<String> {
        let place = Place::parse(path)?;
        let partial = format!(
            "{}/{}",
            place.parent.trim_end_matches('/'),
            hidden_name(place.name)
        );
        self.make_file(CREATE_PARTIAL, &partial, kind, block_size)
            .await?;
        Ok(partial)
    }

    /// Renames a partial file to `path`. FS116 unless it has the `size` bytes that were appended to it.
    ///
    /// With `replaces`, a file at `path` passes on its mode, its owner and its extended attributes. A new file gets
    /// the permissions `mode`. If these are private, so is the result.
    pub async fn publish(
        &self,
        partial: &str,
        path: &str,
        size: i64,
        mode: Option<u32>,
        replaces: bool,
    ) -> Result<()> {
        let call = "SELECT fs.publish_partial($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)";
        let mode = mode.map(u32::cast_signed);
        self.rename_over(call, (partial, path), replaces, &[&size, &mode])
            .await
    }

    async fn make_file(
        &self,
        call: &'static str,
        path: &str,
        kind: Kind,
        block_size: Option<i32>,
    ) -> Result<()> {
        if kind == Kind::Directory {
            return Err(Error::request("create makes files")
                .sqlstate_is(sqlstate::WRONG_OBJECT_TYPE)
                .hint("mkdir makes directories"));
        }
        self.make(call, path, kind, block_size.unwrap_or(self.block_size))
            .await
    }

    async fn make(
        &self,
        call: &'static str,
        path: &str,
        kind: Kind,
        block_size: i32,
    ) -> Result<()> {
        let place = Place::parse(path)?;
        let sql = &self.touching(call, (5, 5));
        let (kind, file_id) = (kind.number(), fresh_id());
        let Place {
            parent,
            name,
            up_parent,
            up_name,
        } = &place;
        let params: Params<'_> = &[
            &self.home,
            &self.user,
            up_parent,
            up_name,
            parent,
            name,
            &kind,
            &file_id,
            &block_size,
        ];
        self.at_home(sql, params).await.map(drop)
    }

    /// What is there; an error if there is nothing. The root has no row, and so no stat.
    pub async fn stat(&self, path: &str) -> Result<Stat> {
        self.stat_place(&Place::parse(path)?).await
    }

    pub(crate) async fn stat_place(&self, place: &Place<'_>) -> Result<Stat> {
        let sql = "SELECT kind, file_id, size, block_size, version, created_at, modified_at \
                   FROM dbfs_stat($1, $2, $3, $4)";
        let rows = self
            .read_home(sql, &[&self.home, &self.user, &place.parent, &place.name])
            .await?;
        let row = rows
            .first()
            .ok_or_else(|| missing(place.parent, place.name))?;
        Ok(Stat {
            kind: kind_of(row, 0)?,
            file_id: field(row, 1)?,
            size: field(row, 2)?,
            block_size: field(row, 3)?,
            version: field(row, 4)?,
            created_at: field(row, 5)?,
            modified_at: field(row, 6)?,
        })
    }

    /// What is in a directory, by name; empty if there is no such directory.
    pub async fn list(&self, path: &str) -> Result<Vec<Entry>> {
        check_path(path)?;
        let sql = "SELECT name, kind, size, block_size, modified_at FROM dbfs_list($1, $2, $3)";
        let rows = self
            .read_home(sql, &[&self.home, &self.user, &path])
            .await?;
        let entry = |row: &Row| {
            Ok(Entry {
                name: field(row, 0)?,
                kind: kind_of(row, 1)?,
                size: field(row, 2)?,
                block_size: field(row, 3)?,
                modified_at: field(row, 4)?,
            })
        };
        rows.iter().map(entry).collect()
    }

    /// Gives a file, or a directory with all that is in it, another name or directory. 58P02 if the new name is taken.
    pub async fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.rename_place(&Place::parse(from)?, &Place::parse(to)?)
            .await
    }

    /// As [`Tree::rename`], of a file, in place of another file of that name if there is one: in one transaction.
    /// A file that was never given a mode takes the attributes of the other.
    pub async fn replace(&self, from: &str, to: &str) -> Result<()> {
        let call = "SELECT dbfs_replace($1, $2, $3, $4, $5, $6, $7, $8, $9)";
        self.rename_over(call, (from, to), true, &[]).await
    }

    /// Runs a procedure with the arguments of `dbfs_replace` and `more`, and deletes the file that it has replaced.
    async fn rename_over(
        &self,
        call: &'static str,
        (from, to): (&str, &str),
        replaces: bool,
        more: Params<'_>,
    ) -> Result<()> {
        let (from, to) = (Place::parse(from)?, Place::parse(to)?);
        let sql = &self.touching(call, (3, 7));
        let old = hidden_name(to.name);
        let old_name = replaces.then_some(&old);
        let params: Params<'_> = &[&to.up_parent, &to.up_name, &to.parent, &to.name, &old_name];
        let params = &[params, more].concat();
        let replaced: bool = loop {
            match self.at_place(sql, &from, params).await {
                // On PostgreSQL another file got the name at the same moment: that one is replaced, then.
                Err(error)
                    if replaces
                        && matches!(
                            error.sqlstate(),
                            Some(sqlstate::UNIQUE_VIOLATION | sqlstate::DUPLICATE_FILE)
                        ) => {}
                rows => break first_field(&rows?)?,
            }
        };
        if replaced {
            // It is replaced, whatever becomes of this.
            let _ = self.delete_place(to.beside(&old)).await;
        }
        Ok(())
    }

    /// Cuts a large file to nothing in one transaction; its blocks are deleted behind that.
    pub(crate) async fn empty(&self, place: &Place<'_>) -> Result<()> {
        let sql = "SELECT dbfs_empty($1, $2, $3, $4, $5, $6)";
        let (old, file_id) = (hidden_name(place.name), fresh_id());
        self.at_place(sql, place, &[&old, &file_id]).await?;
        let _ = self.delete_place(place.beside(&old)).await;
        Ok(())
    }

    async fn rename_place(&self, from: &Place<'_>, to: &Place<'_>) -> Result<()> {
        let sql = &self.touching("SELECT dbfs_rename($1, $2, $3, $4, $5, $6, $7, $8)", (3, 7));
        let params: Params<'_> = &[&to.up_parent, &to.up_name, &to.parent, &to.name];
        self.at_place(sql, from, params).await.map(drop)
    }

    /// Gives a file to another user, as `to_path` in his tree. 42809 for a directory, 58P02 if the name is taken there.
    pub async fn give(&self, path: &str, to: &Tree, to_path: &str) -> Result<()> {
        let (from, place) = (Place::parse(path)?, Place::parse(to_path)?);
        let call = "SELECT dbfs_give($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)";
        let sql = &mut self.touching(call, (3, 3)).into_owned();
        if self.updates_directory_times {
            sql.push_str(" AS source, fs.touch_paths($5, $6, $9, $9) AS target");
        }
        let params: Params<'_> = &[
            &to.home,
            &to.user,
            &place.up_parent,
            &place.up_name,
            &place.parent,
            &place.name,
        ];
        self.at_place(sql, &from, params).await.map(drop)
    }

    /// Deletes a file with its blocks, or an empty directory.
    pub async fn delete(&self, path: &str) -> Result<()> {
        self.delete_place(Place::parse(path)?).await
    }

    async fn delete_place(&self, place: Place<'_>) -> Result<()> {
        let sql = &self.touching("SELECT dbfs_delete($1, $2, $3, $4)", (3, 3));
        let rows = self.at_place(sql, &place, &[]).await?;
        if first_field(&rows)? {
            return Ok(());
        }
        self.delete_in_pieces(place).await
    }

    /// A large file is hidden first, then cut piece by piece: one transaction does not grow with the file.
    async fn delete_in_pieces(&self, mut place: Place<'_>) -> Result<()> {
        let stat = self.stat_place(&place).await?;
        let piece = cut_at_once(stat.block_size);
        let hidden = hidden_name(place.name);
        if stat.size > piece {
            let beside = place.beside(&hidden);
            self.rename_place(&place, &beside).await?;
            place = beside;
            let mut left = self.without_end(&place, stat.size).await?;
            while left > piece {
                left -= piece;
                self.truncate_place(&place, stat.kind, left).await?;
                left = self.without_end(&place, left).await?;
            }
        }
        let sql = match stat.kind {
            Kind::Parallel => "SELECT dbfs_delete_parallel($1, $2, $3, $4)",
            _ => "SELECT dbfs_delete($1, $2, $3, $4)",
        };
        self.at_place(sql, &place, &[]).await.map(drop)
    }

    /// Takes the zeros off a hidden file's end that nobody wrote: there may be more of them than can be looked through. Returns
    /// its size.
    async fn without_end(&self, place: &Place<'_>, size: i64) -> Result<i64> {
        let sql = "SELECT dbfs_written($1, $2, $3, $4)";
        let rows = self
            .read_home(sql, &[&self.home, &self.user, &place.parent, &place.name])
            .await?;
        let written: i64 = first_field(&rows)?;
        if written < size {
            let sql = "SELECT dbfs_shorten($1, $2, $3, $4, $5)";
            self.at_place(sql, place, &[&written]).await?;
        }
        Ok(written)
    }

    /// As [`Tree::at_home`], of a procedure whose first parameters are the home, the user, and what is at `place`.
    pub(crate) async fn at_place(
        &self,
        sql: &str,
        place: &Place<'_>,
        more: Params<'_>,
    ) -> Result<Vec<Row>> {
        let first: Params<'_> = &[&self.home, &self.user, &place.parent, &place.name];
        self.at_home(sql, &[first, more].concat()).await
    }

    /// One transaction, remembered by the home's partition.
    pub(crate) async fn at_home(
        &self,
        sql: &str,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>> {
        self.hook.before()?;
        self.client.call(self.home, sql, params).await
    }

    pub(crate) async fn read_home(
        &self,
        sql: &str,
        params: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>> {
        self.hook.before()?;
        self.client.read(self.home, sql, params).await
    }
}

/// Bytes of a file that one transaction deletes: whole blocks, of which it reads every one.
pub(crate) fn cut_at_once(block_size: i32) -> i64 {
    let block_size = i64::from(block_size);
    (CUT_BYTES_MAX / block_size).clamp(1, PARALLEL_BLOCKS_MAX) * block_size
}

impl Kind {
    pub(crate) fn of_number(number: i32) -> Result<Self> {
        match number {
            0 => Ok(Self::Directory),
            1 => Ok(Self::Localized),
            2 => Ok(Self::Parallel),
            other => Err(Error::request(format!(
                "a directory row has the unknown kind {other}"
            ))),
        }
    }

    fn number(self) -> i32 {
        match self {
            Self::Directory => 0,
            Self::Localized => 1,
            Self::Parallel => 2,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Directory => "directory",
            Self::Localized => "localized",
            Self::Parallel => "parallel",
        })
    }
}

pub(crate) fn kind_of(row: &Row, column: usize) -> Result<Kind> {
    Kind::of_number(field(row, column)?)
}

pub(crate) fn missing(parent: &str, name: &str) -> Error {
    Error::request(format!("no such file or directory: {name} in {parent}"))
        .sqlstate_is(sqlstate::UNDEFINED_FILE)
}

/// A fresh random number for a file.
pub(crate) fn fresh_id() -> i64 {
    // A uuid's fixed bits are at other places in its two halves. Halving keeps the number positive.
    let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
    ((high ^ low) >> 1) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_cut_at_once_is_bounded_in_blocks_and_in_bytes() {
        let mib = 1 << 20;
        for (block_size, bytes) in [
            (1, 1024),
            (65_536, 64 * mib),
            (1 << 20, 64 * mib),
            (3 << 20, 63 * mib),
            (4 << 20, 64 * mib),
        ] {
            assert_eq!(cut_at_once(block_size), bytes, "{block_size}");
        }
    }
}
