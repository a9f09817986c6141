//! The same file operations by system calls in a folder, one thread per operation in flight.
//!
//! Every operation opens its files by name, each once, and closes them, as the papers' programs do. With `fsync`, what an operation made
//! durable in the database is made durable here: each file's data, once, and the directory where a name came or went.
//!
//! What fills a folder yields to other tasks now and then, so that it can be interrupted: dropping it removes the folder. With `fsync` it
//! is durable before the run, whose first operations would pay for it.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::bail;
use tokio::task::yield_now;

use super::{fstream, paper_walk, tree_walk};
use crate::files::{Calls, Layout, RETAINED, Shape, place};
use crate::load::ThreadOperation;

/// Where the files go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    pub path: PathBuf,
    pub fsync: bool,
}

/// A benchmark that is set up in a folder; the folder goes on drop.
pub(crate) struct PreparedThreads {
    pub operations: Vec<ThreadOperation>,
    /// Operations after which there is nothing left to do.
    pub operations_max: Option<u64>,
    root: Arc<Root>,
    shape: Shape,
    before: u64,
}

struct Root {
    folder: PathBuf,
    /// Removes the folder on drop. A retained layout has none.
    _temporary: Option<tempfile::TempDir>,
    directories: Vec<File>,
    layout: Layout,
    calls: Calls,
    fsync: bool,
}

/// `fill_for` bounds how long files are made for `delete`.
pub(crate) async fn prepare(
    folder: &Folder,
    shape: Shape,
    layout: Layout,
    calls: Calls,
    threads: u32,
    fill_for: Duration,
) -> anyhow::Result<PreparedThreads> {
    let root = Arc::new(Root::new(folder, layout, calls)?);
    let mut operations_max = None;
    match shape {
        Shape::Create => {}
        Shape::Delete => operations_max = Some(root.create_for(fill_for).await?),
        _ if layout.reuses(root.count()?) => {}
        Shape::Aggregate => root.fill_tree().await?,
        Shape::SeqWrite | Shape::SeqRead => root.fill_streams(threads).await?,
        _ => root.fill().await?,
    }
    let before = root.count()?;
    let operations = (0..threads)
        .map(|thread| root.clone().operation(shape, thread))
        .collect();
    Ok(PreparedThreads {
        operations,
        operations_max,
        root,
        shape,
        before,
    })
}

impl PreparedThreads {
    /// Compares the folder with the number of acknowledged operations.
    pub fn check(&self, acknowledged: u64) -> anyhow::Result<()> {
        let expected = match self.shape {
            Shape::Create => self.before + acknowledged,
            Shape::Delete => self.before - acknowledged,
            _ => self.before,
        };
        let found = self.root.count()?;
        if found != expected {
            bail!("files: {found} are there, {expected} were expected");
        }
        Ok(())
    }
}

impl Root {
    fn new(folder: &Folder, layout: Layout, calls: Calls) -> anyhow::Result<Self> {
        let (made, temporary) = if layout.retained {
            (folder.path.join(RETAINED).join(layout.key()), None)
        } else {
            let made = tempfile::Builder::new()
                .prefix("dbos-bench-")
                .tempdir_in(&folder.path)?;
            (made.path().to_path_buf(), Some(made))
        };
        let mut directories = Vec::new();
        for user in 0..layout.users {
            let path = made.join(user.to_string());
            fs::create_dir_all(&path)?;
            directories.push(File::open(path)?);
        }
        Ok(Self {
            folder: made,
            _temporary: temporary,
            directories,
            layout,
            calls,
            fsync: folder.fsync,
        })
    }

    fn path(&self, user: u64, file: u64) -> PathBuf {
        self.folder.join(format!("{user}/{file}"))
    }

    fn stream(&self, thread: u32) -> PathBuf {
        self.folder.join(format!("0/stream{thread}"))
    }

    fn create(&self, n: u64) -> std::io::Result<()> {
        let user = n % self.layout.users;
        let file = File::create_new(self.path(user, n))?;
        if self.fsync {
            file.sync_all()?;
            self.directories[user as usize].sync_all()?;
        }
        Ok(())
    }

    fn delete(&self, n: u64) -> std::io::Result<()> {
        let user = n % self.layout.users;
        fs::remove_file(self.path(user, n))?;
        if self.fsync {
            self.directories[user as usize].sync_all()?;
        }
        Ok(())
    }

    /// Makes a filled file, or a directory's names, durable where operations are.
    fn settle(&self, filled: &File) -> std::io::Result<()> {
        match self.fsync {
            true => filled.sync_all(),
            false => Ok(()),
        }
    }

