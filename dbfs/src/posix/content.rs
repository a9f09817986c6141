//! Reading and writing the content of a file by its inode.

use std::collections::HashMap;
use std::time::SystemTime;

use dbos_client::{Error, Result, Row, field, first_field};

use super::{BufferedChanges, History, Inode, Volume};
use crate::parallel::block_key;
use crate::versioned::{Head, copy_blocks};
use crate::{Kind, PARALLEL_BLOCKS_MAX, WRITE_MAX};

/// 16 TiB.
pub const FILE_SIZE_MAX: i64 = 1 << 44;

/// Bytes to write at an offset, or at the end of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub offset: Option<i64>,
    pub data: Vec<u8>,
}

impl Write {
    /// The most bytes that one transaction should write to a file with this block size.
    pub fn bytes_max(block_size: i32) -> usize {
        WRITE_MAX.min((PARALLEL_BLOCKS_MAX as usize - 1) * block_size as usize)
    }
}

/// What buffered writes do to an inode besides changing its content.
#[derive(Clone, Copy, Debug)]
pub struct WriteEffects {
    /// The time of the last write.
    pub written: SystemTime,
    /// Remove the extended attribute `security.capability`.
    pub drops_capability: bool,
    /// Clear the set-user-ID bit, and the set-group-ID bit if the group may execute the file.
    pub drops_set_id: bool,
}

/// The result of [`Volume::read_checked`].
#[derive(Clone, Debug)]
pub struct Content {
    pub data: Vec<u8>,
    /// False if the file changed during the read. The bytes then belong to a later version.
    pub is_unchanged: bool,
}

pub(crate) fn check_size(size: i64) -> Result<()> {
    match size > FILE_SIZE_MAX {
        true => {
            Err(Error::request("a file may have at most 16 TiB")
                .sqlstate_is(sqlstate::FILE_TOO_LARGE))
        }
        false => Ok(()),
    }
}

fn gone(file: &Inode) -> Error {
    let message = format!("no such inode: {}", file.number);
    Error::request(message).sqlstate_is(sqlstate::STALE_FILE_HANDLE)
}

impl Volume {
    /// Reads up to `length` bytes from `offset`, within the size that `file` has. A concurrent write
    /// may be seen in part, and bytes that a truncation has removed since read as zeros.
    /// [`Volume::read_checked`] has neither effect.
    pub async fn read(&self, file: &Inode, offset: i64, length: usize) -> Result<Vec<u8>> {
        let length = (file.size - offset).clamp(0, length as i64);
        let mut data = vec![0; length as usize];
        if length == 0 || self.fill(file, offset, &mut data).await? {
            return Ok(data);
        }
        if self.is_past() {
            // Blocks are also missing if the role has lost the right to read the file.
            self.inode(file.number).await?.ok_or_else(|| gone(file))?;
        } else if file.kind == Kind::Localized
            // They are also missing if the file has become parallel since it was looked up.
            && let Some(now) = self.refresh(file).await?
            && now.kind == Kind::Parallel
        {
            self.fill(&now, offset, &mut data).await?;
        }
        Ok(data)
    }

    /// Reads up to `length` bytes from `offset`, all of one version of the file: that of `file`, or
    /// a later one. FS116 if the file is gone.
    pub async fn read_checked(&self, file: &Inode, offset: i64, length: usize) -> Result<Content> {
        self.read_cached_version(file, (offset, length), || false)
            .await
    }

    /// As [`Volume::read_checked`]. If `is_current` knows that the file still has the version of `file`,
    /// its row is not read again.
    pub async fn read_cached_version(
        &self,
        file: &Inode,
        (offset, length): (i64, usize),
        is_current: impl FnOnce() -> bool,
    ) -> Result<Content> {
        let head = Head::from(file);
        let read = self.retrying(|| self.read(file, offset, length));
        let now = async {
            if self.is_past() || is_current() {
                return Ok(Some(head));
            }
            Ok(self.refresh(file).await?.as_ref().map(Head::from))
        };
        let unchanged = head.read_unchanged(read, now).await?;
        let is_unchanged = unchanged.is_some();
        let data = match unchanged {
            Some(data) => data,
            None => {
                self.retrying(|| self.read_snapshot(file, offset, length))
                    .await?
            }
        };
        Ok(Content { data, is_unchanged })
    }

