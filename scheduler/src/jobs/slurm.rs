//! Slurm's names for jobs, nodes and files, and the folder of its commands.
//!
//! Slurm has one range of job ids, and each pool has its own. Job 7 of pool 2 is therefore 2000000007.
//! A task of an array needs a number too: task 3 of job 5 is 100050000003.
//!
//! Programs expect 32 bits. A job or task with a larger number therefore gets a stored id as well
//! (`sql/jobs/slurm_ids.sql`), which is the one that is shown. Commands accept both.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The names under which `dbos` acts as Slurm.
pub const COMMANDS: [&str; 9] = [
    "sacct", "sacctmgr", "sbatch", "scancel", "scontrol", "sinfo", "squeue", "srun", "sshare",
];
/// `%a` outside an array.
pub const NO_INDEX: &str = "4294967294";
/// The indexes of an array are below this.
pub const INDEXES: i64 = 10_000_000;
const IDS_PER_POOL: i64 = 1_000_000_000;
const FIRST_TASK_ID: i64 = 100 * IDS_PER_POOL;
/// The stored ids of the pools from 0 to 99, in equal parts. Those of all other pools come before.
const STORED_IDS: Range<i64> = 1_500_000_000..2_000_000_000;
const STORED_IDS_PER_POOL: i64 = 5_000_000;

/// The query behind the listings of jobs.
pub const TASKS: &str = include_str!("../../sql/slurm/tasks.sql");
/// The query behind the listings of partitions and nodes. `{pools}` stands for a condition on the pool.
pub const PARTITIONS: &str = include_str!("../../sql/slurm/partitions.sql");

pub fn job_id(pool: i32, job_id: i64) -> i64 {
    i64::from(pool) * IDS_PER_POOL + job_id
}

pub fn task_id(job_id: i64, index: i64) -> i64 {
    job_id
        .saturating_mul(INDEXES)
        .saturating_add(FIRST_TASK_ID + index)
}

/// True if a new job gets a stored id, as `sched.number_job` decides for a partition.
pub fn needs_stored_id(pool: i32, job: i64) -> bool {
    let id = job_id(pool, job);
    let reserved = STORED_IDS.start - STORED_IDS_PER_POOL..STORED_IDS.end;
    job >= IDS_PER_POOL || u32::try_from(id).is_err() || reserved.contains(&id)
}

/// The pool that may have stored this id.
pub fn pool_of_stored(id: i64) -> Option<i32> {
    STORED_IDS
        .contains(&id)
        .then(|| ((id - STORED_IDS.start) / STORED_IDS_PER_POOL) as i32)
}

/// The pool, the job and the index that a computed number stands for.
pub fn resolve(number: i64) -> (i32, i64, Option<i64>) {
    let (id, index) = match number - FIRST_TASK_ID {
        ..0 => (number, None),
        rest => (rest / INDEXES, Some(rest % INDEXES)),
    };
    ((id / IDS_PER_POOL) as i32, id % IDS_PER_POOL, index)
}

/// The nodes of an allocation, as its own processes name them. Programs connect to these names, so they
/// are addresses. Workers on the loopback interface get distinct ones.
pub fn node_names(peers: &str) -> Vec<String> {
    let hosts = peers
        .split(',')
        .filter_map(|peer| Some(peer.rsplit_once(':')?.0));
    let name = |(number, host): (u32, &str)| match host {
        "127.0.0.1" => format!("127.0.{}.{}", number / 256, number % 256),
        other => other.to_owned(),
    };
    (1..).zip(hosts).map(name).collect()
}

/// Expands placeholders such as `%j` and `%3a`. `value` gets the letter and the width.
pub fn expand(pattern: &str, value: impl Fn(char, usize) -> Option<String>) -> String {
    let (mut name, mut rest) = (String::new(), pattern);
    while let Some((before, after)) = rest.split_once('%') {
        name += before;
        let mut letters = after
            .trim_start_matches(|c: char| c.is_ascii_digit())
            .chars();
        let digits = &after[..after.len() - letters.as_str().len()];
        name += &match letters.next() {
            Some('%') => "%".into(),
            letter => letter
                .and_then(|letter| value(letter, digits.parse().unwrap_or(0).min(10)))
                .unwrap_or_else(|| format!("%{digits}{}", String::from_iter(letter))),
        };
        rest = letters.as_str();
    }
    name + rest
}

/// The folder in which [`COMMANDS`] are links to `program`. An installation has one for all users, and
/// otherwise each user gets one. With `replaces`, links to another `dbos` are redirected.
pub fn folder(program: &Path, replaces: bool) -> io::Result<PathBuf> {
    let installed = program
        .ancestors()
        .nth(2)
        .map(|prefix| prefix.join("lib/dbos/slurm"));
    if let Some(folder) = installed.filter(|folder| folder.join("srun").exists()) {
        return Ok(folder);
    }
    let named = |name| {
        std::env::var_os(name)
            .filter(|own| !own.is_empty())
            .map(PathBuf::from)
    };
    let data = named("XDG_DATA_HOME").or_else(|| Some(named("HOME")?.join(".local/share")));
    let data = data.ok_or_else(|| io::Error::other("neither XDG_DATA_HOME nor HOME is set"))?;
    let folder = std::path::absolute(data.join("dbos-slurm"))?;
    for link in COMMANDS.map(|name| folder.join(name)) {
        if !link.exists() || replaces && link.read_link()? != program {
            let new = folder.join(format!(".{}", uuid::Uuid::new_v4().simple()));
            std::fs::create_dir_all(&folder)?;
            std::os::unix::fs::symlink(program, &new)?;
            std::fs::rename(new, link)?;
        }
    }
    Ok(folder)
}
