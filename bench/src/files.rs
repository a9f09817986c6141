//! Files: one operation is one file created or deleted, or so many blocks of one user written or read.
//!
//! The same shapes run on the file system of rows and, by system calls, in a folder ([`crate::peers::ext4`]).

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use dbfs::{BlockWriter, FileSystem, Kind, NewUser, Tree};
use dbos_client::Client;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt, TryStreamExt};
use rand::RngExt;
use rand::seq::index::sample;

use crate::load::{BySource, Source};
use crate::removal;
use crate::run::{Operation, Prepared, expect_equal, on_slots, operation};

/// Most bytes of a block.
pub const BLOCK_MAX: usize = 4 << 20;
/// Files that are made for `delete` at most.
pub(crate) const DELETED_MAX: u64 = 2_000_000;
/// `aggregate` adds the sizes of files that have at least so many bytes.
pub(crate) const AGGREGATE_MIN: u64 = 20_000;
/// The subfolder in which a file system keeps the files of retained layouts.
pub const RETAINED: &str = "dbos-bench-retained";
/// Blocks of the mixes' operations.
pub const MIX: usize = 20;
/// Parallel files that are made at once.
const FILL_STREAMS: usize = 4;
/// Files that are looked up at once.
const LOOKUPS_IN_FLIGHT: usize = 64;
/// Bytes written at once while files are made.
const FILL_BYTES: usize = 256 << 10;

/// The directory of `create` and `delete`. In the root, a file system need not check the parent.
pub(crate) const DIRECTORY: &str = "/files";
/// The paper's write: one buffer, which the node stores in each of the blocks.
const WRITE_ONE_BUFFER: &str =
    "SELECT dbfs_write_many($1, $2, $3, $4, $5, array_fill($6::bytea, ARRAY[$7::int4]))";

/// The calls that make up an operation on blocks, or a walk over a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    /// A database gets a buffer for each block. A file system gets a `pread` or `pwrite` for each
    /// block, and a `stat` relative to the open directory for each entry.
    Usual,
    /// Those of the paper's artifact. A database gets one buffer for all random blocks, and each
    /// sequential block in its own partition, so that only a block is atomic. A file system
    /// gets the calls of C++'s `fstream`, and a `stat` and an `opendir` of each entry's whole path.
    Paper,
}

/// What one operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// An empty file is made.
    Create,
    /// An empty file is deleted.
    Delete,
    /// A random block is written.
    Write,
    /// A random block is read.
    Read,
    /// 20 random blocks of one random file are written.
    Write1x20,
    /// One random block of each of 20 random files is written.
    Write20x1,
    /// 20 random blocks of one random file are read.
    Read1x20,
    /// One random block of each of 20 random files is read.
    Read20x1,
    /// The next block of a parallel file is written; each operation in flight has its own file.
    SeqWrite,
    /// The next block of a parallel file is read.
    SeqRead,
    /// The sizes of a tree's larger files are added up.
    Aggregate,
}

impl Shape {
    pub const ALL: [(&str, Self); 11] = [
        ("create", Self::Create),
        ("delete", Self::Delete),
        ("write", Self::Write),
        ("read", Self::Read),
        ("write-1x20", Self::Write1x20),
        ("write-20x1", Self::Write20x1),
        ("read-1x20", Self::Read1x20),
        ("read-20x1", Self::Read20x1),
        ("seq-write", Self::SeqWrite),
        ("seq-read", Self::SeqRead),
        ("aggregate", Self::Aggregate),
    ];

    /// Whether operations read or write blocks: then their size matters.
    pub fn has_blocks(self) -> bool {
        !matches!(self, Self::Create | Self::Delete | Self::Aggregate)
    }

    pub(crate) fn reads(self) -> bool {
        matches!(self, Self::Read | Self::Read1x20 | Self::Read20x1)
    }
}

