//! What a worker finds on its machine.

use std::fs::read_to_string;
use std::path::Path;

/// The processors that this process may use, given its affinity and its cgroup's quota.
pub fn cpus() -> i32 {
    std::thread::available_parallelism().map_or(1, |count| count.get() as i32)
}

/// Physical memory in bytes, or the lowest limit of this process's cgroup v2 and its ancestors.
pub fn memory() -> u64 {
    let meminfo = read_to_string("/proc/meminfo").unwrap_or_default();
    let total_kib = meminfo.lines().find_map(|line| {
        let value = line.strip_prefix("MemTotal:")?.split_whitespace().next()?;
        value.parse::<u64>().ok()
    });
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    let own = Path::new("/sys/fs/cgroup").join(own.unwrap_or_default());
    let limit = |group: &Path| {
        read_to_string(group.join("memory.max"))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    let limits = own.ancestors().filter_map(limit);
    limits.fold(total_kib.unwrap_or(0) << 10, u64::min)
}

pub fn hostname() -> String {
    let host = read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    host.trim().to_owned()
}

/// The host's name and this process's id.
pub fn process_name() -> String {
    format!("{}:{}", hostname(), std::process::id())
}
