//! A small file system that a test can fill.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A file system of its own for one node's data, in a mount namespace that goes with the process that holds it.
pub struct SmallDisk {
    holder: Child,
}

impl SmallDisk {
    /// `None` where this machine gives no mount namespaces.
    pub fn mount(at: &std::path::Path, bytes: u64) -> Option<Self> {
        std::fs::create_dir_all(at).expect("a small disk");
        let (at, ready) = (at.display(), at.with_extension("mounted"));
        let script = format!(
            "mount -t tmpfs -o size={bytes} none '{at}' && touch '{}' && exec sleep 600",
            ready.display()
        );
        let mut holder = Command::new("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", &script])
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .ok()?;
        while holder.try_wait().expect("a small disk").is_none() {
            if ready.exists() {
                return Some(Self { holder });
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        None
    }

    /// The words that run a command where the disk is mounted.
    pub fn runner(&self) -> Vec<String> {
        let holder = self.holder.id().to_string();
        [
            "nsenter",
            "--preserve-credentials",
            "--user",
            "--mount",
            "--target",
            &holder,
        ]
        .map(str::to_string)
        .to_vec()
    }

    /// Takes all free space with a file at `path`.
    pub fn fill(&self, path: &std::path::Path) {
        let filled = self
            .command("cp")
            .args(["/dev/zero", "--sparse=never"])
            .arg(path)
            .env("LC_ALL", "C")
            .output();
        let error = String::from_utf8(filled.expect("a small disk").stderr).expect("a small disk");
        assert!(error.contains("No space left"), "{error}");
    }

    /// A command that sees the disk.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let runner = self.runner();
        let mut command = Command::new(&runner[0]);
        command.args(&runner[1..]).arg(program);
        command
    }

    /// Takes all but `bytes` of the free space, with a new file in the directory `at`.
    pub fn leave_free(&self, at: &std::path::Path, bytes: u64) {
        let script =
            r#"cd "$0" && fallocate -l $(($(stat -fc '%a * %S' .) - $1)) "$(mktemp -p .)""#;
        let taken = self
            .command("sh")
            .args(["-c", script])
            .arg(at)
            .arg(bytes.to_string())
            .status();
        assert!(taken.expect("a small disk").success());
    }

    /// Sets the size of the disk.
    pub fn grow(&self, at: &std::path::Path, bytes: u64) {
        let grown = self
            .command("mount")
            .args(["-o", &format!("remount,size={bytes}")])
            .arg(at)
            .status();
        assert!(grown.expect("a small disk").success());
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
