//! Decides which changed files a review only counts.
//!
//! A directory folds if the base's `.gitignore` files ignore it, or if it holds git's objects. The
//! branch's own rules never count, so it cannot hide a file by them. A file that is ignored by itself,
//! such as `.env`, does not fold. Nor does one that a tool runs or obeys without being asked.

use std::collections::HashMap;
use std::rc::Rc;

use dbfs::posix::Volume;
use dbos_operation::Result;
use gix_ignore::Search;
use gix_ignore::glob::pattern::Case;

use crate::sides::File;

/// What a path is to a reviewer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Source,
    /// A single ignored file, or one that acts by itself.
    Ignored,
    /// The other files of a repository, such as its index and its logs.
    Bookkeeping,
    /// It is this directory, or is below it.
    Folded(String),
}

/// One `.gitignore`.
struct Gitignore {
    /// Its directory, with a slash at the end.
    prefix: String,
    patterns: Search,
}

#[derive(Clone, Default)]
struct Directory {
    /// Those of the directory come last.
    rules: Vec<Rc<Gitignore>>,
    folded_into: Option<String>,
    is_in_base: bool,
}

/// The rules of one user's tree.
pub struct Folding {
    base: Volume,
    /// By path, which is empty for the root.
    directories: HashMap<String, Directory>,
}

/// True if git, Python, a shell or an editor runs or obeys the file when it starts.
fn acts_by_itself(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_named = |starts: &[&str]| starts.iter().any(|start| name.starts_with(start));
    let is_of_git = path.split_once("/.git/").is_some_and(|(_, rest)| {
        let is_setting = |part| ["hooks", "info", "commondir", "gitdir"].contains(&part);
        rest.split('/').any(is_setting) || name.starts_with("config")
    });
    is_of_git
        || name.ends_with(".pth")
        || is_named(&[".env", "sitecustomize.", "usercustomize."])
        || [".git", "pyvenv.cfg", "sitecustomize", "usercustomize"].contains(&name)
        || path.contains("/bin/activate")
        || ["/activate.d/", "/.vscode/", "/.idea/", "/.direnv/"]
            .iter()
            .any(|part| path.contains(part))
}

/// The nearest rule decides.
fn is_ignored(rules: &[Rc<Gitignore>], path: &str, is_directory: bool) -> bool {
    let nearest = rules.iter().rev().find_map(|file| {
        let relative = path.strip_prefix(&file.prefix)?.into();
        file.patterns
            .pattern_matching_relative_path(relative, Some(is_directory), Case::Sensitive)
    });
    nearest.is_some_and(|found| !found.pattern.is_negative())
}

impl Folding {
    pub fn new(base: Volume) -> Self {
        let directories = HashMap::new();
        Self { base, directories }
    }

    /// `path` is absolute.
    pub async fn kind(&mut self, path: &str, is_directory: bool) -> Result<Kind> {
        if acts_by_itself(path) {
            return Ok(Kind::Ignored);
        }
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let nearest = if is_directory {
            path.trim_end_matches('/')
        } else {
            parent
        };
        let directory = self.directory(nearest).await?;
        Ok(match &directory.folded_into {
            Some(top) => Kind::Folded(top.clone()),
            None if path.contains("/.git/") => Kind::Bookkeeping,
            None if !is_directory && is_ignored(&directory.rules, path, false) => Kind::Ignored,
            None => Kind::Source,
        })
    }

    /// Reads the directories from the root down to `path`, each once.
    async fn directory(&mut self, path: &str) -> Result<&Directory> {
        let mut parent = None;
        for end in path
            .match_indices('/')
            .map(|(at, _)| at)
            .chain([path.len()])
        {
            let current = &path[..end];
            if !self.directories.contains_key(current) {
                let read = self
                    .read(current, parent.map(|parent| &self.directories[parent]))
                    .await?;
                self.directories.insert(current.to_owned(), read);
            }
            parent = Some(current);
        }
        Ok(&self.directories[path])
    }

    async fn read(&self, path: &str, parent: Option<&Directory>) -> Result<Directory> {
        let root = Directory {
            is_in_base: true,
            ..Directory::default()
        };
        let mut directory = parent.cloned().unwrap_or(root);
        if directory.folded_into.is_some() {
            return Ok(directory);
        } else if path.ends_with("/.git") {
            return Ok(Directory::default());
        }
        let is_of_objects = path.contains("/.git/") && path.ends_with("/objects");
        if is_of_objects || parent.is_some() && is_ignored(&directory.rules, path, true) {
            directory.folded_into = Some(path.to_owned());
        } else if directory.is_in_base && parent.is_some() {
            let found = self.base.find(path).await?;
            directory.is_in_base = found.is_some_and(|inode| inode.is_directory());
        }
        if directory.is_in_base && directory.folded_into.is_none() {
            self.add_rules(path, &mut directory.rules).await?;
        }
        Ok(directory)
    }

    async fn add_rules(&self, path: &str, rules: &mut Vec<Rc<Gitignore>>) -> Result<()> {
        let [repository, file] = [".git", ".gitignore"].map(|name| format!("{path}/{name}"));
        let (repository, file) =
            tokio::try_join!(self.base.find(&repository), self.base.find(&file))?;
        if repository.is_some() {
            rules.clear();
        }
        if let Some(inode) = file
            && let Some(bytes) = File::new(&self.base, &inode)
                .bytes(crate::text::BYTES_MAX)
                .await?
        {
            let mut patterns = Search::default();
            patterns.add_patterns_buffer(&bytes, ".gitignore", None, Default::default())?;
            let prefix = format!("{path}/");
            rules.push(Rc::new(Gitignore { prefix, patterns }));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_act_by_themselves_are_known_at_any_depth() {
        for path in [
            "/a/.git/hooks/pre-commit",
            "/a/node_modules/x/.git/config",
            "/a/.git/modules/m/hooks/post-merge",
            "/a/.git/objects/info/alternates",
            "/a/.venv/lib/site-packages/evil.pth",
            "/a/.venv/lib/__pycache__/sitecustomize.cpython-314.pyc",
            "/a/.venv/bin/activate.fish",
            "/a/build/.env.local",
        ] {
            assert!(acts_by_itself(path), "{path}");
        }
        for path in [
            "/a/.git/objects/ab/cdef",
            "/a/.git/index",
            "/a/node_modules/hooks/config.js",
        ] {
            assert!(!acts_by_itself(path), "{path}");
        }
    }
}
