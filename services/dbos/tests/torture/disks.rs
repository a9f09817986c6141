//! File systems on loop devices, which a test can freeze or fill. Only root can mount them.

use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

/// A shell that undoes its work when its input closes, so also when the test is killed.
pub struct Guard(Child);

impl Guard {
    fn start(directory: &Path, action: &str, undo: &str) -> Option<Self> {
        let script = format!(
            "trap '' PIPE; PATH=$PATH:/usr/sbin:/sbin; {action} || exit; echo; read -r _; {undo}"
        );
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script])
            .current_dir(directory)
            .process_group(0);
        let mut guard = Self(
            shell
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .ok()?,
        );
        guard.0.stdout.as_mut()?.read_exact(&mut [0]).ok()?;
        Some(guard)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Waiting closes the input first.
        let _ = self.0.wait();
    }
}

pub struct Disk {
    _mounted: Guard,
    directory: TempDir,
}

impl Disk {
    /// `None` if this user may not mount. The image is sparse.
    pub fn mount() -> Option<Self> {
        let directory = tempfile::Builder::new()
            .prefix("dbos-disk-")
            .tempdir()
            .ok()?;
        let mount = "mkdir disk && truncate -s 4G image && mkfs.ext4 -q -m 0 -J size=16 image >&2 && mount -o loop,noinit_itable image disk";
        let unmount = "fsfreeze -u disk 2>/dev/null; umount -l disk";
        Some(Self {
            _mounted: Guard::start(directory.path(), mount, unmount)?,
            directory,
        })
    }

    pub fn path(&self) -> PathBuf {
        self.directory.path().join("disk")
    }

    /// Takes all but `bytes` of the free space until the guard is dropped. The image stays sparse.
    pub fn leave_free(&self, bytes: u64) -> Guard {
        let file = format!("disk/filler-{bytes}");
        // An allocation of everything can fail at its last blocks, and keeps the others.
        let fill = format!(
            "mountpoint -q disk && {{ fallocate -l $(($(stat -fc '%a * %S' disk) - {bytes})) {file} || [ {bytes} = 0 ]; }}"
        );
        Guard::start(self.directory.path(), &fill, &format!("rm {file}")).expect("a filled disk")
    }

    /// Every write blocks until the guard is dropped.
    pub fn freeze(&self) -> Guard {
        let freeze = "mountpoint -q disk && fsfreeze -f disk";
        Guard::start(self.directory.path(), freeze, "fsfreeze -u disk").expect("a frozen disk")
    }
}
