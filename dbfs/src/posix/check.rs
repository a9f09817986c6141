//! Verifies the invariants of the tables, in steps whose cost does not grow with the stored data.
//!
//! The check reads each tree's inodes in ranges, and then the keys of all blocks in pages. Each step
//! has its own snapshot, so concurrent changes make steps disagree. A disagreement between steps is
//! therefore reported only after a further read has confirmed it.
//!
//! Left out: the blocks of a file that changes during the check, or has a claim, are not verified.

use std::collections::{BTreeSet, HashMap, HashSet};

use dbos_client::{Client, Params, Result, Row, field, first_field};

const PROBLEMS_MAX: usize = 1000;
/// Names per step.
const ENTRIES_PER_STEP: i64 = 1000;
/// Blocks per step: 32 MiB at the default block size. A step that the server refuses is halved.
const BLOCKS_PER_STEP: i64 = 512;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub user: String,
    pub path: String,
    pub text: String,
}

/// A table of blocks. Its primary key is `partition_key`, `file_id`, `block_no`.
struct BlockTable {
    name: &'static str,
    partition_key: &'static str,
    /// The `kind` of the files whose blocks it holds.
    kind: i32,
}

const BLOCK_TABLES: [BlockTable; 2] = [
    BlockTable {
        name: "localized_file",
        partition_key: "home",
        kind: 1,
    },
    BlockTable {
        name: "parallel_file",
        partition_key: "block_key",
        kind: 2,
    },
];

/// What an inode says about its blocks.
struct File {
    /// An index into `Checker::trees`.
    tree: usize,
    number: i64,
    kind: i32,
    size: i64,
    block_size: i32,
    blocks: Option<i64>,
    /// Grows with each change, and with each claim.
    version: i64,
}

/// The blocks that were found for one file.
#[derive(Clone, Copy)]
struct Stored {
    count: i64,
    /// The highest block number, and that block's partition key.
    last: (i64, i64),
    has_inode: bool,
}

struct Checker<'a> {
    client: &'a Client,
    /// The home and the user of each tree that has rows.
    trees: Vec<(i64, String)>,
    files: Vec<File>,
    /// By kind and inode number.
    stored: HashMap<(i32, i64), Stored>,
    problems: BTreeSet<Problem>,
}

/// Verifies the tables of all users, and returns the first 1,000 problems.
pub async fn check(client: &Client) -> Result<Vec<Problem>> {
    let mut checker = Checker {
        client,
        trees: trees(client).await?,
        files: Vec::new(),
        stored: HashMap::new(),
        problems: BTreeSet::new(),
    };
    for tree in 0..checker.trees.len() {
        checker.check_tree(tree).await?;
    }
    let claimed = claimed_inodes(client).await?;
    for table in &BLOCK_TABLES {
        checker.count_blocks(table).await?;
    }
    for file in std::mem::take(&mut checker.files) {
        checker
            .check_blocks(&file, claimed.contains(&file.number))
            .await?;
    }
    for table in &BLOCK_TABLES {
        checker.check_orphans(table).await?;
    }
    let sql = include_str!("../../sql/check/mounts.sql");
    for row in client.read_all(sql, &[]).await? {
        let path = format!("inode {}", field::<i64>(&row, 1)?);
        let text = "a lock or a handle belongs to no mount";
        checker.report(field(&row, 0)?, path, text);
    }
    Ok(checker.problems.into_iter().collect())
}

/// The files that may have unrecorded blocks.
async fn claimed_inodes(client: &Client) -> Result<HashSet<i64>> {
    let sql = "SELECT inode FROM fs.block_claim WHERE first_unrecorded IS NOT NULL";
    let rows = client.read_all(sql, &[]).await?;
    rows.iter().map(|row| field(row, 0)).collect()
}