/// File and block of each block of one operation.
pub(crate) fn place(shape: Shape, layout: &Layout) -> Vec<(u64, u64)> {
    let mut rng = rand::rng();
    let (files, blocks) = (layout.files as usize, layout.blocks as usize);
    match shape {
        Shape::Read1x20 | Shape::Write1x20 => {
            let file = rng.random_range(0..layout.files);
            let blocks = sample(&mut rng, blocks, MIX).into_iter();
            blocks.map(|block| (file, block as u64)).collect()
        }
        Shape::Read20x1 | Shape::Write20x1 => sample(&mut rng, files, MIX)
            .into_iter()
            .map(|file| (file as u64, rng.random_range(0..layout.blocks)))
            .collect(),
        _ => vec![(
            rng.random_range(0..layout.files),
            rng.random_range(0..layout.blocks),
        )],
    }
}

/// Operations that have every block of a user, and each some block that none before had.
fn every_place(shape: Shape, layout: &Layout) -> impl Iterator<Item = Vec<(u64, u64)>> {
    let Layout { files, blocks, .. } = *layout;
    let mix = MIX as u64;
    // What goes together, and how often: the last ones begin earlier where it does not come out even.
    let (of, others) = match shape {
        Shape::Read20x1 => (files, blocks),
        _ => (blocks, files),
    };
    let together = if shape == Shape::Read { 1 } else { mix.min(of) };
    (0..others).flat_map(move |other| {
        (0..of.div_ceil(together)).map(move |part| {
            let first = (part * together).min(of - together);
            let place = |n| match shape {
                Shape::Read20x1 => (n, other),
                _ => (other, n),
            };
            (first..first + together).map(place).collect()
        })
    })
}

/// Size of the `n`-th file of the tree for `aggregate`: 0 to 39,999 bytes.
pub(crate) fn aggregate_size(n: u64) -> u64 {
    n * 7919 % 40_000
}

/// What `aggregate` must find among so many files.
pub(crate) fn aggregate_sum(files: u64) -> u64 {
    (0..files)
        .map(aggregate_size)
        .filter(|size| *size >= AGGREGATE_MIN)
        .sum()
}

/// The names of this process's users begin with it.
static OWN: LazyLock<String> = LazyLock::new(|| format!("bench-{:08x}", rand::random::<u32>()));
static RUNS: AtomicU32 = AtomicU32::new(0);

/// Removes the users of runs that were given up, with all that they have.
pub(crate) async fn remove_left_over(client: &Client) -> anyhow::Result<()> {
    let fs = FileSystem::new(client.clone());
    let sql = "SELECT user_name FROM fs_user WHERE user_name LIKE $1";
    let pattern = format!("{}-%", *OWN);
    for row in client.read_all(sql, &[&pattern]).await? {
        let user: String = row.get(0);
        let tree = fs.tree(&user).await?;
        removal::of_user(client, &tree, user).await?;
    }
    Ok(())
}

/// Users are made anew for each run, so that what a failed one left does not count.
#[derive(Clone)]
struct Run {
    client: Client,
    pattern: String,
    trees: Vec<Rc<Tree>>,
    layout: Layout,
}

impl Run {
    async fn new(client: Client, layout: Layout) -> anyhow::Result<Self> {
        let fs = FileSystem::new(client.clone());
        let name = match layout.retained {
            true => format!("{}-{}", *OWN, layout.key()),
            false => format!("{}-{}", *OWN, RUNS.fetch_add(1, Ordering::Relaxed)),
        };
        // An installation reads at a snapshot, so a run on retained files does not repeat it.
        if !layout.retained || fs.tree(&format!("{name}-0")).await.is_err() {
            dbfs::install(&client).await?;
        }
        let mut trees = Vec::new();
        for user in 0..layout.users {
            let user_name = format!("{name}-{user}");
            let home = Some(i64::try_from(user)?);
            fs.create_user(NewUser {
                name: &user_name,
                home,
                block_size: i32::try_from(layout.block)?,
            })
            .await?;
            trees.push(Rc::new(fs.tree(&user_name).await?));
        }
        Ok(Self {
            client,
            pattern: format!("{name}-%"),
            trees,
            layout,
        })
    }

    fn tree(&self, n: u64) -> Rc<Tree> {
        self.trees[(n % self.layout.users) as usize].clone()
    }

