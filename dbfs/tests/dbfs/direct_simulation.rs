//! A seeded simulation of direct writes, over the real procedures.
//!
//! The seed interleaves the steps of several writers of one file with other changes and the sweeper.
//! A writer may die after any step, and the network may deliver its blocks at any later time. After
//! each step the file must equal a model, in which only a recorded write has an effect. At the end no
//! block may lie beyond the file's end.

use std::time::SystemTime;

use bytes::Bytes;
use dbfs::posix::{BlockClaim, Changes, Extension, History, Volume, WriteEffects};
use dbfs::{FileSystem, Kind, NewUser, Tree};
use dbos_client::{Client, first_field};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use testkit::engines;

const BLOCK: usize = 16;
const SEEDS: u64 = 6;
const STEPS: u8 = 120;
/// For each, the text to replace in `direct.sql`, and its replacement.
const INJECTED_BUGS: [(&str, &str); 3] = [
    // An ended claim keeps its unrecorded blocks.
    ("WHILE low <= last LOOP", "WHILE false LOOP"),
    // A late block is stored.
    (
        "FOR UPDATE SKIP LOCKED;\n    IF NOT FOUND THEN\n        RETURN false;\n    END IF;\n    UPDATE",
        "FOR UPDATE SKIP LOCKED;\n    UPDATE",
    ),
    // A claim's end deletes recorded blocks.
    ("SET first_unrecorded = next,", "SET"),
];

/// A write of one writer. Each block is a message of its own.
struct Write {
    offset: usize,
    data: Bytes,
    unsent: Vec<usize>,
}

struct Writer {
    claim: BlockClaim,
    /// Oldest first.
    writes: Vec<Write>,
    end: usize,
    /// It has died, or a call was refused. Only its blocks still arrive.
    has_stopped: bool,
}

struct Simulation {
    rng: StdRng,
    client: Client,
    tree: Tree,
    volume: Volume,
    inode: i64,
    model: Vec<u8>,
    writers: Vec<Writer>,
    records: usize,
}

impl Simulation {
    async fn new(client: &Client, user: &str, seed: u64) -> Self {
        let files = FileSystem::new(client.clone());
        files.create_user(NewUser::named(user)).await.unwrap();
        let tree = files.tree(user).await.unwrap();
        let model = vec![255; 40];
        let created = tree.create("/f", Kind::Parallel, Some(BLOCK as i32));
        created.await.unwrap();
        tree.write("/f", 0, &model).await.unwrap();
        Self {
            rng: StdRng::seed_from_u64(seed),
            client: client.clone(),
            volume: Volume::new(tree.clone()),
            inode: tree.stat("/f").await.unwrap().file_id,
            tree,
            model,
            writers: Vec::new(),
            records: 0,
        }
    }

    /// Returns the number of recorded writes, or what was wrong.
    async fn run(mut self) -> Result<usize, String> {
        for step in 1..=STEPS {
            self.step(step).await;
            if self.tree.read_all("/f").await.unwrap() != self.model {
                return Err(format!("the content is wrong after step {step}"));
            }
        }
        self.sweep().await;
        let sql = "SELECT count(*) FROM parallel_file WHERE file_id = $1 AND block_no >= $2";
        let blocks = self.model.len().div_ceil(BLOCK) as i64;
        let rows = self.client.read_all(sql, &[&self.inode, &blocks]).await;
        match first_field::<i64>(&rows.unwrap()).unwrap() {
            0 => Ok(self.records),
            left => Err(format!("{left} blocks lie beyond the end")),
        }
    }

    async fn step(&mut self, byte: u8) {
        if self.writers.last().is_none_or(|writer| writer.has_stopped) {
            return self.claim().await;
        }
        let newest = self.writers.len() - 1;
        match self.rng.random_range(0..40) {
            0 => self.claim().await,
            1 => self.sweep().await,
            2 => self.writers[newest].has_stopped = true,
            3 | 4 => self.resize().await,
            5 => self.write_in_one_transaction(byte).await,
            6..12 => self.begin_write(newest, byte),
            12..17 => {
                let any = self.rng.random_range(0..=newest);
                self.advance(any).await;
            }
            _ if self.writers[newest].writes.is_empty() => self.begin_write(newest, byte),
            _ => self.advance(newest).await,
        }
    }

