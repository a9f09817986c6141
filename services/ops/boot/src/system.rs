//! File systems, kernel modules and the tasks' cgroup.

use std::ffi::CStr;
use std::fs;
use std::path::Path;

use dbos_operation::{Result, cannot};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use crate::say;

/// Where the data disk is mounted.
pub const DATA: &str = "/data";
/// The worker creates a group for each task below this one.
pub const TASKS_CGROUP: &str = "/sys/fs/cgroup/tasks";
const DISK: &str = "/dev/vda";
/// Written by scripts/boot/image.sh: the paths of the kernel modules, in the order of loading.
const MODULES: &str = "/etc/dbos-image/modules";
/// The magic numbers of tmpfs and ramfs. The kernel unpacks an initramfs into one of them.
const INITRAMFS_TYPES: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// True if the root directory is the image's initramfs.
pub fn is_image() -> bool {
    let root = rustix::fs::statfs("/");
    root.is_ok_and(|root| INITRAMFS_TYPES.contains(&(root.f_type as u32)))
        && Path::new(MODULES).exists()
}

pub fn mount_kernel_file_systems() -> Result<()> {
    let plain = MountFlags::NOSUID | MountFlags::NODEV;
    for (kind, path, flags, options) in [
        ("devtmpfs", "/dev", MountFlags::NOSUID, c""),
        ("proc", "/proc", plain, c""),
        ("sysfs", "/sys", plain, c""),
        ("cgroup2", "/sys/fs/cgroup", plain, c""),
        ("tmpfs", "/dev/shm", plain, c"mode=1777,size=10%"),
        ("tmpfs", "/tmp", plain, c"mode=1777,size=25%"),
        ("tmpfs", "/run", plain, c"mode=0700,size=16m"),
    ] {
        mount_at(kind, path, kind, flags, options)?;
    }
    Ok(())
}

fn mount_at(source: &str, path: &str, kind: &str, flags: MountFlags, options: &CStr) -> Result<()> {
    fs::create_dir_all(path).map_err(cannot(format!("create {path}")))?;
    mount(source, path, kind, flags, options).map_err(cannot(format!("mount {source} on {path}")))
}

pub fn load_modules() -> Result<()> {
    let list = fs::read_to_string(MODULES).map_err(cannot(format!("read {MODULES}")))?;
    for path in list.lines() {
        let file = fs::File::open(path).map_err(cannot(format!("open {path}")))?;
        match rustix::system::finit_module(&file, c"", 0) {
            // A driver may refuse to load on a machine without its device.
            Ok(()) | Err(Errno::NODEV) => {}
            Err(error) => return Err(cannot(format!("load {path}"))(error)),
        }
    }
    Ok(())
}

/// Mounting replays the journal after a power failure. Process 1 never formats a disk.
pub fn mount_disk() -> Result<()> {
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOATIME;
    mount_at(DISK, DATA, "ext4", flags, c"errors=remount-ro").map_err(|failure| {
        failure.hint("the machine needs a virtio disk with an ext4 file system and no partitions")
    })
}

pub fn unmount_disk() -> Result<()> {
    rustix::fs::sync();
    match unmount(DATA, UnmountFlags::empty()) {
        Ok(()) => say("the disk is unmounted"),
        // It was never mounted.
        Err(Errno::INVAL | Errno::NOENT) => {}
        Err(error) => return Err(cannot(format!("unmount {DATA}"))(error)),
    }
    Ok(())
}

pub fn create_cgroup() -> Result<()> {
    fs::write("/sys/fs/cgroup/cgroup.subtree_control", "+memory +cpu")
        .and_then(|()| fs::create_dir(TASKS_CGROUP))
        .map_err(cannot(format!("create the cgroup {TASKS_CGROUP}")))
}