    async fn count(&self) -> anyhow::Result<u64> {
        let sql = "SELECT count(*) FROM directory WHERE user_name LIKE $1 AND kind <> 0";
        let rows = self.client.read_all(sql, &[&self.pattern]).await?;
        Ok(rows[0].get::<_, i64>(0).try_into()?)
    }

    /// Counts the files that have all the layout's blocks, among these pairs of a user and a file.
    ///
    /// Each is looked up by its key. A scan would read at a snapshot, after which a node without
    /// a history window keeps old versions for as long as a statement may run.
    async fn complete(&self, files: impl Iterator<Item = (u64, u64)>) -> anyhow::Result<u64> {
        let size = i64::try_from(self.layout.blocks * self.layout.block as u64)?;
        let look_up = async |(user, file)| match self.tree(user).stat(&format!("/{file}")).await {
            Ok(stat) => Ok(u64::from(stat.size == size)),
            Err(error) if error.sqlstate() == Some(sqlstate::UNDEFINED_FILE) => Ok(0),
            Err(error) => Err(error),
        };
        let found = stream::iter(files).map(look_up).buffered(LOOKUPS_IN_FLIGHT);
        let found: Vec<u64> = found.try_collect().await?;
        Ok(found.into_iter().sum())
    }

    /// The complete files of the shapes that read or write random blocks.
    async fn complete_files(&self) -> anyhow::Result<u64> {
        let files = self.layout.files;
        let of_user = |user| (0..files).map(move |file| (user, file));
        self.complete((0..self.layout.users).flat_map(of_user))
            .await
    }

    /// The complete files of the first `streams` streams.
    async fn complete_streams(&self, streams: u32) -> anyhow::Result<u64> {
        let files = (0..u64::from(streams)).map(|stream| (stream, stream));
        self.complete(files).await
    }

    /// The files that a run of this shape works on.
    async fn files(&self, shape: Shape, in_flight: u32) -> anyhow::Result<u64> {
        match shape {
            Shape::Create | Shape::Delete | Shape::Aggregate => self.count().await,
            Shape::SeqWrite | Shape::SeqRead => self.complete_streams(in_flight).await,
            _ => self.complete_files().await,
        }
    }

    async fn make_directories(&self) -> anyhow::Result<()> {
        try_join_all(self.trees.iter().map(|tree| tree.mkdir(DIRECTORY))).await?;
        Ok(())
    }

    /// Removes the users with all that they have, unless the layout retains them.
    async fn remove(&self) -> anyhow::Result<()> {
        if self.layout.retained {
            return Ok(());
        }
        let users = self.trees.iter().enumerate();
        let removals = users.map(|(user, tree)| {
            let name = self.pattern.replace('%', &user.to_string());
            removal::of_user(&self.client, tree, name)
        });
        try_join_all(removals).await?;
        Ok(())
    }
}

/// `in_flight` and `fill_for` say how many streams there are, and how long files are made for `delete`.
pub(crate) async fn prepare(
    client: Client,
    shape: Shape,
    layout: Layout,
    calls: Calls,
    in_flight: u32,
    fill_for: Duration,
) -> anyhow::Result<Prepared> {
    let run = Run::new(client, layout).await?;
    if shape.reads() {
        return prepare_reads(run, shape, in_flight).await;
    }
    let mut operations_max = None;
    let writers = Writers::default();
    let operation: Operation = match shape {
        Shape::Create => {
            run.make_directories().await?;
            create(run.clone())
        }
        Shape::Delete => {
            run.make_directories().await?;
            operations_max = Some(create_for(&run, in_flight, fill_for).await?);
            delete(run.clone())
        }
        Shape::SeqWrite if calls == Calls::Paper => {
            fill_streams(&run, in_flight).await?;
            block_writes(&run, in_flight, &writers).await?
        }
        Shape::SeqWrite | Shape::SeqRead => {
            fill_streams(&run, in_flight).await?;
            streams(run.clone(), shape, in_flight)
        }
        Shape::Aggregate => {
            fill_tree(&run).await?;
            aggregate(run.clone())
        }
        _ => {
            fill(&run).await?;
            match calls {
                Calls::Usual => writes(run.clone(), shape),
                Calls::Paper => writes_of_one_buffer(run.clone(), shape),
            }
        }
    };
    let before = run.files(shape, in_flight).await?;
    let check = move |acknowledged: u64| async move {
        let expected = match shape {
            Shape::Create => before + acknowledged,
            Shape::Delete => before - acknowledged,
            _ => before,
        };
        let open = writers.take().into_iter().flatten();
        try_join_all(open.map(BlockWriter::close)).await?;
        let found = run.files(shape, in_flight).await?;
        expect_equal("files", found.try_into()?, expected)?;
        run.remove().await
    };
    let mut prepared = Prepared::new(operation, check);
    prepared.operations_max = operations_max;
    Ok(prepared)
}

