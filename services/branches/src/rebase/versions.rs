//! What the base, the branch and the trunk have at a path, and which paths belong together.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use dbfs::posix::{Inode, Volume};
use dbos_operation::Result;

type Xattrs = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone, PartialEq)]
pub struct Attributes {
    pub mode: u32,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub xattrs: Xattrs,
}

/// What one side has at a path.
#[derive(Clone)]
pub struct Version {
    pub inode: Inode,
    pub attributes: Attributes,
}

impl Version {
    pub async fn find(volume: &Volume, path: &str) -> Result<Option<Self>> {
        let Some(inode) = volume.find(path).await? else {
            return Ok(None);
        };
        let mut attributes = Attributes {
            mode: inode.mode,
            uid: inode.uid,
            gid: inode.gid,
            xattrs: Xattrs::new(),
        };
        if inode.has_xattrs {
            attributes.xattrs.extend(volume.xattrs(inode.number).await?);
        }
        Ok(Some(Self { inode, attributes }))
    }

    /// For the base's version: true if `later` has not been written since. All directories are alike.
    pub fn has_content_of(&self, later: &Self) -> bool {
        content(&self.inode) == content(&later.inode)
    }

    /// Of a directory, 1.
    fn names(&self) -> u32 {
        if self.inode.is_directory() {
            1
        } else {
            self.inode.links
        }
    }
}

pub fn is_unchanged(base: Option<&Version>, later: Option<&Version>) -> bool {
    match (base, later) {
        (Some(base), Some(later)) => {
            base.has_content_of(later)
                && base.attributes == later.attributes
                && base.names() == later.names()
        }
        _ => base.is_none() && later.is_none(),
    }
}

/// The value of the side that has changed it. None if both have, in different ways.
fn combined<T: PartialEq>(base: T, ours: T, theirs: T) -> Option<T> {
    if theirs == base || theirs == ours {
        Some(ours)
    } else {
        (ours == base).then_some(theirs)
    }
}

impl Attributes {
    pub fn combined([base, ours, theirs]: [&Self; 3]) -> Option<Self> {
        let mut xattrs = Xattrs::new();
        for name in ours.xattrs.keys().chain(theirs.xattrs.keys()) {
            let value = combined(
                base.xattrs.get(name),
                ours.xattrs.get(name),
                theirs.xattrs.get(name),
            )?;
            xattrs.extend(value.map(|value| (name.clone(), value.clone())));
        }
        Some(Self {
            mode: combined(base.mode, ours.mode, theirs.mode)?,
            uid: combined(base.uid, ours.uid, theirs.uid)?,
            gid: combined(base.gid, ours.gid, theirs.gid)?,
            xattrs,
        })
    }
}

/// Identifies the bytes of a file within one side and the base.
pub fn content(inode: &Inode) -> Option<(i64, i64, i64)> {
    (!inode.is_directory()).then_some((inode.number, inode.version, inode.size))
}

/// The three versions of a path.
pub struct Versions {
    pub path: String,
    pub base: Option<Version>,
    pub ours: Option<Version>,
    pub theirs: Option<Version>,
}

impl Versions {
    /// The versions of `paths`, in the order of their paths. A link or an unlink changes few rows of a
    /// file with many names. Its other names are added, so that taking a side does not split it.
    pub async fn find_all(sides: [&Volume; 3], paths: &BTreeSet<String>) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for path in paths.iter().filter(|path| path.starts_with('/')) {
            all.push(Self::find(sides, path).await?);
        }
        let linked: BTreeSet<i64> = all
            .iter()
            .filter_map(|versions| versions.ours.as_ref())
            .filter(|ours| ours.inode.has_many_names())
            .map(|ours| ours.inode.number)
            .collect();
        let [_, ours, _] = sides;
        for number in linked {
            for path in ours.paths_of(number).await? {
                if !paths.contains(&path) {
                    all.push(Self::find(sides, &path).await?);
                }
            }
        }
        all.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(all)
    }

    pub async fn find([base, ours, theirs]: [&Volume; 3], path: &str) -> Result<Self> {
        let (base, ours, theirs) = tokio::try_join!(
            Version::find(base, path),
            Version::find(ours, path),
            Version::find(theirs, path)
        )?;
        Ok(Self {
            path: path.to_owned(),
            base,
            ours,
            theirs,
        })
    }

    /// In the base and in the branch.
    pub fn inodes(&self) -> impl Iterator<Item = &Inode> {
        self.base.iter().chain(&self.ours).map(|side| &side.inode)
    }

    pub fn has_hard_links(&self) -> bool {
        let mut sides = self.base.iter().chain(&self.ours).chain(&self.theirs);
        sides.any(|side| side.names() > 1)
    }
}

/// The paths that the branch has connected by renames and hard links, as indexes into `all`.
pub fn groups(all: &[Versions]) -> Vec<Vec<usize>> {
    let mut names: HashMap<i64, Vec<usize>> = HashMap::new();
    for (index, versions) in all.iter().enumerate() {
        for inode in versions.inodes() {
            names.entry(inode.number).or_default().push(index);
        }
    }
    let mut is_grouped = vec![false; all.len()];
    let mut groups = Vec::new();
    for first in 0..all.len() {
        let mut group = Vec::new();
        let mut pending = vec![first];
        while let Some(index) = pending.pop() {
            if !std::mem::replace(&mut is_grouped[index], true) {
                group.push(index);
                let inodes = all[index].inodes();
                pending.extend(
                    inodes
                        .filter_map(|inode| names.remove(&inode.number))
                        .flatten(),
                );
            }
        }
        groups.extend((!group.is_empty()).then_some(group));
    }
    groups
}
