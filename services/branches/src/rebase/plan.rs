//! Decides what each contested path of one user becomes, from the base, the branch and the trunk.
//!
//! The paths of one rename or hard link get one side together, so that no file loses all its names.

use std::collections::{BTreeMap, BTreeSet};

use dbfs::posix::{Inode, Volume};
use dbos_operation::Result;
use serde_json::json;

use super::choices::{Choices, Take};
use super::versions::{Attributes, Version, Versions, content, groups, is_unchanged};
use crate::Conflict;
use crate::sides::File;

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
    /// The inodes with several names that neither side has written. A copy would split them.
    pub intact: BTreeSet<i64>,
    /// The reason, by path.
    conflicts: BTreeMap<String, &'static str>,
}

pub fn parent_of(path: &str) -> &str {
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    if parent.is_empty() { "/" } else { parent }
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
            intact: BTreeSet::new(),
            conflicts: BTreeMap::new(),
        };
        let all = Versions::find_all([&base, &plan.ours, &plan.theirs], paths).await?;
        let groups = groups(&all);
        let groups = groups.iter().map(|group| group.iter().map(|at| &all[*at]));
        let groups: Vec<Vec<&Versions>> = groups.map(Iterator::collect).collect();
        for group in &groups {
            let group = plan.discard(group, choices);
            let has_only_directories = group
                .iter()
                .all(|versions| versions.inodes().all(Inode::is_directory));
            // The entries of a directory decide whether it stays.
            let size = if has_only_directories {
                1
            } else {
                group.len().max(1)
            };
            for part in group.chunks(size) {
                plan.decide(&base, part, choices).await?;
            }
        }
        let is_copied = |plan: &Self, versions: &Versions| {
            matches!(plan.steps[&versions.path].action, Action::Copy(_))
        };
        let mut copied = Vec::new();
        for group in &groups {
            let targets = group.iter().filter(|versions| is_copied(&plan, versions));
            copied.extend(targets.map(|target| (*target, group)));
        }
        for versions in &all {
            plan.provide_parent(&versions.path, choices).await?;
        }
        loop {
            // The source of a rename stays if its target is given up.
            for (_, group) in copied
                .extract_if(.., |(target, _)| !is_copied(&plan, target))
                .collect::<Vec<_>>()
            {
                group.iter().for_each(|versions| plan.keep(&versions.path));
            }
            for versions in all.iter().rev() {
                plan.empty_directory(&versions.path, choices).await?;
            }
            if copied.iter().all(|(target, _)| is_copied(&plan, target)) {
                return Ok(plan);
            }
        }
    }

    pub fn conflicts(&self) -> impl Iterator<Item = Conflict> {
        let tree = self.theirs.tree();
        self.conflicts.iter().map(|(path, reason)| {
            Conflict(json!({"table": "public.directory", "key": {}, "user": tree.user(), "path": path, "reason": reason}))
        })
    }

    /// Keeps the trunk's version of the discarded paths, and returns the others. A rename is discarded
    /// with its target, so that the file keeps a name. A revert also discards it with its source.
    fn discard<'v>(&mut self, group: &[&'v Versions], choices: &Choices) -> Vec<&'v Versions> {
        let number = |side: &Option<Version>| side.as_ref().map(|side| side.inode.number);
        let vacated =
            |versions: &Versions| number(&versions.base).filter(|_| versions.ours.is_none());
        let created =
            |versions: &Versions| number(&versions.ours).filter(|_| versions.base.is_none());
        let named = || {
            group
                .iter()
                .filter(|versions| choices.discards(&versions.path))
        };
        let targets = BTreeSet::from_iter(named().filter_map(|versions| number(&versions.ours)));
        let sources = named().filter(|_| choices.unattended.is_empty());
        let sources = BTreeSet::from_iter(sources.filter_map(|versions| vacated(versions)));
        let (discarded, others): (Vec<&Versions>, _) = group.iter().partition(|versions| {
            choices.discards(&versions.path)
                || vacated(versions).is_some_and(|inode| targets.contains(&inode))
                || created(versions).is_some_and(|inode| sources.contains(&inode))
        });
        for versions in discarded {
            self.set(versions, Action::Keep);
        }
        others
    }

    /// Decides paths that belong together.
    async fn decide(
        &mut self,
        base: &Volume,
        group: &[&Versions],
        choices: &Choices,
    ) -> Result<()> {
        // A combined file is written under one name.
        let combines = choices.combines && !group.iter().any(|path| path.has_hard_links());
        let mut open = Vec::new();
        for versions in group {
            let action = if choices.unattended.contains(&versions.path) {
                super::harmless::resolve([base, &self.ours, &self.theirs], versions).await?
            } else {
                self.reconcile(base, versions, combines).await?
            };
            open.extend(action.is_none().then_some(*versions));
            self.set(versions, action.unwrap_or(Action::Keep));
            self.note_intact(base, versions).await?;
        }
        if open.is_empty() {
            return Ok(());
        }
        let takes = Vec::from_iter(open.iter().filter_map(|open| choices.for_path(&open.path)));
        let is_mixed = takes.iter().any(|take| *take != takes[0]);
        if takes.first() == Some(&Take::Branch) && !is_mixed {
            return self.take_branch(group).await;
        }
        group.iter().for_each(|versions| self.keep(&versions.path));
        for versions in open.iter().filter(|_| takes.is_empty() || is_mixed) {
            let reason = match (&versions.base, &versions.theirs) {
                _ if is_mixed => "all paths of a rename or a hard link need the same side",
                (None, _) => "the trunk has created it",
                (_, None) => "the trunk has deleted or renamed it",
                _ => "the trunk has changed it",
            };
            self.conflicts.insert(versions.path.clone(), reason);
        }
        Ok(())
    }

    fn set(&mut self, versions: &Versions, action: Action) {
        let present = versions.theirs.clone();
        self.steps
            .insert(versions.path.clone(), Step { present, action });
    }

    /// None if the user must take a side.
    async fn reconcile(
        &self,
        volume: &Volume,
        versions: &Versions,
        combines: bool,
    ) -> Result<Option<Action>> {
        let [base, ours, theirs] =
            [&versions.base, &versions.ours, &versions.theirs].map(Option::as_ref);
        let is_no_file = ours.is_none_or(|ours| ours.inode.is_directory());
        if is_unchanged(base, ours) {
            Ok(Some(Action::Keep))
        } else if is_no_file && is_unchanged(ours, theirs) {
            let is_agreed = self.moved_by_trunk(versions).await?.is_none();
            Ok(is_agreed.then_some(Action::Keep))
        } else if is_unchanged(base, theirs) {
            Ok(Some(Action::taking(ours.cloned())))
        } else if let Some((ours, theirs)) = ours.zip(theirs).filter(|_| combines) {
            self.combine(base.map(|base| (volume, base)), ours, theirs)
                .await
        } else {
            Ok(None)
        }
    }

    /// The trunk's new name of a file that the branch has deleted or renamed too.
    async fn moved_by_trunk(&self, versions: &Versions) -> Result<Option<Inode>> {
        match (&versions.base, &versions.ours, &versions.theirs) {
            (Some(base), None, None) if !base.inode.is_directory() && base.inode.links == 1 => {
                let moved = self.theirs.inode(base.inode.number).await?;
                Ok(moved.filter(|inode| inode.parent.starts_with('/')))
            }
            _ => Ok(None),
        }
    }

    async fn take_branch(&mut self, group: &[&Versions]) -> Result<()> {
        for versions in group {
            self.set(versions, Action::taking(versions.ours.clone()));
            if let Some(moved) = self.moved_by_trunk(versions).await?
                && !self.steps.contains_key(&moved.path())
            {
                self.remove_tree(moved).await?;
            }
        }
        Ok(())
    }

    async fn note_intact(&mut self, base: &Volume, versions: &Versions) -> Result<()> {
        let ours = versions.ours.as_ref().map(|ours| &ours.inode);
        if let Some(ours) = ours.filter(|ours| !ours.is_directory() && ours.links > 1) {
            let others = tokio::try_join!(base.inode(ours.number), self.theirs.inode(ours.number))?;
            let is_same =
                |other: Option<Inode>| other.is_some_and(|it| content(&it) == content(ours));
            self.intact
                .extend((is_same(others.0) && is_same(others.1)).then_some(ours.number));
        }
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
        let merged = super::lines::combine(&base, &ours, &theirs);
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