/// A cache is filled before, as the page cache has what was just written.
async fn prepare_reads(run: Run, shape: Shape, in_flight: u32) -> anyhow::Result<Prepared> {
    fill(&run).await?;
    let filling = match run.client.caches() {
        true => fill_cache(&run, shape, in_flight).await?,
        false => BySource::default(),
    };
    let expected = run.layout.users * run.layout.files;
    let counted = run.clone();
    let check = move |_| async move {
        let found = counted.complete_files().await?;
        expect_equal("files", found.try_into()?, expected)?;
        counted.remove().await
    };
    Ok(Prepared::reading(reads(run, shape), filling, check))
}

/// Reads every block, in operations of the shape.
async fn fill_cache(run: &Run, shape: Shape, in_flight: u32) -> anyhow::Result<BySource> {
    let operations = (0..run.layout.users)
        .flat_map(|user| every_place(shape, &run.layout).map(move |places| (user, places)));
    let timed = RefCell::new(BySource::default());
    stream::iter(operations.map(anyhow::Ok))
        .try_for_each_concurrent(in_flight as usize, |(user, places)| {
            let timed = &timed;
            async move {
                let began = Instant::now();
                let source = read_blocks(run, user, places).await?;
                timed.borrow_mut().add(source, began.elapsed());
                Ok(())
            }
        })
        .await?;
    Ok(timed.into_inner())
}

/// Makes the files whose blocks are written or read.
async fn fill(run: &Run) -> anyhow::Result<()> {
    if run.layout.retained && run.layout.reuses(run.complete_files().await?) {
        return Ok(());
    }
    let layout = run.layout;
    let bytes = layout.block * layout.blocks as usize;
    for tree in &run.trees {
        let files = (0..layout.files).map(|file| async move {
            let path = format!("/{file}");
            tree.create(&path, Kind::Localized, None).await?;
            write_all(tree, &path, bytes, layout.block).await
        });
        try_join_all(files).await?;
    }
    Ok(())
}

/// Whole blocks at a time, also of large ones.
async fn write_all(tree: &Tree, path: &str, bytes: usize, block: usize) -> anyhow::Result<()> {
    let mut at = 0;
    while at < bytes {
        let chunk = vec![1; FILL_BYTES.max(block).min(bytes - at)];
        tree.write(path, i64::try_from(at)?, &chunk).await?;
        at += chunk.len();
    }
    Ok(())
}

async fn fill_tree(run: &Run) -> anyhow::Result<()> {
    if run.layout.retained && run.layout.reuses(run.count().await?) {
        return Ok(());
    }
    // One user's tree in the papers' query: everything belongs to the first user.
    let tree = run.tree(0);
    for directory in 0..run.layout.users {
        let tree = &tree;
        tree.mkdir(&format!("/{directory}")).await?;
        let files = (0..run.layout.files).map(|file| async move {
            let path = format!("/{directory}/{file}");
            let size = aggregate_size(directory * run.layout.files + file);
            tree.create(&path, Kind::Localized, None).await?;
            tree.truncate(&path, size as i64).await
        });
        try_join_all(files).await?;
    }
    Ok(())
}

fn create(run: Run) -> Operation {
    operation(async move |n| {
        let path = format!("{DIRECTORY}/{n}");
        run.tree(n).create(&path, Kind::Localized, None).await?;
        Ok(())
    })
}

