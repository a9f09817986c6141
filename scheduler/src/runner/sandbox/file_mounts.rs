//! The mounts of `dbos fs mount` on the worker's machine.
//!
//! Such a directory looks like one of the machine, but holds the cluster's files. The table of mounts
//! does not say of which cluster, user or branch.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use super::FILES;

/// The source of such a mount, and of each of its bind mounts.
const SOURCE: &[u8] = b"dbfs";

pub struct FileMounts(Vec<FileMount>);

struct FileMount {
    point: PathBuf,
    /// The directory of the tree that it shows, relative to the tree's root.
    root: PathBuf,
}

impl FileMounts {
    /// Call this outside the sandbox.
    pub fn list() -> io::Result<Self> {
        Ok(Self::parse(&std::fs::read("/proc/self/mountinfo")?))
    }

    fn parse(table: &[u8]) -> Self {
        let mount = |line: &[u8]| {
            let fields = Vec::from_iter(line.split(|byte| *byte == b' '));
            let separator = fields.iter().position(|field| *field == b"-")?;
            if *fields.get(separator + 2)? != SOURCE {
                return None;
            }
            Some(FileMount {
                point: unescaped(fields.get(4)?),
                root: unescaped(fields.get(3)?.strip_prefix(b"/")?),
            })
        };
        let lines = table.split(|byte| *byte == b'\n');
        Self(lines.filter_map(mount).collect())
    }

    /// Where a sandbox has the file that is at `path` on such a mount.
    pub fn inside(&self, path: &Path) -> Option<PathBuf> {
        self.0.iter().rev().find_map(|mount| {
            let rest = path.strip_prefix(&mount.point).ok()?;
            let parts = Path::new(FILES).iter().chain(&mount.root).chain(rest);
            Some(parts.collect())
        })
    }

    /// A mount at or below `path`.
    pub fn below(&self, path: &Path) -> Option<&Path> {
        let mut points = self.0.iter().map(|mount| mount.point.as_path());
        points.find(|point| point.starts_with(path))
    }
}

/// Linux writes white space and backslashes as a backslash and three octal digits.
fn unescaped(field: &[u8]) -> PathBuf {
    let mut pieces = field.split(|byte| *byte == b'\\');
    let mut bytes = pieces.next().unwrap_or_default().to_vec();
    for (digits, rest) in pieces.filter_map(<[u8]>::split_first_chunk::<3>) {
        bytes.push(
            digits
                .iter()
                .fold(0, |byte, digit| (byte << 3) | (digit & 7)),
        );
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_found_through_escapes_and_bind_mounts() {
        let mounts = FileMounts::parse(
            b"20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n\
              50 20 0:44 / /home/my\\040files rw shared:9 - fuse.dbfs dbfs rw\n\
              51 20 0:44 /app /srv/app rw - fuse dbfs rw\n",
        );
        let inside = |path: &str| mounts.inside(path.as_ref());
        assert_eq!(inside("/home/my files/a"), Some(Path::new(FILES).join("a")));
        assert_eq!(inside("/srv/app/b"), Some(Path::new(FILES).join("app/b")));
        assert_eq!(inside("/srv/apple"), None);
        assert_eq!(mounts.below("/srv".as_ref()), Some(Path::new("/srv/app")));
        assert_eq!(mounts.below("/usr".as_ref()), None);
    }
}
