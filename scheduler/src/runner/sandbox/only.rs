//! `--only`: a task that has some directories of its owner's files, and some databases.
//!
//! The sandbox mounts each such directory by itself, and nothing else of the files. So `..` and links lead
//! only to what the sandbox has anyway. The worker's relay admits the databases, and its connections are
//! confined: the kernel gives them an ordinary role.

use std::path::{Path, PathBuf};

use super::{FILES, Grants, SamePath, Sandbox};

const INHERITED: [&str; 6] = ["PATH", "LANG", "LANGUAGE", "TZ", "TERM", "COLORTERM"];

impl Grants {
    /// True if the task has only the named directories and databases.
    pub fn is_limited(&self) -> bool {
        !self.only.is_empty()
    }

    pub fn databases(&self) -> impl Iterator<Item = &str> {
        let names = self.only.iter().map(String::as_str);
        names.filter(|name| !name.starts_with('/'))
    }

    /// True if the task inherits this variable of its submitter.
    pub fn inherits(&self, name: &str) -> bool {
        !self.is_limited() || INHERITED.contains(&name) || name.starts_with("LC_")
    }
}

impl Sandbox {
    /// True if the cluster's files and ports must stay out of the task's reach, whatever it is granted.
    pub fn is_kept_apart(&self) -> bool {
        self.is_in_branch || self.grants.is_limited()
    }

    /// Replaces `same_paths` by the places of the named directories, with those in `$DBOS_FILES`.
    pub fn limit_paths(&mut self) {
        if !self.grants.is_limited() {
            return;
        }
        let mut mounts = std::mem::take(&mut self.same_paths);
        mounts.push(SamePath {
            point: FILES.into(),
            directory: PathBuf::new(),
            is_read_only: false,
        });
        let named = self.grants.only.iter().map(Path::new);
        for path in named.filter(|path| path.is_absolute()) {
            let directory = in_files(path, &mounts);
            let places = mounts
                .iter()
                .filter_map(|mount| mount.limited_to(&directory));
            self.same_paths.extend(places);
        }
        // Parents come before their children.
        self.same_paths.sort_by(|a, b| a.point.cmp(&b.point));
        self.same_paths.dedup();
    }
}

impl SamePath {
    /// The part of this mount that lies in `directory`.
    fn limited_to(&self, directory: &Path) -> Option<Self> {
        if self.directory.starts_with(directory) {
            return Some(self.clone());
        }
        Some(Self {
            point: self
                .point
                .join(directory.strip_prefix(&self.directory).ok()?),
            directory: directory.into(),
            is_read_only: self.is_read_only,
        })
    }
}

/// `path` relative to the root of the files. A path on none of the mounts is one of the files already.
fn in_files(path: &Path, mounts: &[SamePath]) -> PathBuf {
    let through =
        |mount: &SamePath| Some(mount.directory.join(path.strip_prefix(&mount.point).ok()?));
    let innermost = mounts.iter().rev().find_map(through);
    innermost.unwrap_or_else(|| path.components().skip(1).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_appears_at_each_of_its_places() {
        let path = |point: &str, directory: &str| SamePath {
            point: point.into(),
            directory: directory.into(),
            is_read_only: false,
        };
        let mut sandbox = Sandbox {
            same_paths: vec![path("/m", ""), path("/other", "b"), path("/src", "a/src")],
            ..Sandbox::default()
        };
        sandbox.grants.only = ["/m/a", "shop", "/c"].map(Into::into).into();
        sandbox.limit_paths();
        assert_eq!(
            sandbox.same_paths,
            [
                path("/m/a", "a"),
                path("/m/c", "c"),
                path("/run/dbos-task/files/a", "a"),
                path("/run/dbos-task/files/c", "c"),
                path("/src", "a/src"),
            ]
        );
        assert_eq!(Vec::from_iter(sandbox.grants.databases()), ["shop"]);
    }
}