fn delete(run: Run) -> Operation {
    operation(async move |n| Ok(run.tree(n).delete(&format!("{DIRECTORY}/{n}")).await?))
}

/// Makes files 0, 1, 2, ... for some time; returns how many.
async fn create_for(run: &Run, in_flight: u32, time: Duration) -> anyhow::Result<u64> {
    let (next, start) = (Cell::new(0), Instant::now());
    let make = async |_| {
        while start.elapsed() < time && next.get() < DELETED_MAX {
            let n = next.replace(next.get() + 1);
            let path = format!("{DIRECTORY}/{n}");
            run.tree(n).create(&path, Kind::Localized, None).await?;
        }
        anyhow::Ok(())
    };
    try_join_all((0..in_flight).map(make)).await?;
    Ok(next.get())
}

fn writes(run: Run, shape: Shape) -> Operation {
    operation(async move |n| {
        let (tree, layout) = (run.tree(n), run.layout);
        let data = vec![n as u8; layout.block];
        let path = |(file, block)| (format!("/{file}"), (block as usize * layout.block) as i64);
        let places: Vec<(String, i64)> = place(shape, &layout).into_iter().map(path).collect();
        if let [(path, at)] = &places[..] {
            tree.write(path, *at, &data).await?;
            return Ok(());
        }
        let pieces = places
            .iter()
            .map(|(path, at)| (path.as_str(), *at, &data[..]));
        tree.write_many(&pieces.collect::<Vec<_>>()).await?;
        Ok(())
    })
}

fn writes_of_one_buffer(run: Run, shape: Shape) -> Operation {
    operation(async move |n| {
        let layout = run.layout;
        let tree = run.tree(n);
        let home = tree.home();
        let user = tree.user();
        let places = place(shape, &layout);
        let parents = vec!["/"; places.len()];
        let names: Vec<String> = places.iter().map(|(file, _)| file.to_string()).collect();
        let offset = |(_, block): &(u64, u64)| (*block as usize * layout.block) as i64;
        let offsets: Vec<i64> = places.iter().map(offset).collect();
        let buffer = vec![n as u8; layout.block];
        let blocks = i32::try_from(places.len())?;
        let params: dbos_client::Params<'_> =
            &[&home, &user, &parents, &names, &offsets, &buffer, &blocks];
        run.client.call(home, WRITE_ONE_BUFFER, params).await?;
        Ok(())
    })
}

fn reads(run: Run, shape: Shape) -> Operation<Option<Source>> {
    operation(async move |n| {
        let places = place(shape, &run.layout);
        read_blocks(&run, n, places).await.map(Some)
    })
}

/// Blocks of the `n`-th user. Those that are not in memory are asked for together.
async fn read_blocks(run: &Run, n: u64, places: Vec<(u64, u64)>) -> anyhow::Result<Source> {
    let (tree, layout) = (run.tree(n), run.layout);
    let size = layout.block as i64;
    let mut asked = Vec::new();
    for (file, block) in places {
        let (path, at) = (format!("/{file}"), block as i64 * size);
        match tree.read_kept(&path, at, size)? {
            Some(data) => check_size(&data, layout.block)?,
            None => asked.push((path, at)),
        }
    }
    if asked.is_empty() {
        return Ok(Source::Memory);
    }
    // What is to be kept is read one by one.
    if asked.len() > 1 && !run.client.caches() {
        let places: Vec<_> = asked.iter().map(|(p, at)| (p.as_str(), *at)).collect();
        let read = tree.read_many(&places, size).await?;
        read.iter()
            .try_for_each(|data| check_size(data, layout.block))?;
        return Ok(Source::Target);
    }
    let asked = asked
        .iter()
        .map(|(path, at)| read_block(&tree, path, *at, layout.block));
    try_join_all(asked).await?;
    Ok(Source::Target)
}

async fn read_block(tree: &Tree, path: &str, at: i64, size: usize) -> anyhow::Result<()> {
    check_size(&tree.read(path, at, size as i64).await?, size)
}

