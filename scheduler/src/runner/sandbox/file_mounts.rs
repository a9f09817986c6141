//! The mounts of `dbos fs mount` on a machine.
//!
//! Such a directory looks like one of the machine, but holds the cluster's files. A submitter passes
//! its lines of the table of mounts to the worker. The sandbox shows the task's own files at those
//! paths ([`SamePath`]). In a branch, it hides every other mount that may lead out of the branch.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use dbos_client::MountLabel;
use serde::{Deserialize, Serialize};

use super::grants::is_provided;

/// The source of such a mount, and of each of its bind mounts.
const SOURCE: &[u8] = b"dbfs";
const TABLE: &str = "/proc/self/mountinfo";
const SAME_PATHS_MAX: usize = 64;

pub struct FileMounts(Vec<FileMount>);

struct FileMount {
    id: u64,
    point: PathBuf,
    /// The directory of the mount that a bind mount shows, as a relative path.
    root: PathBuf,
    is_read_only: bool,
    /// A mount of a sandbox has none, and neither has one whose cluster is unknown.
    label: Option<MountLabel>,
}

/// A place at which a task sees its files, besides `$DBOS_FILES`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct SamePath {
    pub point: PathBuf,
    /// Relative to the root of the task's files.
    pub directory: PathBuf,
    pub is_read_only: bool,
}

impl FileMount {
    fn parse(line: &[u8]) -> Option<Self> {
        let fields = Vec::from_iter(line.split(|byte| *byte == b' '));
        let separator = fields.iter().position(|field| *field == b"-")?;
        if *fields.get(separator + 2)? != SOURCE {
            return None;
        }
        let kind = str::from_utf8(fields[separator + 1]).ok();
        Some(Self {
            id: str::from_utf8(fields[0]).ok()?.parse().ok()?,
            point: unescaped(fields.get(4)?),
            root: unescaped(fields.get(3)?.strip_prefix(b"/")?),
            is_read_only: fields.get(5)?.starts_with(b"ro"),
            label: kind.and_then(MountLabel::of_type),
        })
    }
}

impl FileMounts {
    /// Those that this process sees.
    pub fn list() -> io::Result<Self> {
        Ok(Self::parse(&std::fs::read(TABLE)?))
    }

    pub fn parse(table: &[u8]) -> Self {
        let lines = table.split(|byte| *byte == b'\n');
        Self(lines.filter_map(FileMount::parse).collect())
    }

    /// For a file on the mount with this id: that mount's label, and the file's path in the user's tree.
    pub fn locate(&self, id: u64, file: &Path) -> Option<(Option<&MountLabel>, PathBuf)> {
        let mount = self.0.iter().find(|mount| mount.id == id)?;
        let label = mount.label.as_ref();
        let top = Path::new(label.map_or("/", |label| &label.directory));
        let path = top
            .join(&mount.root)
            .join(file.strip_prefix(&mount.point).ok()?);
        Some((label, path.components().collect()))
    }

    /// The lines of this process's table that describe mounts of `cluster`.
    pub fn lines_of(cluster: &str) -> String {
        let table = std::fs::read(TABLE).unwrap_or_default();
        let is_of_cluster = |line: &&[u8]| {
            let label = FileMount::parse(line).and_then(|mount| mount.label);
            label.is_some_and(|label| label.cluster == cluster)
        };
        let lines = table.split(|byte| *byte == b'\n').filter(is_of_cluster);
        Vec::from_iter(lines.flat_map(str::from_utf8)).join("\n")
    }

    /// The mounts that show the same tree as the task's own mount does, on the trunk or in its branch.
    pub fn same_paths(self, task: &MountLabel) -> Vec<SamePath> {
        let same_path = |mount: FileMount| {
            let label = mount.label?;
            let is_same = label.cluster == task.cluster
                && label.database == task.database
                && label.user == task.user
                && (label.branch.is_empty() || label.branch == task.branch);
            let is_plain = mount.point.is_absolute() && mount.point.iter().all(|name| name != "..");
            (is_same && is_plain && !is_provided(&mount.point)).then(|| SamePath {
                point: mount.point,
                directory: Path::new(label.directory.trim_start_matches('/')).join(mount.root),
                is_read_only: mount.is_read_only,
            })
        };
        let mut paths = Vec::from_iter(
            self.0
                .into_iter()
                .filter_map(same_path)
                .take(SAME_PATHS_MAX),
        );
        // Parents come before their children.
        paths.sort_by(|a, b| a.point.cmp(&b.point));
        paths
    }

    /// The places of the mounts that may show the present files of `cluster`, which is empty if it is unknown.
    pub fn points_of(&self, cluster: &str) -> impl DoubleEndedIterator<Item = &Path> {
        let may_show = move |mount: &&FileMount| {
            let is_of_other = |label: &MountLabel| !cluster.is_empty() && label.cluster != cluster;
            !mount.label.as_ref().is_some_and(is_of_other)
        };
        self.0
            .iter()
            .filter(may_show)
            .map(|mount| mount.point.as_path())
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

    const TABLE: &[u8] = b"20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n\
        50 20 0:44 / /home/my\\040files rw shared:9 - fuse.dbfs.c0.dbos.ann..%2F dbfs rw\n\
        51 20 0:45 /src /srv/app ro - fuse.dbfs.c0.dbos.ann.spring.%2Fapp dbfs rw\n\
        52 20 0:46 / /fall rw - fuse.dbfs.c0.dbos.ann.fall.%2F dbfs rw\n\
        53 20 0:47 / /bob rw - fuse.dbfs.c0.dbos.bob..%2F dbfs rw\n\
        54 20 0:48 / /far rw - fuse.dbfs.c1.dbos.ann..%2F dbfs rw\n\
        55 20 0:49 / /old rw - fuse dbfs rw\n\
        56 20 0:44 / /run rw - fuse.dbfs.c0.dbos.ann..%2F dbfs rw\n";

    #[test]
    fn a_task_gets_only_the_paths_of_its_own_tree() {
        let task = MountLabel::of_type("fuse.dbfs.c0.dbos.ann.spring.").unwrap();
        let path = |point: &str, directory: &str, is_read_only| SamePath {
            point: point.into(),
            directory: directory.into(),
            is_read_only,
        };
        assert_eq!(
            FileMounts::parse(TABLE).same_paths(&task),
            [
                path("/home/my files", "", false),
                path("/srv/app", "app/src", true)
            ]
        );
    }

    #[test]
    fn a_mount_without_a_label_may_be_of_any_cluster() {
        let mounts = FileMounts::parse(TABLE);
        assert_eq!(
            Vec::from_iter(mounts.points_of("c1")),
            ["/far", "/old"].map(Path::new)
        );
        assert_eq!(mounts.points_of("").count(), 7);
    }
}
