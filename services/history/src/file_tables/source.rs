//! Lists and reads files through the caller's session. `dbfs::Tree` has connections of its own,
//! which would not share the query's snapshot.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, bail};
use serde::Serialize;
use tokio::runtime::Handle;
use tokio_postgres::Statement;
use tokio_postgres::types::ToSql;

use super::description::Options;
use super::over_limit;
use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;

const HOME: &str = include_str!("../../sql/file_tables/home.sql");
const FILES: &str = include_str!("../../sql/file_tables/files.sql");
const READ_LOCALIZED: &str = include_str!("../../sql/file_tables/read_localized.sql");
const READ_PARALLEL: &str = include_str!("../../sql/file_tables/read_parallel.sql");

const FILES_MAX: usize = 100_000;
/// The most that one statement reads.
pub const PIECE_BYTES: usize = 1 << 20;
const PIECE_BLOCKS: usize = 1024;
// Values of `directory.kind`.
const DIRECTORY: i32 = 0;
const PARALLEL: i32 = 2;

/// A file or a directory in a user's tree.
#[derive(Debug, Serialize)]
pub struct Location {
    pub user: String,
    pub path: String,
}

#[derive(Debug)]
struct Tree {
    kernel: Kernel,
    runtime: Handle,
    home: i64,
    user: String,
    read_localized: Statement,
    read_parallel: Statement,
}

/// One version of a file.
#[derive(Debug)]
pub struct File {
    tree: Arc<Tree>,
    parent: String,
    pub name: String,
    pub size: u64,
    version: i64,
    block_size: usize,
    is_parallel: bool,
    /// For reports of progress.
    pub bytes_read: AtomicU64,
}

impl Location {
    /// The file itself, or the files below the directory.
    pub async fn files(&self, kernel: &Kernel, options: &Options) -> Result<Vec<Arc<File>>> {
        let tree = Arc::new(self.tree(kernel).await?);
        let path = self.path.trim_end_matches('/');
        let (parent, name) = path.rsplit_once('/').unwrap_or_default();
        let parent = if parent.is_empty() { "/" } else { parent };
        let suffix = options.suffix.as_deref().unwrap_or_default();
        // The directory itself is a row too.
        let limit = FILES_MAX as i64 + 2;
        let params: [&(dyn ToSql + Sync); 7] = [
            &tree.home, &self.user, &parent, &name, &path, &suffix, &limit,
        ];
        let rows = kernel.sql().query(FILES, &params).await?;
        if rows.is_empty() {
            bail!(self.missing());
        }
        let mut files = Vec::new();
        for row in rows {
            let kind: i32 = row.try_get("kind")?;
            if kind == DIRECTORY {
                continue;
            }
            let file = File {
                tree: Arc::clone(&tree),
                parent: row.try_get("parent")?,
                name: row.try_get("name")?,
                size: row.try_get::<_, i64>("size")?.try_into()?,
                version: row.try_get("version")?,
                block_size: row.try_get::<_, i32>("block_size")?.try_into()?,
                is_parallel: kind == PARALLEL,
                bytes_read: AtomicU64::new(0),
            };
            if !row.try_get::<_, bool>("is_regular")? {
                let message = format!("{} is a symbolic link or a special file", file.path());
                bail!(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            files.push(Arc::new(file));
        }
        if files.len() > FILES_MAX {
            return Err(over_limit(format!(
                "{} has more than {FILES_MAX} files",
                self.path
            )));
        }
        Ok(files)
    }

    async fn tree(&self, kernel: &Kernel) -> Result<Tree> {
        let sql = kernel.sql();
        let user = match sql.query_opt(HOME, &[&self.user]).await {
            // The file system is not installed.
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => None,
            found => found?,
        };
        let home = user.ok_or_else(|| self.missing())?.try_get(0)?;
        Ok(Tree {
            kernel: kernel.clone(),
            runtime: Handle::current(),
            home,
            user: self.user.clone(),
            read_localized: sql.prepare(READ_LOCALIZED).await?,
            read_parallel: sql.prepare(READ_PARALLEL).await?,
        })
    }

    fn missing(&self) -> SqlError {
        let Self { user, path } = self;
        let message =
            format!("{path} does not exist in the tree of {user}, or you may not read it");
        SqlError::new(SqlState::UNDEFINED_FILE, message)
            .hint("`dbos fs put` copies a local file into dbfs, and `dbos fs share` shares a tree")
    }
}

impl File {
    pub fn path(&self) -> String {
        format!("{}/{}", self.parent.trim_end_matches('/'), self.name)
    }

    /// Reads `length` bytes, or fewer at the end of the file. It blocks the thread.
    pub fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut data = vec![0; self.size.saturating_sub(offset).min(length as u64) as usize];
        let mut start = offset as i64;
        for piece in data.chunks_mut((self.block_size * PIECE_BLOCKS).clamp(1, PIECE_BYTES)) {
            self.tree.runtime.block_on(self.read_piece(start, piece))?;
            start += piece.len() as i64;
        }
        self.bytes_read
            .fetch_add(data.len() as u64, Ordering::Relaxed);
        Ok(data)
    }

    /// Copies the stored blocks into `piece`. Holes stay as they are.
    async fn read_piece(&self, start: i64, piece: &mut [u8]) -> Result<()> {
        let (tree, length) = (&self.tree, piece.len() as i64);
        let statement = match self.is_parallel {
            true => &tree.read_parallel,
            false => &tree.read_localized,
        };
        let params: [&(dyn ToSql + Sync); 6] = [
            &tree.home,
            &tree.user,
            &self.parent,
            &self.name,
            &start,
            &length,
        ];
        for row in tree.kernel.sql().query(statement, &params).await? {
            // `table add` has no snapshot, because it may take longer than a snapshot lasts.
            let found: (i64, i64) = (row.try_get(0)?, row.try_get(1)?);
            if found != (self.size as i64, self.version) {
                let error = SqlError::new(
                    SqlState::OBJECT_IN_USE,
                    "the file changed while it was read",
                );
                bail!(error.hint("try again, or give the columns with --column and --no-infer"));
            }
            let (offset, block): (i64, Option<&[u8]>) = (row.try_get(2)?, row.try_get(3)?);
            let source = block.and_then(|block| block.get((start - offset).max(0) as usize..));
            let target = piece.get_mut((offset - start).max(0) as usize..);
            if let Some((source, target)) = source.zip(target) {
                let common = source.len().min(target.len());
                target[..common].copy_from_slice(&source[..common]);
            }
        }
        Ok(())
    }
}
