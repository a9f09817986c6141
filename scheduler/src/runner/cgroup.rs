//! Limits and accounting with cgroup v2.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::protocol::{Cause, Ended, context};

const CPU_PERIOD_US: u64 = 100_000;

/// A cgroup in which a worker may create a group for each task.
#[derive(Clone, Debug)]
pub struct Delegation(PathBuf);

impl Delegation {
    /// The worker's own group, if it is delegated and holds no other process.
    pub fn detect() -> Option<Self> {
        Self::open(&Self::own_group()?).ok()
    }

    /// The path of that group.
    pub fn own_group() -> Option<PathBuf> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let own = own.lines().find_map(|line| line.strip_prefix("0::/"))?;
        let path = Path::new("/sys/fs/cgroup").join(own);
        let is_marked = ["user.delegate", "trusted.delegate"]
            .iter()
            .any(|name| rustix::fs::getxattr(&path, *name, &mut [0_u8; 8]).is_ok());
        let user = rustix::process::geteuid();
        let is_owned = !user.is_root() && fs::metadata(&path).ok()?.uid() == user.as_raw();
        ((is_marked || is_owned) && holds_only_this_process(&path)).then_some(path)
    }

    /// Enables the memory and cpu controllers below `path`, which must hold no other process.
    pub fn open(path: &Path) -> io::Result<Self> {
        let controllers = fs::read_to_string(path.join("cgroup.controllers"))
            .map_err(context(format!("{} is not a cgroup v2", path.display())))?;
        for needed in ["memory", "cpu"] {
            if !controllers.split_whitespace().any(|name| name == needed) {
                let message = format!("{} has no {needed} controller", path.display());
                return Err(io::Error::other(message));
            }
        }
        // A group with controllers for its children cannot hold processes itself.
        if holds_only_this_process(path) {
            fs::create_dir_all(path.join("worker"))?;
            write(&path.join("worker"), "cgroup.procs", 0)?;
        }
        write(path, "cgroup.subtree_control", "+memory +cpu")?;
        Ok(Self(std::path::absolute(path)?))
    }

    /// A new name, so that no attempt inherits the limits or the events of another.
    pub(super) fn new_group(&self) -> PathBuf {
        self.0
            .join(format!("task-{}", uuid::Uuid::new_v4().simple()))
    }
}

fn holds_only_this_process(group: &Path) -> bool {
    let procs = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    procs.trim() == std::process::id().to_string()
}

fn write(group: &Path, file: &str, value: impl ToString) -> io::Result<()> {
    let path = group.join(file);
    fs::write(&path, value.to_string()).map_err(context(path.display()))
}

/// The group of one task. Dropping it removes the group.
pub struct Group(pub PathBuf);

impl Group {
    /// A limit of 0 is none.
    pub fn create(path: &Path, cpus: u32, memory: u64) -> io::Result<Self> {
        fs::create_dir_all(path).map_err(context(path.display()))?;
        let group = Self(path.into());
        write(path, "memory.oom.group", 1)?;
        if memory > 0 {
            write(path, "memory.max", memory)?;
            // The file is absent on a kernel without swap accounting.
            let _ = write(path, "memory.swap.max", 0);
        }
        if cpus > 0 {
            let quota_us = u64::from(cpus) * CPU_PERIOD_US;
            write(path, "cpu.max", format!("{quota_us} {CPU_PERIOD_US}"))?;
        }
        Ok(group)
    }

    pub fn procs(&self) -> io::Result<File> {
        File::options()
            .write(true)
            .open(self.0.join("cgroup.procs"))
    }

    /// Kills the group's processes. Returns false if it had none.
    pub fn kill(&self) -> bool {
        self.number("cgroup.events", "populated ") == Some(1)
            && write(&self.0, "cgroup.kill", 1).is_ok()
    }

    /// Replaces the figures from `wait4` with those of the whole group.
    pub fn account(&self, ended: &mut Ended) {
        let cpu_us = self.number("cpu.stat", "usage_usec ");
        ended.cpu_s = cpu_us.map(|us| us as f64 / 1e6).or(ended.cpu_s);
        ended.peak_memory = self.number("memory.peak", "").or(ended.peak_memory);
        if self.number("memory.events", "oom_kill ") > Some(0) && ended.exit_code != Some(0) {
            ended.cause = Cause::OutOfMemory;
        }
    }

    fn number(&self, file: &str, prefix: &str) -> Option<u64> {
        let text = fs::read_to_string(self.0.join(file)).ok()?;
        text.lines()
            .find_map(|line| line.strip_prefix(prefix)?.parse().ok())
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// Removes a group with those that its task has created.
fn remove(group: &Path) {
    if fs::remove_dir(group).is_err() {
        let entries = fs::read_dir(group).into_iter().flatten().flatten();
        let children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        children.for_each(|child| remove(&child.path()));
        let _ = fs::remove_dir(group);
    }
}
