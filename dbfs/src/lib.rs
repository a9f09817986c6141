//! The file system: SQL in `sql/`, and this thin client.
//!
//! A user's tree lives in rows with the user's home partition: directories, files, and all blocks of *localized* files.
//! Blocks of *parallel* files are spread over the partitions. Every change is one transaction, over as many partitions as it
//! takes; a client that dies leaves nothing half done. What is too large for one transaction is done under a hidden name
//! ([`hidden_name`]): a large file gets one before it is deleted piece by piece, and a large file is made under one
//! ([`Tree::create_partial`]) and renamed at the end.
//!
//! * [`FileSystem`]: users. [`Tree`]: one user's directories and files.
//! * [`posix::Volume`]: the same tree by inode number, with modes, owners, links and locks.
//! * [`BlockWriter`]: faster overwrites of a parallel file, which are atomic only for each block.
//! * [`ACCESS`]: owners and sharing, for a database with several roles.
//! * Block size is data: an UPDATE of `fs_user.block_size` holds for files made by trees opened afterwards, one of `directory.block_size` for
//!   an empty file. For a file with content it is refused (23514): [`Tree::set_block_size`] cuts that anew.

macro_rules! sql_file {
    ($name:literal) => {
        (
            concat!("dbfs/sql/", $name),
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/sql/", $name)),
        )
    };
}

mod access;
mod block_writer;
mod cached;
mod content;
mod many;
mod parallel;
mod path;
pub mod posix;
mod step;
mod tree;
mod versioned;

use dbos_client::{Client, Error, PartitionKey, Result, field, first_field};

pub use access::{ACCESS, Identity, Right, Share, identity, install_access};
pub use block_writer::BlockWriter;
pub use content::{PARALLEL_BLOCKS_MAX, WRITE_MAX};
pub use path::{NAME_BYTES_MAX, hidden_name, is_hidden_name};
pub use step::StepHook;
pub use tree::{Entry, Kind, Stat, Tree};

/// Block size of a user's new files in bytes, unless said otherwise.
pub const BLOCK_SIZE_DEFAULT: i32 = 65_536;

/// The service's migrations and procedures.
pub const SERVICE: dbos_client::Service = dbos_client::Service {
    name: "files",
    tables: &[
        "fs_user",
        "directory",
        "localized_file",
        "parallel_file",
        "fs.root",
        "fs.tree",
        "fs.xattr",
        "fs.mount",
        "fs.handle",
        "fs.file_lock",
        "fs.quota",
        "fs.block_claim",
        "fs.block_permit",
        "fs.made_private",
    ],
    migrations: &[
        sql_file!("0001_tables.sql"),
        sql_file!("0002_cut_size.sql"),
        sql_file!("0003_posix.sql"),
        dbos_client::NO_MIGRATION,
        dbos_client::NO_MIGRATION,
        (
            "dbfs/sql/0006_block_claims.sql",
            concat!(
                include_str!("../sql/0006_block_claims.sql"),
                include_str!("../sql/access/block_claims.sql"),
            ),
        ),
        (
            "dbfs/sql/0007_made_private.sql",
            concat!(
                include_str!("../sql/0007_made_private.sql"),
                include_str!("../sql/access/made_private.sql"),
            ),
        ),
        sql_file!("0008_many_links.sql"),
        sql_file!("0009_lockers.sql"),
    ],
    procedures: &[
        dbos_client::WAIT_FOR_CHANGE,
        sql_file!("names.sql"),
        sql_file!("localized.sql"),
        sql_file!("parallel.sql"),
        sql_file!("entries.sql"),
        sql_file!("partial.sql"),
        sql_file!("history.sql"),
        sql_file!("private.sql"),
        sql_file!("inodes.sql"),
        sql_file!("blocks.sql"),
        sql_file!("buffered.sql"),
        sql_file!("direct.sql"),
        sql_file!("batches.sql"),
        sql_file!("mounts.sql"),
        sql_file!("locks.sql"),
        sql_file!("whole_files.sql"),
        sql_file!("revert.sql"),
        sql_file!("comments.sql"),
    ],
    replaceable: &[],
};

/// Brings the tables up to date and restores all procedures, also those of [`ACCESS`] if the database
/// has it.
pub async fn install(client: &Client) -> Result<()> {
    SERVICE.install(client).await?;
    if identity(client).await?.is_none() {
        return Ok(());
    }
    install_access(client).await?;
    client.install_schema(ACCESS.procedures).await
}

/// What a new user is given.
#[derive(Clone, Copy, Debug)]
pub struct NewUser<'a> {
    pub name: &'a str,
    /// Partition key of everything the user owns; from the name if `None`.
    pub home: Option<i64>,
    pub block_size: i32,
}

impl<'a> NewUser<'a> {
    pub fn named(name: &'a str) -> Self {
        Self {
            name,
            home: None,
            block_size: BLOCK_SIZE_DEFAULT,
        }
    }
}

/// The users of the file system.
#[derive(Clone, Debug)]
pub struct FileSystem {
    client: Client,
}

impl FileSystem {
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// False: the name is taken; nothing was changed.
    pub async fn create_user(&self, user: NewUser<'_>) -> Result<bool> {
        let NewUser {
            name,
            home,
            block_size,
        } = user;
        path::check_name(name)?;
        let slot = i64::from(PartitionKey::Text(name).slot());
        let home = match home {
            Some(home) => home,
            // Access control needs a home that no other user has. This one is in the same slot.
            None if identity(&self.client).await?.is_some() => {
                let fresh = tree::fresh_id() >> 1;
                fresh - i64::from(PartitionKey::Int(fresh).slot()) + slot
            }
            None => slot,
        };
        let sql = "SELECT dbfs_create_user($1, $2, $3)";
        first_field(
            &self
                .client
                .call(name, sql, &[&name, &home, &block_size])
                .await?,
        )
    }

    /// Opens a user's tree. Home and block size are as of now.
    pub async fn tree(&self, user: &str) -> Result<Tree> {
        let sql = "SELECT home, block_size FROM fs_user WHERE user_name = $1";
        let rows = self.client.read(user, sql, &[&user]).await?;
        let row = rows.first().ok_or_else(|| {
            Error::request(format!("no such user: {user}"))
                .sqlstate_is(sqlstate::UNDEFINED_FILE)
                .hint(format!("`dbos install --user {user}` makes the user"))
        })?;
        Ok(Tree::new(
            self.client.clone(),
            user.to_owned(),
            field(row, 0)?,
            field(row, 1)?,
        ))
    }

    /// The names of all users, in order.
    pub async fn users(&self) -> Result<Vec<String>> {
        let rows = self
            .client
            .read_all("SELECT user_name FROM fs_user ORDER BY user_name", &[])
            .await?;
        rows.iter().map(|row| field(row, 0)).collect()
    }
}
