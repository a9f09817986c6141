//! The conflicts of files that a merge resolves by itself, because no work is lost.

use std::collections::{BTreeMap, BTreeSet};

use dbfs::posix::{Inode, Volume};
use dbos_operation::Result;

use super::plan::{Action, parent_of};
use super::versions::{Attributes, Version, Versions};
use crate::sides::File;

/// The start of the file that marks a cache: <https://bford.info/cachedir/>.
const CACHE_SIGNATURE: &[u8] = b"Signature: 8a477f597d28d172789f06886806bc55";
const INDEX_BYTES_MAX: i64 = 64 << 20;

/// Python checks a file's bytecode against its source, and writes it again if need be.
pub fn is_bytecode(path: &str) -> bool {
    path.ends_with("/__pycache__")
        || path.ends_with(".pyc") && parent_of(path).ends_with("/__pycache__")
}

/// The highest directories above `paths` that `base` marks as caches. Bytecode condemns none, because
/// a virtual environment may have the mark.
pub async fn caches(base: &Volume, paths: &BTreeSet<String>) -> Result<BTreeSet<String>> {
    let mut is_cache = BTreeMap::new();
    for path in paths
        .iter()
        .filter(|path| path.starts_with('/') && !is_bytecode(path))
    {
        for end in path
            .match_indices('/')
            .map(|(at, _)| at)
            .skip(1)
            .chain([path.len()])
        {
            let directory = &path[..end];
            if !is_cache.contains_key(directory) {
                is_cache.insert(directory, has_cache_mark(base, directory).await?);
            }
            if is_cache[directory] {
                break;
            }
        }
    }
    is_cache.retain(|_, is_cache| *is_cache);
    Ok(is_cache.into_keys().map(String::from).collect())
}

async fn has_cache_mark(base: &Volume, directory: &str) -> Result<bool> {
    if !base
        .find(directory)
        .await?
        .is_some_and(|inode| inode.is_directory())
    {
        return Ok(false);
    }
    let Some(mark) = base.find(&format!("{directory}/CACHEDIR.TAG")).await? else {
        return Ok(false);
    };
    let bytes = File::new(base, &mark).bytes(crate::text::BYTES_MAX).await?;
    Ok(bytes.is_some_and(|bytes| bytes.starts_with(CACHE_SIGNATURE)))
}

/// What becomes of a path that both sides have changed. None if that is for the user to decide.
pub async fn resolve(volumes: [&Volume; 3], versions: &Versions) -> Result<Option<Action>> {
    let [base_volume, our_volume, their_volume] = volumes;
    let (Some(ours), Some(theirs)) = (&versions.ours, &versions.theirs) else {
        return Ok(None);
    };
    let our_file = File::new(our_volume, &ours.inode);
    let their_file = File::new(their_volume, &theirs.inode);
    let Some(base) = &versions.base else {
        return created_twice((ours, our_file), (theirs, their_file)).await;
    };
    if !versions.path.ends_with("/.git/index") {
        return Ok(None);
    }
    let Some(base) = staged(File::new(base_volume, &base.inode)).await? else {
        return Ok(None);
    };
    Ok(if staged(our_file).await?.as_ref() == Some(&base) {
        Some(Action::Keep)
    } else if staged(their_file).await? == Some(base) {
        Some(Action::Copy(Box::new(ours.clone())))
    } else {
        None
    })
}

async fn created_twice(
    (ours, our_file): (&Version, File<'_>),
    (theirs, their_file): (&Version, File<'_>),
) -> Result<Option<Action>> {
    let (our, their) = (&ours.attributes, &theirs.attributes);
    // A sandbox stores no owner.
    let agree = |a: Option<u32>, b: Option<u32>| a.zip(b).is_none_or(|(a, b)| a == b);
    if our.xattrs != their.xattrs || !agree(our.uid, their.uid) || !agree(our.gid, their.gid) {
        return Ok(None);
    }
    if [ours, theirs]
        .map(|side| &side.inode)
        .into_iter()
        .all(Inode::is_directory)
    {
        // Neither side's entries may become more public.
        let sticky = (our.mode | their.mode) & 0o1000;
        let attributes = Attributes {
            mode: our.mode & their.mode | sticky,
            ..their.clone()
        };
        return Ok(Some(Action::Edit(attributes, None)));
    }
    let is_same = our.mode == their.mode && our_file.has_bytes_of(their_file).await?;
    Ok(is_same.then_some(Action::Keep))
}

/// What a git index stages. None if it cannot be read.
async fn staged(file: File<'_>) -> Result<Option<Vec<u8>>> {
    let bytes = file.bytes(INDEX_BYTES_MAX).await?.unwrap_or_default();
    // The file does not say whether its repository uses SHA-1 or SHA-256.
    Ok([20, 32]
        .into_iter()
        .find_map(|hash_bytes| index_entries(&bytes, hash_bytes)))
}

/// The entries of an index without the status of their files, which `git status` refreshes. See
/// gitformat-index(5).
fn index_entries(index: &[u8], hash_bytes: usize) -> Option<Vec<u8>> {
    let number = |bytes: &[u8], at: usize| {
        Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
    };
    let version =
        number(index.strip_prefix(b"DIRC")?, 0).filter(|version| (2..=4).contains(version))?;
    let mut rest = index.get(12..index.len().checked_sub(hash_bytes)?)?;
    let mut entries = Vec::new();
    for _ in 0..number(index, 8)? {
        let is_extended = rest.get(40 + hash_bytes)? & 0x40 != 0;
        let mut end = 42 + hash_bytes + 2 * usize::from(is_extended);
        if version == 4 {
            end += rest.get(end..)?.iter().position(|byte| byte & 0x80 == 0)? + 1;
        }
        end += rest.get(end..)?.iter().position(|byte| *byte == 0)? + 1;
        // The mode, and then the hash, the flags and the path.
        entries.extend(rest[24..28].iter().chain(&rest[40..end]));
        rest = rest.get(
            if version == 4 {
                end
            } else {
                end.next_multiple_of(8)
            }..,
        )?;
    }
    // An extension in capitals is only a cache. Any other changes the meaning of the entries.
    while let Some(first) = rest.first() {
        let extension;
        (extension, rest) = rest.split_at_checked(8 + number(rest, 4)?)?;
        entries.extend(extension.iter().filter(|_| !first.is_ascii_uppercase()));
    }
    Some(entries)
}