    async fn create_for(&self, time: Duration) -> std::io::Result<u64> {
        let start = Instant::now();
        let mut made = 0;
        while start.elapsed() < time && made < crate::files::DELETED_MAX {
            File::create_new(self.path(made % self.layout.users, made))?;
            made += 1;
            yield_now().await;
        }
        self.directories.iter().try_for_each(|d| self.settle(d))?;
        Ok(made)
    }

    async fn fill(&self) -> std::io::Result<()> {
        let content = vec![1; self.layout.block * self.layout.blocks as usize];
        for user in 0..self.layout.users {
            for file in 0..self.layout.files {
                let file = File::create(self.path(user, file))?;
                file.write_all_at(&content, 0)?;
                self.settle(&file)?;
                yield_now().await;
            }
        }
        Ok(())
    }

    async fn fill_streams(&self, threads: u32) -> std::io::Result<()> {
        let chunk = vec![1; self.layout.request_bytes()];
        let length = self.layout.blocks * self.layout.block as u64;
        for path in (0..threads).map(|thread| self.stream(thread)) {
            // A retained layout may have some of the files already.
            if path.metadata().is_ok_and(|file| file.len() == length) {
                continue;
            }
            let file = File::create(path)?;
            for block in (0..self.layout.blocks).step_by(self.layout.request as usize) {
                file.write_all_at(&chunk, block * self.layout.block as u64)?;
                yield_now().await;
            }
            self.settle(&file)?;
        }
        Ok(())
    }

    /// Files with sizes only, in directories.
    async fn fill_tree(&self) -> std::io::Result<()> {
        for user in 0..self.layout.users {
            for file in 0..self.layout.files {
                let size = crate::files::aggregate_size(user * self.layout.files + file);
                File::create(self.path(user, file))?.set_len(size)?;
                yield_now().await;
            }
        }
        Ok(())
    }

    fn count(&self) -> std::io::Result<u64> {
        let mut count = 0;
        for user in 0..self.layout.users {
            count += fs::read_dir(self.folder.join(user.to_string()))?.count() as u64;
        }
        Ok(count)
    }

    /// Blocks of one file: opened once, and synced once.
    fn file_blocks(
        &self,
        reads: bool,
        path: &Path,
        blocks: &[(u64, u64)],
        data: &mut [u8],
    ) -> std::io::Result<()> {
        let mut offsets = blocks
            .iter()
            .map(|(_, block)| block * self.layout.block as u64);
        let file = match self.calls {
            Calls::Usual => OpenOptions::new().read(reads).write(!reads).open(path)?,
            Calls::Paper => fstream::open(path)?,
        };
        match self.calls {
            Calls::Usual if reads => {
                return offsets.try_for_each(|at| file.read_exact_at(data, at));
            }
            Calls::Paper if reads => return fstream::read(&file, offsets, data),
            Calls::Usual => offsets.try_for_each(|at| file.write_all_at(data, at))?,
            Calls::Paper => fstream::write(&file, offsets, data)?,
        }
        if self.fsync {
            file.sync_data()?;
        }
        Ok(())
    }

    fn walk(&self) -> std::io::Result<u64> {
        match self.calls {
            Calls::Usual => tree_walk::aggregate(&self.folder),
            Calls::Paper => paper_walk::aggregate(&self.folder),
        }
    }

    fn operation(self: Arc<Self>, shape: Shape, thread: u32) -> ThreadOperation {
        let mut data = vec![thread as u8; self.layout.request_bytes()];
        let step = AtomicU64::new(self.layout.first_block());
        Box::new(move |n| {
            let done = match shape {
                Shape::Create => self.create(n),
                Shape::Delete => self.delete(n),
                Shape::SeqWrite | Shape::SeqRead => {
                    let block =
                        step.fetch_add(self.layout.request, Ordering::Relaxed) % self.layout.blocks;
                    let (reads, path) = (shape == Shape::SeqRead, self.stream(thread));
                    self.file_blocks(reads, &path, &[(0, block)], &mut data)
                }
                Shape::Aggregate => self.walk().and_then(|sum| {
                    let files = self.layout.users * self.layout.files;
                    match sum == crate::files::aggregate_sum(files) {
                        true => Ok(()),
                        false => Err(std::io::Error::other(format!("the sum is {sum}"))),
                    }
                }),
                _ => self.blocks(shape, n, &mut data),
            };
            done.map_err(|error| error.to_string())
        })
    }

    fn blocks(&self, shape: Shape, n: u64, data: &mut [u8]) -> std::io::Result<()> {
        let user = n % self.layout.users;
        let places = place(shape, &self.layout);
        let mut files = places.chunk_by(|one, next| one.0 == next.0);
        files.try_for_each(|blocks| {
            let path = self.path(user, blocks[0].0);
            self.file_blocks(shape.reads(), &path, blocks, data)
        })
    }
}