    async fn claim(&mut self) {
        let claim = self.volume.claim_end(self.inode, None).await;
        self.writers.push(Writer {
            claim: claim.unwrap().unwrap(),
            writes: Vec::new(),
            end: self.model.len(),
            has_stopped: false,
        });
    }

    async fn sweep(&self) {
        let sql = "SELECT fs.end_idle_claim('0 seconds')";
        while first_field(&self.client.read_all(sql, &[]).await.unwrap()).unwrap() {}
    }

    async fn resize(&mut self) {
        let size = self.rng.random_range(1..self.model.len() + 6 * BLOCK);
        let changes = Changes {
            size: Some(size as i64),
            ..Changes::default()
        };
        let changed = self.volume.set_attributes(self.inode, changes, None);
        changed.await.unwrap();
        self.model.resize(size, 0);
    }

    async fn write_in_one_transaction(&mut self, byte: u8) {
        let offset = self.rng.random_range(0..self.model.len() + 3 * BLOCK);
        self.tree.write("/f", offset as i64, &[byte]).await.unwrap();
        self.model.resize(self.model.len().max(offset + 1), 0);
        self.model[offset] = byte;
    }

    fn begin_write(&mut self, writer: usize, byte: u8) {
        let writer = &mut self.writers[writer];
        let offset = writer.end;
        let length = self.rng.random_range(1..3 * BLOCK);
        writer.end += length;
        writer.writes.push(Write {
            offset,
            data: vec![byte; length].into(),
            unsent: (offset.div_ceil(BLOCK)..writer.end.div_ceil(BLOCK)).collect(),
        });
    }

    /// Records the writer's oldest write if its blocks are stored. Otherwise delivers any of its blocks.
    async fn advance(&mut self, writer: usize) {
        let writer = &mut self.writers[writer];
        let is_complete = |write: &Write| write.unsent.is_empty();
        if !writer.has_stopped && writer.writes.first().is_some_and(is_complete) {
            let Write { offset, data, .. } = writer.writes.remove(0);
            let effects = WriteEffects {
                written: SystemTime::now(),
                drops_capability: false,
                drops_set_id: false,
            };
            let history = History::default();
            let extension = Extension {
                claim: &writer.claim,
                offset: offset as i64,
                data: &data,
                mark: None,
            };
            let record = self
                .volume
                .record_extension(extension, effects, None, &history);
            if record.await.unwrap().is_some() {
                self.model.resize(offset, 0);
                self.model.extend(data);
                self.records += 1;
            } else {
                writer.has_stopped = true;
            }
            return;
        }
        let mut sending = Vec::from_iter(writer.writes.iter_mut().filter(|w| !is_complete(w)));
        if sending.is_empty() {
            return;
        }
        let write = sending.swap_remove(self.rng.random_range(0..sending.len()));
        let block = write
            .unsent
            .swap_remove(self.rng.random_range(0..write.unsent.len()));
        let start = block * BLOCK - write.offset;
        let data = write.data.slice(start..write.data.len().min(start + BLOCK));
        let put = self
            .volume
            .put_blocks(&writer.claim, (block * BLOCK) as i64, &data);
        writer.has_stopped |= !put.await;
    }
}

/// Runs the seeds until one fails.
async fn search(client: &Client, round: &str) -> Result<usize, String> {
    let mut records = 0;
    for seed in 0..SEEDS {
        let simulation = Simulation::new(client, &format!("{round}{seed}"), seed).await;
        records += simulation
            .run()
            .await
            .map_err(|fault| format!("seed {seed}: {fault}"))?;
    }
    Ok(records)
}

#[tokio::test]
async fn any_interleaving_shows_only_recorded_writes_and_the_injected_bugs_are_found() {
    let procedures = include_str!("../../sql/direct.sql");
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        dbfs::install(&client).await.unwrap();
        let records = search(&client, "right").await.unwrap();
        assert!(records >= 30, "{records}");
        assert_eq!(dbfs::posix::check(&client).await.unwrap(), []);
        for (number, (right, wrong)) in INJECTED_BUGS.into_iter().enumerate() {
            assert_eq!(procedures.matches(right).count(), 1, "{right}");
            let injected = procedures.replace(right, wrong);
            client.script(&injected).await.unwrap();
            let found = search(&client, &format!("bug{number}_")).await;
            assert!(found.is_err(), "{right}");
        }
    }
}