    /// Reads whole localized files with one statement. A file that lacks blocks is left out. The
    /// caller must know that the files have not changed meanwhile.
    pub async fn read_whole<'a>(&self, files: &'a [Inode]) -> Result<Vec<(&'a Inode, Vec<u8>)>> {
        let sql = format!(
            "SELECT block_no, data, file_id FROM localized_file {} \
             WHERE home = $1 AND file_id = ANY($2)",
            self.as_of
        );
        let numbers = Vec::from_iter(files.iter().map(|file| file.number));
        let home = self.tree.home;
        let rows = self
            .tree
            .client
            .read(home, &sql, &[&home, &numbers])
            .await?;
        let mut by_file = HashMap::<i64, Vec<&Row>>::new();
        for row in &rows {
            by_file.entry(field(row, 2)?).or_default().push(row);
        }
        let mut whole = Vec::new();
        for file in files {
            let blocks = by_file.remove(&file.number).unwrap_or_default();
            let block_size = i64::from(file.block_size);
            if blocks.len() as i64 * block_size >= file.size {
                let mut data = vec![0; file.size as usize];
                copy_blocks(&mut data, 0, block_size, blocks)?;
                whole.push((file, data));
            }
        }
        Ok(whole)
    }

    /// Reads a file's size and its blocks in one statement, which involves all partitions.
    async fn read_snapshot(&self, file: &Inode, offset: i64, length: usize) -> Result<Vec<u8>> {
        let sql = include_str!("../../sql/read_snapshot.sql");
        let mut block_size = i64::from(file.block_size);
        loop {
            let (first, last) = (
                offset / block_size,
                (offset + length as i64 - 1) / block_size,
            );
            let keys = (block_key(file.number, first), block_key(file.number, last));
            let args: dbos_client::Params<'_> = &[&file.number, &first, &last, &keys.0, &keys.1];
            let rows = self
                .tree
                .client
                .read_all(sql, &self.with_owner(args))
                .await?;
            let is_inode = |row: &&Row| field::<i64>(row, 0).is_ok_and(|block| block < 0);
            let inode = rows.iter().find(is_inode).ok_or_else(|| gone(file))?;
            let (size, found): (i64, i32) = (field(inode, 2)?, field(inode, 3)?);
            if std::mem::replace(&mut block_size, found.into()) != i64::from(found) {
                continue;
            }
            let mut data = vec![0; (size - offset).clamp(0, length as i64) as usize];
            let blocks = rows.iter().filter(|row| !is_inode(row));
            copy_blocks(&mut data, offset, block_size, blocks)?;
            return Ok(data);
        }
    }

    /// Copies the stored blocks into `data`. Returns false if a block is missing.
    async fn fill(&self, file: &Inode, offset: i64, data: &mut [u8]) -> Result<bool> {
        let block_size = i64::from(file.block_size);
        let (first, last) = (
            offset / block_size,
            (offset + data.len() as i64 - 1) / block_size,
        );
        let rows = if file.kind == Kind::Parallel && last - first < PARALLEL_BLOCKS_MAX {
            self.tree
                .parallel_blocks(file.number, first..=last, &self.as_of)
                .await?
        } else {
            self.blocks_in_range(file, "block_no, data", (first, last), "")
                .await?
        };
        copy_blocks(data, offset, block_size, &rows)?;
        Ok(rows.len() as i64 > last - first)
    }

    async fn blocks_in_range(
        &self,
        file: &Inode,
        columns: &str,
        (first, last): (i64, i64),
        limit: &str,
    ) -> Result<Vec<Row>> {
        let (client, home, as_of) = (&self.tree.client, self.tree.home, &self.as_of);
        if file.kind == Kind::Parallel {
            let sql = format!(
                "SELECT {columns} FROM parallel_file {as_of} \
                 WHERE block_key BETWEEN $1 AND $2 AND file_id = $3 ORDER BY block_key {limit}"
            );
            let (first, last) = (block_key(file.number, first), block_key(file.number, last));
            return client.read_all(&sql, &[&first, &last, &file.number]).await;
        }
        let sql = format!(
            "SELECT {columns} FROM localized_file {as_of} \
             WHERE home = $1 AND file_id = $2 AND block_no BETWEEN $3 AND $4 ORDER BY block_no {limit}"
        );
        client
            .read(home, &sql, &[&home, &file.number, &first, &last])
            .await
    }

    /// Reads the next piece of a file from `offset` on, and skips holes. Returns the piece's offset
    /// and bytes, or `None` if only zeros are left.
    pub async fn next_data(&self, file: &Inode, mut offset: i64) -> Result<Option<(i64, Vec<u8>)>> {
        let block_size = i64::from(file.block_size);
        while offset < file.size {
            let data = self
                .read(file, offset, Write::bytes_max(file.block_size))
                .await?;
            if data.iter().any(|byte| *byte != 0) {
                return Ok(Some((offset, data)));
            }
            offset += data.len() as i64;
            if file.stored_bytes < file.size && offset < file.size {
                let rest = (offset / block_size, file.size / block_size);
                let next = self
                    .blocks_in_range(file, "block_no", rest, "LIMIT 1")
                    .await?;
                offset = match next.first() {
                    Some(row) => offset.max(field::<i64>(row, 0)? * block_size),
                    None => file.size,
                };
            }
        }
        Ok(None)
    }

    /// Makes the writes in their order, in one transaction. `kind` is the file's last known kind, and
    /// the result is its kind afterwards. `fence` is as for [`Volume::set_attributes`].
    pub async fn write(
        &self,
        (inode, kind): (i64, Kind),
        writes: &[Write],
        modified: SystemTime,
        fence: Option<i64>,
    ) -> Result<Kind> {
        let offsets: Vec<Option<i64>> = writes.iter().map(|write| write.offset).collect();
        let data: Vec<&[u8]> = writes.iter().map(|write| &write.data[..]).collect();
        let args: dbos_client::Params<'_> = &[&inode, &fence, &offsets, &data, &modified];
        if kind == Kind::Localized && first_field(&self.call("write", args).await?)? {
            return Ok(Kind::Localized);
        }
        self.call("write_parallel", args).await?;
        Ok(Kind::Parallel)
    }

    /// As [`Volume::write`], for writes that a program made earlier. The modification time never
    /// moves backwards. The program cannot repeat them, so a volume [for programs](Self::for_programs)
    /// also waits while the provenance journal is full. `changes` follow the writes: in the same
    /// transaction if the file is localized.
    pub async fn write_buffered(
        &self,
        (inode, kind): (i64, Kind),
        writes: &[Write],
        effects: WriteEffects,
        changes: Option<&BufferedChanges>,
        fence: Option<i64>,
        history: &History,
    ) -> Result<Kind> {
        let offsets: Vec<Option<i64>> = writes.iter().map(|write| write.offset).collect();
        let data: Vec<&[u8]> = writes.iter().map(|write| &write.data[..]).collect();
        let args: dbos_client::Params<'_> = &[
            &inode,
            &fence,
            &offsets,
            &data,
            &effects.written,
            &effects.drops_capability,
            &effects.drops_set_id,
        ];
        let attempt = || async move {
            if kind == Kind::Localized {
                let localized = self.call_after(history, "write_buffered", args, changes);
                let (old, row) = localized.await?;
                if field(&row, 2)? {
                    return Ok((old, Kind::Localized));
                }
            }
            let parallel = self.call_after(history, "write_buffered_parallel", args, None);
            Ok((parallel.await?.0, Kind::Parallel))
        };
        let full = [sqlstate::CONFIGURATION_LIMIT_EXCEEDED];
        let (old, kind) = self.retrying_on(&full, attempt).await?;
        let grown = |size: i64, write: &Write| {
            size.max(write.offset.unwrap_or(size) + write.data.len() as i64)
        };
        history.note_write(old, writes.iter().fold(old.size, grown));
        if let Some(changes) = changes.filter(|_| kind == Kind::Parallel) {
            self.set_buffered_attributes(inode, changes).await?;
        }
        Ok(kind)
    }

    /// Shortens a file from its end, in as many transactions as that takes.
    pub(super) async fn shrink(&self, inode: i64, size: i64, fence: Option<i64>) -> Result<()> {
        while !first_field::<bool>(&self.call("shrink", &[&inode, &fence, &size]).await?)? {}
        Ok(())
    }

    /// Makes the bytes from `start` up to `stop` zeros, and frees their blocks.
    pub async fn punch(&self, inode: i64, start: i64, stop: i64, fence: Option<i64>) -> Result<()> {
        let mut next = Some(start);
        while let Some(start) = next {
            next = first_field(&self.call("punch", &[&inode, &fence, &start, &stop]).await?)?;
        }
        Ok(())
    }
}