fn check_size(data: &[u8], size: usize) -> anyhow::Result<()> {
    ensure!(data.len() == size, "{} bytes instead of {size}", data.len());
    Ok(())
}

/// Parallel files of a fixed length that operations go through from end to end, again and again.
/// The files are dealt to the users in turn.
async fn fill_streams(run: &Run, in_flight: u32) -> anyhow::Result<()> {
    let layout = run.layout;
    let fill = async |stream: u32| {
        let (tree, path) = (run.tree(stream.into()), format!("/{stream}"));
        tree.create(&path, Kind::Parallel, None).await?;
        let bytes = layout.block * layout.blocks as usize;
        write_all(&tree, &path, bytes, layout.request_bytes()).await
    };
    // A retained layout may have some of the files already.
    let missing = u32::try_from(run.complete_streams(in_flight).await?)?..in_flight;
    stream::iter(missing.map(anyhow::Ok))
        .try_for_each_concurrent(FILL_STREAMS, &fill)
        .await
}

const STREAMS_EXHAUSTED: &str = "more operations in flight than streams";

/// The writer of each stream, while no operation uses it.
type Writers = Rc<RefCell<Vec<Option<BlockWriter>>>>;

async fn block_writes(run: &Run, in_flight: u32, writers: &Writers) -> anyhow::Result<Operation> {
    let layout = run.layout;
    for stream in 0..in_flight {
        let writer = run
            .tree(stream.into())
            .block_writer(&format!("/{stream}"))
            .await?;
        writers.borrow_mut().push(Some(writer));
    }
    let writers = Rc::clone(writers);
    let free = (0..in_flight as usize).map(|stream| (stream, layout.first_block()));
    let step = async move |n, (stream, block): &mut (usize, u64)| {
        let at = (*block as usize * layout.block) as i64;
        *block = (*block + layout.request) % layout.blocks;
        let writer = writers.borrow_mut()[*stream].take();
        let mut writer = writer.context("a stream's last write was cancelled")?;
        let written = writer
            .write(at, vec![n as u8; layout.request_bytes()].into())
            .await;
        writers.borrow_mut()[*stream] = Some(writer);
        Ok(written?)
    };
    Ok(on_slots(free.collect(), STREAMS_EXHAUSTED, step))
}

fn streams(run: Run, shape: Shape, in_flight: u32) -> Operation {
    let layout = run.layout;
    let free = (0..in_flight).map(|stream| (stream, layout.first_block()));
    let free: Vec<(u32, u64)> = free.collect();
    let step = async move |n, (stream, block): &mut (u32, u64)| {
        let (tree, path) = (run.tree((*stream).into()), format!("/{stream}"));
        let at = (*block as usize * layout.block) as i64;
        *block = (*block + layout.request) % layout.blocks;
        let bytes = layout.request_bytes();
        if shape == Shape::SeqRead {
            return read_block(&tree, &path, at, bytes).await;
        }
        tree.write(&path, at, &vec![n as u8; bytes]).await?;
        Ok(())
    };
    on_slots(free, STREAMS_EXHAUSTED, step)
}

fn aggregate(run: Run) -> Operation {
    let expected = aggregate_sum(run.layout.users * run.layout.files) as i64;
    let user = run.pattern.replace('%', "0");
    operation(async move |_| {
        let home = run.trees[0].home();
        let params: dbos_client::Params<'_> = &[&home, &user, &(AGGREGATE_MIN as i64)];
        let sum: i64 = dbos_client::first_field(&run.client.read(home, AGGREGATE, params).await?)?;
        ensure!(sum == expected, "the sum is {sum} instead of {expected}");
        Ok(())
    })
}

/// The papers' query over file metadata: all of it is this statement.
pub const AGGREGATE: &str = include_str!("../sql/aggregate.sql");
/// Its opponent on a file system: the source of a walk with the calls of the paper's artifact.
pub const PAPER_WALK: &str = include_str!("peers/paper_walk.rs");

/// Bytes of all files whose blocks are written or read at random, roughly: of large blocks there
/// are fewer, but what an operation needs.
const RANDOM_BYTES_MAX: usize = 64 << 20;

