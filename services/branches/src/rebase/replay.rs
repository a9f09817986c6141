//! Carries out a plan in the successor. That takes many transactions, because no other client uses it.

use std::collections::{BTreeSet, HashMap};
use std::time::SystemTime;

use dbfs::posix::{Changes, Inode, Rename, Volume, Write};
use dbos_operation::Result;

use super::plan::{Action, Plan, Step, parent_of};
use super::versions::{Attributes, Version};

/// The kernel has applied the branch's count, although it has left out some subdirectories.
const COUNT_LINKS: &str = "UPDATE directory d SET links = 2 + (SELECT count(*) FROM directory s \
        WHERE s.home = $1 AND s.user_name = $2 AND s.parent = $3 AND s.kind = 0) \
    WHERE d.home = $1 AND d.user_name = $2 AND d.parent = $4 AND d.name = $5 AND d.kind = 0 AND d.links > 0";

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

pub async fn run(plan: &Plan, client: &dbos_client::Client) -> Result<()> {
    let volume = &plan.theirs;
    for (path, step) in plan.steps.iter().rev() {
        if let Some(present) = step
            .present
            .as_ref()
            .filter(|present| must_go(present, step))
        {
            let parent = volume.resolve(parent_of(path)).await?;
            volume
                .unlink(parent.number, name_of(path), present.inode.is_directory())
                .await?;
        }
    }
    // By the inode in the old branch. Its other names become links.
    let mut copies = HashMap::new();
    for (path, step) in &plan.steps {
        match &step.action {
            Action::Keep | Action::Remove => {}
            Action::Copy(ours) => {
                if step
                    .present
                    .as_ref()
                    .is_none_or(|present| must_go(present, step))
                {
                    copy(plan, path, ours, &mut copies).await?;
                }
                set_attributes(volume, &volume.resolve(path).await?, &ours.attributes).await?;
            }
            Action::Edit(attributes, text) => {
                let inode = volume.resolve(path).await?;
                if let Some(text) = text {
                    overwrite(volume, &inode, text.as_bytes()).await?;
                }
                set_attributes(volume, &inode, attributes).await?;
            }
        }
    }
    let tree = volume.tree();
    for path in BTreeSet::from_iter(plan.steps.keys().map(|path| parent_of(path))) {
        let params: dbos_client::Params<'_> = &[
            &tree.home(),
            &tree.user(),
            &path,
            &parent_of(path),
            &name_of(path),
        ];
        client.call(tree.home(), COUNT_LINKS, params).await?;
    }
    Ok(())
}

/// A directory that stays one keeps its entries.
fn must_go(present: &Version, step: &Step) -> bool {
    match &step.action {
        Action::Keep | Action::Edit(..) => false,
        Action::Remove => true,
        Action::Copy(ours) => !(present.inode.is_directory() && ours.inode.is_directory()),
    }
}

async fn copy(
    plan: &Plan,
    path: &str,
    ours: &Version,
    copies: &mut HashMap<i64, i64>,
) -> Result<()> {
    let volume = &plan.theirs;
    let parent = volume.resolve(parent_of(path)).await?.number;
    if let Some(first) = copies.get(&ours.inode.number) {
        return Ok(volume.link(*first, parent, name_of(path), None).await?);
    }
    if plan.intact.contains(&ours.inode.number)
        && let Some(other) = volume.inode(ours.inode.number).await?
        && other.parent.starts_with('/')
    {
        return Ok(volume
            .link(other.number, parent, name_of(path), None)
            .await?);
    }
    // The copy has its number as its name.
    let number = volume.copy_from(&plan.ours, &ours.inode, parent).await?;
    volume
        .rename(
            (parent, &number.to_string()),
            (parent, name_of(path)),
            Rename::Refuse,
        )
        .await?;
    if !ours.inode.is_directory() {
        copies.insert(ours.inode.number, number);
    }
    Ok(())
}

async fn overwrite(volume: &Volume, file: &Inode, content: &[u8]) -> Result<()> {
    let mut kind = file.kind;
    let piece = Write::bytes_max(file.block_size);
    for (index, data) in content.chunks(piece).enumerate() {
        let write = Write {
            offset: Some((index * piece) as i64),
            data: data.to_vec(),
        };
        kind = volume
            .write((file.number, kind), &[write], SystemTime::now(), None)
            .await?;
    }
    let changes = Changes {
        size: Some(content.len() as i64),
        ..Changes::default()
    };
    Ok(volume.set_attributes(file.number, changes, None).await?)
}

async fn set_attributes(volume: &Volume, inode: &Inode, wanted: &Attributes) -> Result<()> {
    if (inode.mode, inode.uid, inode.gid) != (wanted.mode, wanted.uid, wanted.gid) {
        let changes = Changes {
            mode: Some(wanted.mode),
            uid: wanted.uid,
            gid: wanted.gid,
            ..Changes::default()
        };
        volume.set_attributes(inode.number, changes, None).await?;
    }
    let mut missing = wanted.xattrs.clone();
    if inode.has_xattrs {
        for (name, value) in volume.xattrs(inode.number).await? {
            match missing.get(&name) {
                None => volume.set_xattr(inode.number, &name, None, None).await?,
                Some(same) if *same == value => drop(missing.remove(&name)),
                Some(_) => {}
            }
        }
    }
    for (name, value) in missing {
        volume
            .set_xattr(inode.number, &name, Some(&value), None)
            .await?;
    }
    Ok(())
}
