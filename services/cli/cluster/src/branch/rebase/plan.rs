//! Decides what each contested path of one user becomes, from the base, the branch and the trunk.

use std::collections::{BTreeMap, BTreeSet};

use branches::Conflict;
use dbfs::posix::{Inode, Volume};
use dbos_operation::Result;
use serde_json::json;

use super::choices::{Choices, Take};
use crate::branch::sides::File;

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

pub enum Action {
    Keep,
    Remove,
    /// Puts the branch's entry in the place of the trunk's.
    Copy(Box<Version>),
    /// Gives the trunk's entry these attributes, and perhaps this content.
    Edit(Attributes, Option<String>),
}

pub struct Step {
    /// What the trunk has.
    pub present: Option<Version>,
    pub action: Action,
}

pub struct Plan {
    pub ours: Volume,
    /// The successor, which has the trunk's entries.
    pub theirs: Volume,
    /// A directory comes before its entries.
    pub steps: BTreeMap<String, Step>,
    /// The reason, by path.
    conflicts: BTreeMap<String, &'static str>,
}

pub fn parent_of(path: &str) -> &str {
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    if parent.is_empty() { "/" } else { parent }
}

impl Version {
    async fn find(volume: &Volume, path: &str) -> Result<Option<Self>> {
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
    fn has_content_of(&self, later: &Self) -> bool {
        let content = |inode: &Inode| {
            (!inode.is_directory()).then_some((inode.number, inode.version, inode.size))
        };
        content(&self.inode) == content(&later.inode)
    }
}

fn is_unchanged(base: Option<&Version>, later: Option<&Version>) -> bool {
    match (base, later) {
        (Some(base), Some(later)) => {
            base.has_content_of(later) && base.attributes == later.attributes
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
    fn combined([base, ours, theirs]: [&Self; 3]) -> Option<Self> {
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

impl Action {
    fn taking(ours: Option<Version>) -> Self {
        ours.map_or(Self::Remove, |ours| Self::Copy(Box::new(ours)))
    }
}

impl Step {
    fn has_directory(&self) -> bool {
        self.present
            .as_ref()
            .is_some_and(|present| present.inode.is_directory())
    }

    fn leaves_directory(&self) -> bool {
        match &self.action {
            Action::Keep | Action::Edit(..) => self.has_directory(),
            Action::Remove => false,
            Action::Copy(ours) => ours.inode.is_directory(),
        }
    }
}

impl Plan {
    pub async fn new(
        [base, ours, theirs]: [Volume; 3],
        paths: &BTreeSet<String>,
        choices: &Choices,
    ) -> Result<Self> {
        let mut plan = Self {
            ours,
            theirs,
            steps: BTreeMap::new(),
            conflicts: BTreeMap::new(),
        };
        for path in paths.iter().filter(|path| path.starts_with('/')) {
            plan.decide(&base, path, choices).await?;
            plan.provide_parent(path, choices).await?;
        }
        for path in paths.iter().rev().filter(|path| path.starts_with('/')) {
            plan.empty_directory(path, choices).await?;
        }
        Ok(plan)
    }

    pub fn conflicts(&self) -> impl Iterator<Item = Conflict> {
        let tree = self.theirs.tree();
        self.conflicts.iter().map(|(path, reason)| {
            Conflict(json!({"table": "public.directory", "key": {}, "user": tree.user(), "path": path, "reason": reason}))
        })
    }

    async fn decide(&mut self, volume: &Volume, path: &str, choices: &Choices) -> Result<()> {
        let (base, ours, theirs) = tokio::try_join!(
            Version::find(volume, path),
            Version::find(&self.ours, path),
            Version::find(&self.theirs, path)
        )?;
        let is_no_file = ours.as_ref().is_none_or(|ours| ours.inode.is_directory());
        let mut action = None;
        if is_unchanged(base.as_ref(), ours.as_ref())
            || is_no_file && is_unchanged(ours.as_ref(), theirs.as_ref())
        {
            action = Some(Action::Keep);
        } else if is_unchanged(base.as_ref(), theirs.as_ref()) {
            action = Some(Action::taking(ours.clone()));
        } else if choices.combines
            && let Some((ours, theirs)) = ours.as_ref().zip(theirs.as_ref())
        {
            let base = base.as_ref().map(|base| (volume, base));
            action = self.combine(base, ours, theirs).await?;
        }
        let action = action.unwrap_or_else(|| match choices.for_path(path) {
            Some(Take::Branch) => Action::taking(ours),
            Some(Take::Trunk) => Action::Keep,
            None => {
                let reason = match (&base, &theirs) {
                    (None, _) => "the trunk has created it",
                    (_, None) => "the trunk has deleted it",
                    _ => "the trunk has changed it",
                };
                self.conflicts.insert(path.to_owned(), reason);
                Action::Keep
            }
        });
        self.steps.insert(
            path.to_owned(),
            Step {
                present: theirs,
                action,
            },
        );
        Ok(())
    }

    /// None if the changes of the two sides overlap.
    async fn combine(
        &self,
        base: Option<(&Volume, &Version)>,
        ours: &Version,
        theirs: &Version,
    ) -> Result<Option<Action>> {
        let our_file = File::new(&self.ours, &ours.inode);
        let their_file = File::new(&self.theirs, &theirs.inode);
        let Some((volume, base)) = base else {
            let is_same =
                ours.attributes == theirs.attributes && our_file.has_bytes_of(their_file).await?;
            return Ok(is_same.then_some(Action::Keep));
        };
        let all = [base, ours, theirs];
        let is_alike = all
            .iter()
            .all(|side| side.inode.file_type() == base.inode.file_type());
        let Some(attributes) =
            Attributes::combined(all.map(|side| &side.attributes)).filter(|_| is_alike)
        else {
            return Ok(None);
        };
        if base.has_content_of(ours) || our_file.has_bytes_of(their_file).await? {
            return Ok(Some(Action::Edit(attributes, None)));
        } else if base.has_content_of(theirs) {
            let inode = ours.inode.clone();
            return Ok(Some(Action::taking(Some(Version { inode, attributes }))));
        } else if base.inode.file_type() != Inode::FILE {
            return Ok(None);
        }
        let texts = tokio::try_join!(
            File::new(volume, &base.inode).text(),
            our_file.text(),
            their_file.text()
        )?;
        let (Some(base), Some(ours), Some(theirs)) = texts else {
            return Ok(None);
        };
        let merged = diffy::merge(&base, &ours, &theirs).ok();
        Ok(merged.map(|text| Action::Edit(attributes, Some(text))))
    }

    async fn will_be_directory(&self, path: &str) -> Result<bool> {
        match self.steps.get(path) {
            Some(step) => Ok(step.leaves_directory()),
            None => Ok(self
                .theirs
                .find(path)
                .await?
                .is_some_and(|inode| inode.is_directory())),
        }
    }

    /// An entry of the branch needs its directory.
    async fn provide_parent(&mut self, path: &str, choices: &Choices) -> Result<()> {
        let mut parent = parent_of(path);
        if !matches!(self.steps[path].action, Action::Copy(_))
            || self.will_be_directory(parent).await?
        {
            return Ok(());
        }
        let take = choices.for_path(path);
        if take != Some(Take::Branch) {
            if take.is_none() && !self.conflicts.contains_key(parent) {
                self.conflicts.insert(
                    path.to_owned(),
                    "the trunk has removed or renamed its directory",
                );
            }
            self.keep(path);
            return Ok(());
        }
        while !self.will_be_directory(parent).await? {
            let step = Step {
                present: Version::find(&self.theirs, parent).await?,
                action: Action::taking(Version::find(&self.ours, parent).await?),
            };
            self.conflicts.remove(parent);
            self.steps.insert(parent.to_owned(), step);
            parent = parent_of(parent);
        }
        Ok(())
    }

    /// A directory goes only if the user gives up the trunk's entries in it.
    async fn empty_directory(&mut self, path: &str, choices: &Choices) -> Result<()> {
        let step = &self.steps[path];
        let Some(present) = step
            .present
            .clone()
            .filter(|_| step.has_directory() && !step.leaves_directory())
        else {
            return Ok(());
        };
        let is_replaced = matches!(step.action, Action::Copy(_));
        for entry in self.theirs.list_all(&present.inode).await? {
            let below = entry.path();
            let action = self.steps.get(&below).map(|step| &step.action);
            if matches!(action, Some(Action::Remove)) {
                continue;
            }
            let has_step = action.is_some();
            match choices.for_path(&below) {
                Some(Take::Branch) if !has_step => self.remove_tree(entry).await?,
                // What stays has a choice or a conflict of its own.
                _ if has_step && !is_replaced => self.keep(path),
                Some(Take::Trunk)
                    if !is_replaced || choices.for_path(path) == Some(Take::Trunk) =>
                {
                    self.keep(path)
                }
                _ => {
                    self.conflicts.insert(
                        path.to_owned(),
                        "the trunk has created an entry in this directory",
                    );
                    self.keep(path);
                }
            }
        }
        Ok(())
    }

    async fn remove_tree(&mut self, top: Inode) -> Result<()> {
        let mut pending = vec![top];
        while let Some(inode) = pending.pop() {
            if inode.is_directory() {
                pending.extend(self.theirs.list_all(&inode).await?);
            }
            let step = Step {
                present: Version::find(&self.theirs, &inode.path()).await?,
                action: Action::Remove,
            };
            self.steps.insert(inode.path(), step);
        }
        Ok(())
    }

    fn keep(&mut self, path: &str) {
        if let Some(step) = self.steps.get_mut(path) {
            step.action = Action::Keep;
        }
    }
}
