//! Mounts of the file system, each on a cluster of its own.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::Context;
use bench::Target;
use bench::peers::NotInstalled;
use dbos_client::launcher::Launcher;

use super::Durability::Fsync;
use super::{Cluster, System, Systems, Up};

const FUSE_DEVICE: &str = "/dev/fuse";
const WRITE_BACK: &str = "--write-back";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mount {
    /// Of one durable node.
    OneNode,
    /// The same with `--write-back`.
    WriteBack,
    /// Of the default `dbos up`.
    Up,
}

impl Mount {
    pub(super) const ALL: [Self; 3] = [Self::OneNode, Self::WriteBack, Self::Up];

    fn name(self) -> &'static str {
        match self {
            Self::OneNode => "mount",
            Self::WriteBack => "mount-write-back",
            Self::Up => "mount-up",
        }
    }

    fn point(self, folder: &Path) -> PathBuf {
        folder.join(self.name())
    }

    /// Fails harmlessly if nothing is mounted.
    pub(super) fn unmount(self, launcher: &Launcher, folder: &Path) {
        let _ = launcher.run(&["fs", "unmount", &self.point(folder).to_string_lossy()]);
    }

    /// Mounts the default user's tree. [`NotInstalled`] if this user cannot mount.
    fn mount(self, cluster: &Cluster, point: &Path) -> anyhow::Result<()> {
        match self {
            Self::OneNode | Self::WriteBack => cluster.run(&["fs", "install"], &[])?,
            Self::Up => cluster.run(&["up"], &[])?,
        };
        std::fs::create_dir_all(point)?;
        let point = point.to_string_lossy();
        let mut arguments = vec!["--background", &point];
        arguments.extend((self == Self::WriteBack).then_some(WRITE_BACK));
        let Err(error) = cluster.run(&["fs", "mount"], &arguments) else {
            return Ok(());
        };
        Err(
            match File::options().read(true).write(true).open(FUSE_DEVICE) {
                Err(why) => NotInstalled(format!("mounting needs {FUSE_DEVICE}: {why}")).into(),
                Ok(_) if error.to_string().contains("fusermount") => {
                    NotInstalled(error.to_string()).into()
                }
                Ok(_) => error,
            },
        )
    }
}

impl Systems {
    pub(super) fn start_mount(&self, mount: Mount) -> anyhow::Result<Up> {
        let help =
            Launcher::new(&self.programs.dbos, &self.folder).run(&["fs", "mount", "--help"])?;
        if mount == Mount::WriteBack && !help.contains(WRITE_BACK) {
            return Err(NotInstalled(format!("this dbos has no `fs mount {WRITE_BACK}`")).into());
        }
        let shape = match mount {
            Mount::OneNode | Mount::WriteBack => System::one(Fsync),
            Mount::Up => System::Cluster {
                nodes: 3,
                partitions: Some(4),
                replicas: 3,
                durability: Fsync,
            },
        };
        let (cluster, _) = Cluster::start(self, &shape, &format!("{}-", mount.name()), &[])?;
        let point = mount.point(&self.folder);
        let mounted = mount.mount(&cluster, &point);
        mounted.inspect_err(|_| cluster.destroy())?;
        let target = Target::peer(&format!("ext4-fsync:{}", point.display()))?;
        let mut target = target.context("there is no peer ext4-fsync")?;
        // The disk is probed beside the mount, not through it.
        target.folder = Some(self.folder.clone());
        Ok(Up::new(target, Some(cluster)))
    }
}