/// Finds the trees by skipping from each to the next, because a damaged tree may have no user.
async fn trees(client: &Client) -> Result<Vec<(i64, String)>> {
    let mut trees = BTreeSet::new();
    let has_rules = crate::identity(client).await?.is_some();
    for table in ["directory", "fs.xattr", "fs.quota"] {
        let select = format!("SELECT home, user_name FROM {table}");
        let next_home = format!("{select} WHERE home >= $1 ORDER BY home, user_name LIMIT 1");
        let next_user =
            format!("{select} WHERE home = $1 AND user_name > $2 ORDER BY user_name LIMIT 1");
        let mut rows = client.read_all(&next_home, &[&i64::MIN]).await?;
        while let Some(row) = rows.pop() {
            let (home, user): (i64, String) = (field(&row, 0)?, field(&row, 1)?);
            rows = client.read_all(&next_user, &[&home, &user]).await?;
            if rows.is_empty() && home < i64::MAX {
                rows = client.read_all(&next_home, &[&(home + 1)]).await?;
            }
            // A reader does not see all rows.
            let may_write = "SELECT fs.may($1, $2, 'write')";
            if !has_rules || first_field(&client.read_all(may_write, &[&home, &user]).await?)? {
                trees.insert((home, user));
            }
        }
    }
    Ok(trees.into_iter().collect())
}