/// What is there before the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub users: u64,
    /// Files of a user.
    pub files: u64,
    /// Blocks of a file.
    pub blocks: u64,
    /// Bytes of a block.
    pub block: usize,
    /// Blocks that one sequential read or write covers. It divides `blocks`; other shapes need 1.
    pub request: u64,
    /// The files outlive the run, and later runs with the same layout reuse them. The caller
    /// removes the cluster, or the folder [`RETAINED`]. Not for `create` and `delete`.
    pub retained: bool,
}

impl Layout {
    /// With the papers' 40 users, and for the mixes their files: a gigabyte. Other files stay
    /// small, as they are filled before each run.
    pub fn of_papers(shape: Shape) -> Self {
        let mut layout = Self::of(shape, None);
        match shape {
            Shape::Write1x20 | Shape::Write20x1 | Shape::Read1x20 | Shape::Read20x1 => {
                (layout.users, layout.files, layout.blocks) = (40, 100, 128);
            }
            // One user's tree.
            Shape::Aggregate => {}
            _ => layout.users = 40,
        }
        layout
    }

    /// So much that filling it does not take longer than a short run; with blocks of `size` bytes,
    /// if it is given.
    pub fn of(shape: Shape, size: Option<usize>) -> Self {
        let (users, mut files, mut blocks, block) = match shape {
            // Files as long as the papers': of shorter ones 20 blocks are most, and go to the disk
            // nearly in one piece.
            Shape::Write1x20 | Shape::Read1x20 => (8, 6, 128, 2048),
            Shape::Write20x1 | Shape::Read20x1 => (8, 24, 32, 2048),
            Shape::SeqWrite | Shape::SeqRead => (1, 0, 16, 1 << 20),
            Shape::Aggregate => (10, 100, 0, 4096),
            _ => (16, 4, 64, 4096),
        };
        let block = size.unwrap_or(block);
        // Of a user.
        let most = (RANDOM_BYTES_MAX / block.max(1)) as u64 / users;
        match shape {
            Shape::Write1x20 | Shape::Read1x20 => {
                blocks = blocks.min(most).max(MIX as u64);
                files = files.min(most / blocks).max(1);
            }
            Shape::Write20x1 | Shape::Read20x1 | Shape::Write | Shape::Read => {
                blocks = blocks.min(most / files).max(1);
            }
            _ => {}
        }
        Self {
            users,
            files,
            blocks,
            block,
            request: 1,
            retained: false,
        }
    }

    /// Names the retained files of this layout.
    pub(crate) fn key(&self) -> String {
        let users = self.users;
        let files = self.files;
        let blocks = self.blocks;
        let block = self.block;
        format!("{users}x{files}x{blocks}x{block}")
    }

    /// Whether a run that finds `files` files can use them in place of making its own.
    pub(crate) fn reuses(&self, files: u64) -> bool {
        self.retained && files > 0 && files == self.users * self.files
    }

    /// The block at which a stream starts. It is random, so that short runs cover the whole file.
    pub(crate) fn first_block(&self) -> u64 {
        // The files of `aggregate` have no blocks.
        let requests = (self.blocks / self.request).max(1);
        rand::random_range(0..requests) * self.request
    }

    /// Bytes of one sequential read or write.
    pub fn request_bytes(&self) -> usize {
        self.block * self.request as usize
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_cache_is_filled_with_every_block_and_each_operation_adds_some() {
        for shape in [Shape::Read, Shape::Read1x20, Shape::Read20x1] {
            let layout = Layout::of(shape, None);
            let mut read = BTreeSet::new();
            for places in every_place(shape, &layout) {
                assert_eq!(places.len(), place(shape, &layout).len());
                let before = read.len();
                read.extend(places);
                assert!(read.len() > before, "{shape:?}");
            }
            assert_eq!(read.len() as u64, layout.files * layout.blocks);
            let last = (layout.files - 1, layout.blocks - 1);
            assert_eq!(read.last(), Some(&last), "{shape:?}");
        }
    }
}
