//! The arguments of `dbos fs`.

use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Subcommand};

/// A path in the file system, in its stored form. Its names may be any bytes.
fn stored() -> impl TypedValueParser<Value = String> {
    OsStringValueParser::new().map(|path| dbfs::posix::name::encode(path.as_bytes()))
}

/// The path of what may be a directory: with or without a slash at its end.
fn directory() -> impl TypedValueParser<Value = String> {
    stored().map(|path| crate::without_end_slashes(&path).to_owned())
}

/// A quota in bytes, or none.
#[derive(Clone, Copy)]
pub struct Limit(pub Option<i64>);

fn limit(text: &str) -> Result<Limit, String> {
    if text == "none" {
        return Ok(Limit(None));
    }
    let bytes = i64::try_from(dbos_text::units::size(text)?);
    bytes
        .map(|bytes| Limit(Some(bytes)))
        .map_err(|_| "the size is too large".into())
}

#[derive(Subcommand)]
pub enum FsCommand {
    /// Create the file system's tables and procedures, and the user
    #[command(hide = true)]
    Install,
    /// Create a directory
    Mkdir {
        /// Absolute path of the new directory; its parent must exist
        #[arg(value_parser = directory())]
        path: String,
        /// Create missing parents, and accept a directory that exists
        #[arg(short, long)]
        parents: bool,
    },
    /// Copy a local file or tree into the file system
    ///
    /// Modes and modification times are copied. A file that is replaced keeps its mode and owner.
    ///
    /// The data goes to a partial file, .NAME.ID.part, which is renamed at the end. `ls --all`
    /// shows partial files. Ctrl-C removes the partial file. If `put` is killed, the next `put`
    /// into this directory removes partial files older than an hour.
    Put(PutArgs),
    /// Copy a file or a tree out of the file system, with its modes and times
    Get(GetArgs),
    /// Append a local file to a file
    ///
    /// Up to 4 MiB (at most 1,023 blocks of a parallel file) are appended atomically. Larger input
    /// is appended in pieces of that size. An interrupted command keeps the pieces already written.
    Append {
        /// The local file to read; - is standard input
        local: PathBuf,
        /// Absolute path of the file to append to, which must exist
        #[arg(value_parser = stored())]
        path: String,
    },
    /// Print a file
    Cat {
        /// Absolute path of the file
        #[arg(value_parser = stored())]
        path: String,
        /// Start at this byte, counted from 0
        #[arg(long, default_value_t = 0)]
        offset: u64,
        /// Print at most this many bytes
        #[arg(long)]
        length: Option<u64>,
    },
    /// List a directory
    Ls {
        /// Absolute path of a directory or a file
        #[arg(default_value = "/", value_parser = directory())]
        path: String,
        /// Include names that start with a dot
        #[arg(short = 'a', long)]
        all: bool,
        /// Print one JSON object per entry
        #[arg(long)]
        json: bool,
    },
    /// Show the kind, size and times of a file or a directory
    Stat {
        /// Absolute path of the file or directory
        #[arg(value_parser = directory())]
        path: String,
        /// Print one line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Rename a file or a directory
    Mv {
        /// Absolute path of the file or directory
        #[arg(value_parser = directory())]
        from: String,
        /// The new absolute path, or a directory to move into
        #[arg(value_parser = stored())]
        to: String,
        /// Move the file to this user's tree; TO is a path in that tree
        #[arg(long)]
        to_user: Option<String>,
        /// If TO is an existing file, replace it atomically
        #[arg(long, conflicts_with = "to_user")]
        force: bool,
    },
    /// Change the block size of a file
    Reblock {
        /// Absolute path of the file
        #[arg(value_parser = stored())]
        path: String,
        /// The new block size in bytes
        #[arg(long, value_parser = clap::value_parser!(i32).range(1..=dbfs::WRITE_MAX as i64))]
        block_size: i32,
    },
    /// Shorten or extend a file
    Truncate {
        /// Absolute path of the file
        #[arg(value_parser = stored())]
        path: String,
        /// The new size in bytes
        size: u64,
    },
    /// Delete a file, an empty directory or a tree
    Rm {
        /// Absolute path of the file or directory
        #[arg(value_parser = directory())]
        path: String,
        /// Delete a directory with all that is in it
        #[arg(short, short_alias = 'R', long)]
        recursive: bool,
    },
    /// Show the bytes that a file or a tree stores
    Du {
        /// Absolute path of a directory or a file
        #[arg(default_value = "/", value_parser = directory())]
        path: String,
        /// Print one line of JSON: path, entries and bytes
        #[arg(long)]
        json: bool,
    },
    /// Show the user's used and available space
    Df {
        /// Print one line of JSON: user, used_bytes, quota_bytes and available_bytes
        #[arg(long)]
        json: bool,
    },
    /// Show, set or remove the user's quota
    Quota {
        /// The new quota, such as 500M or 10G, or none
        #[arg(value_parser = limit)]
        size: Option<Limit>,
        /// Print one line of JSON, as df does
        #[arg(long)]
        json: bool,
    },
    /// Let a role read the user's tree without its private files, or read and write all of it
    Share {
        /// The role, or public for all roles
        role: String,
        /// It may also create, change and delete files
        #[arg(long)]
        write: bool,
        /// It becomes the owner; only an administrator may do this
        #[arg(long, conflicts_with = "write")]
        owner: bool,
        /// Print one line of JSON: user, role and privilege
        #[arg(long)]
        json: bool,
    },
    /// Stop sharing the user's tree with a role; an owner stays the owner
    Unshare {
        /// The role, or public
        role: String,
        /// Print one line of JSON, as share does
        #[arg(long)]
        json: bool,
    },
    /// List the tree's owner and the roles with which it is shared
    Shares {
        /// Print one JSON object per role: role, privilege and is_valid
        #[arg(long)]
        json: bool,
    },
    /// Verify the tables of all users
    ///
    /// The exit code is 1 if there is a problem.
    Check {
        /// Print one JSON object per problem: user, path and problem
        #[arg(long)]
        json: bool,
    },
    /// Bring back a file or a tree as it was at an earlier moment
    ///
    /// What is at PATH now is replaced in one transaction. If that removes newer entries or
    /// replaces changed files, the command names them and asks first.
    Restore(RestoreArgs),
    /// Print the changes of a file, or of all entries below a directory, by any client
    Watch {
        /// The file or the directory
        path: String,
        /// Print one line of JSON for each change: at, event, path and from
        #[arg(long)]
        json: bool,
    },
    /// Mount the user's tree on a local directory, through FUSE
    ///
    /// The command runs until Ctrl-C or `dbos fs unmount`.
    Mount(MountArgs),
    /// Unmount a tree, also one whose process was killed
    #[command(alias = "umount")]
    Unmount {
        /// The local directory
        directory: PathBuf,
    },
}

#[derive(Args)]
pub struct PutArgs {
    /// The local file or directory to read; - is standard input
    pub local: PathBuf,
    /// Absolute path of the new file, such as /data/input.csv, or of a directory to copy into
    #[arg(value_parser = stored())]
    pub path: String,
    /// Create a parallel file, whose blocks are spread over all partitions
    #[arg(long)]
    pub parallel: bool,
    /// Block size in bytes [default: the user's block size, initially 65536]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i32).range(1..=dbfs::WRITE_MAX as i64))]
    pub block_size: Option<i32>,
    /// If PATH is an existing file, replace it atomically when the copy is complete
    #[arg(long)]
    pub force: bool,
    /// Copy a directory with all that is in it; symbolic links stay links
    #[arg(short, short_alias = 'R', long)]
    pub recursive: bool,
    /// Print the number of entries and bytes copied as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct GetArgs {
    /// Absolute path of the file or directory
    #[arg(value_parser = directory())]
    pub path: String,
    /// The new local file, or a local directory to copy into
    pub local: PathBuf,
    /// Copy a directory with all that is in it
    #[arg(short, short_alias = 'R', long)]
    pub recursive: bool,
    /// Replace local files that exist
    #[arg(long)]
    pub force: bool,
    /// Print the number of entries and bytes copied as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct RestoreArgs {
    /// Absolute path of the file or directory
    #[arg(value_parser = directory())]
    pub path: String,
    /// An age such as 30s or -30s, a time such as '2026-01-31 12:00+01', a commit stamp or a snapshot
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub to: String,
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
    /// Print one line of JSON: path, entries, removed and replaced
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct MountArgs {
    /// An existing local directory
    pub directory: PathBuf,
    /// Return when the mount is ready, and keep it running
    #[arg(long)]
    pub background: bool,
    /// Mount an earlier moment read-only: an age such as 30s or -30s, a time such as
    /// '2026-01-31 12:00+01', a commit stamp or a snapshot
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub as_of: Option<String>,
    /// Mount only this directory of the tree
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub subdirectory: String,
    /// Refuse all changes
    #[arg(long)]
    pub read_only: bool,
    /// Store new files and directories in batches. They are durable after an fsync, as on ext4
    #[arg(long, conflicts_with_all = ["read_only", "as_of"])]
    pub write_back: bool,
    /// Append the causes of I/O errors to this file [default: standard error; with --background,
    /// mounts.log in the data directory]
    #[arg(long, value_name = "FILE")]
    pub log: Option<PathBuf>,
    /// Let other Unix users use the mount, under the files' permissions
    #[arg(long)]
    pub allow_other: bool,
    /// Show all files with this user and group, and store new ones without
    #[arg(long, value_name = "UID:GID", value_parser = owner)]
    pub owner: Option<(u32, u32)>,
    /// Exit so many seconds after a signal, even if the database is unreachable
    #[arg(long, hide = true)]
    pub stop_timeout_s: Option<u64>,
    /// Connect at the first request
    #[arg(long, hide = true)]
    pub on_demand: bool,
    /// Connect at the first request. At the end, print the used paths for `sched.record_inputs`
    #[arg(long, hide = true)]
    pub print_inputs: bool,
    /// Print one line of JSON when the mount is ready: directory, pid and log
    #[arg(long)]
    pub json: bool,
}

fn owner(text: &str) -> Result<(u32, u32), &'static str> {
    let ids = text
        .split_once(':')
        .and_then(|(uid, gid)| uid.parse().ok().zip(gid.parse().ok()));
    ids.ok_or("expected two numbers, such as 1000:1000")
}