impl Checker<'_> {
    fn report(&mut self, user: &str, path: String, text: &str) {
        let (user, text) = (user.to_owned(), text.to_owned());
        self.problems.insert(Problem { user, path, text });
        if self.problems.len() > PROBLEMS_MAX {
            self.problems.pop_last();
        }
    }

    async fn check_tree(&mut self, tree: usize) -> Result<()> {
        let (client, (home, user)) = (self.client, self.trees[tree].clone());
        let end_of_step = format!(
            "SELECT file_id FROM directory WHERE home = $1 AND user_name = $2 AND file_id >= $3 \
             ORDER BY file_id LIMIT 1 OFFSET {ENTRIES_PER_STEP}"
        );
        let (mut next, mut charged) = (Some(i64::MIN), 0_i64);
        while let Some(first) = next {
            let end = client
                .read_all(&end_of_step, &[&home, &user, &first])
                .await?;
            let last: i64 = end.first().map_or(Ok(i64::MAX), |row| field(row, 0))?;
            let range: Params<'_> = &[&home, &user, &first, &last];
            let sql = include_str!("../../sql/check/inodes.sql");
            for row in client.read_all(sql, range).await? {
                self.report(&user, field(&row, 0)?, field(&row, 1)?);
            }
            let sql = include_str!("../../sql/check/files.sql");
            for row in client.read_all(sql, range).await? {
                charged = charged.saturating_add(field(&row, 7)?);
                self.files.push(File::of(tree, &row)?);
            }
            next = last.checked_add(1);
        }
        let sql = include_str!("../../sql/check/quota.sql");
        for row in client.read_all(sql, &[&home, &user, &charged]).await? {
            let (counted, used): (i64, i64) = (field(&row, 0)?, field(&row, 1)?);
            if counted != used {
                let text = format!("the quota counts {counted} bytes, but {used} are in use");
                self.report(&user, "/".into(), &text);
            }
        }
        Ok(())
    }

    /// Reads the keys of a table in their order. A page continues the last file, or else the last
    /// partition key, or else the table, so that each is one range of the primary key.
    async fn count_blocks(&mut self, table: &BlockTable) -> Result<()> {
        let key = table.partition_key;
        let conditions = [
            "true".to_owned(),
            format!("{key} > $1"),
            format!("{key} = $1 AND file_id > $2"),
            format!("{key} = $1 AND file_id = $2 AND block_no > $3"),
        ];
        let (mut depth, mut after, mut limit) = (0, [0_i64; 3], BLOCKS_PER_STEP);
        loop {
            let sql = format!(
                "SELECT {key}, file_id, block_no FROM {} WHERE {} \
                 ORDER BY {key}, file_id, block_no LIMIT {limit}",
                table.name, conditions[depth]
            );
            let params: Params<'_> = &[&after[0], &after[1], &after[2]];
            let rows = match self.client.read_all(&sql, &params[..depth]).await {
                Err(error)
                    if limit > 1
                        && matches!(
                            error.sqlstate(),
                            Some(sqlstate::PROGRAM_LIMIT_EXCEEDED | sqlstate::QUERY_CANCELED)
                        ) =>
                {
                    limit /= 2;
                    continue;
                }
                rows => rows?,
            };
            for row in &rows {
                after = [field(row, 0)?, field(row, 1)?, field(row, 2)?];
                let [key, file, block] = after;
                let stored = self.stored.entry((table.kind, file)).or_insert(Stored {
                    count: 0,
                    last: (block, key),
                    has_inode: false,
                });
                stored.count += 1;
                stored.last = stored.last.max((block, key));
            }
            if rows.len() as i64 == limit {
                depth = 3;
            } else if depth > 1 {
                depth -= 1;
            } else {
                return Ok(());
            }
        }
    }

    /// Compares an inode with the blocks that were found.
    async fn check_blocks(&mut self, file: &File, is_claimed: bool) -> Result<()> {
        let (mut count, mut faults) = (0, Vec::new());
        if let Some(stored) = self.stored.get_mut(&(file.kind, file.number)) {
            (stored.has_inode, count) = (true, stored.count);
            if stored.last.0.saturating_mul(file.block_size.into()) >= file.size {
                faults.push("a block lies beyond the end of the file".to_owned());
            }
        }
        if let Some(blocks) = file.blocks.filter(|blocks| *blocks != count) {
            faults.push(format!(
                "{blocks} blocks are counted, but {count} are stored"
            ));
        }
        if faults.is_empty() || is_claimed {
            return Ok(());
        }
        let (home, user) = self.trees[file.tree].clone();
        let sql = include_str!("../../sql/check/files.sql");
        let inode: Params<'_> = &[&home, &user, &file.number, &file.number];
        if let Some(row) = self.client.read_all(sql, inode).await?.pop()
            && File::of(file.tree, &row)?.version == file.version
        {
            for text in faults {
                self.report(&user, field(&row, 6)?, &text);
            }
        }
        Ok(())
    }

    /// Reports the blocks whose inode the check has not seen, unless their file is new or has gone.
    async fn check_orphans(&mut self, table: &BlockTable) -> Result<()> {
        let sql = format!(
            "SELECT EXISTS (SELECT 1 FROM {} WHERE {} = $1 AND file_id = $2 AND block_no = $3) \
             AND NOT EXISTS (SELECT 1 FROM fs_user u WHERE (SELECT count(*) FROM directory d \
             WHERE d.home = u.home AND d.user_name = u.user_name AND d.file_id = $2 AND d.kind = $4) > 0)",
            table.name, table.partition_key
        );
        let orphans: Vec<(i64, Stored)> = self
            .stored
            .iter()
            .filter(|((kind, _), stored)| *kind == table.kind && !stored.has_inode)
            .map(|((_, number), stored)| (*number, *stored))
            .collect();
        for (number, Stored { last, .. }) in orphans {
            let block: Params<'_> = &[&last.1, &number, &last.0, &table.kind];
            if first_field::<bool>(&self.client.read_all(&sql, block).await?)? {
                self.report("", format!("inode {number}"), "blocks belong to no file");
            }
        }
        Ok(())
    }
}

impl File {
    /// From a row of `check/files.sql`.
    fn of(tree: usize, row: &Row) -> Result<Self> {
        Ok(Self {
            tree,
            number: field(row, 0)?,
            kind: field(row, 1)?,
            size: field(row, 2)?,
            block_size: field(row, 3)?,
            blocks: field(row, 4)?,
            version: field(row, 5)?,
        })
    }
}
