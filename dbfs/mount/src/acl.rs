//! POSIX access control lists. Linux enforces them; the mount stores and inherits them.
//!
//! A list is an extended attribute in Linux's format. Three of its entries are also the permission
//! bits of the mode. The mode is their only source, so a `chmod` by any client changes the list too.

use dbfs::posix::{Changes, Inode, NewInode, Volume};
use fuser::Errno;
use fuser::asynchronous::{RequestContext, Result};

use crate::errno::errno;
use crate::leased::{Outcome, Touched};
use crate::state::State;

pub(crate) const ACCESS: &[u8] = b"system.posix_acl_access";
pub(crate) const DEFAULT: &[u8] = b"system.posix_acl_default";

/// A version of four bytes precedes the entries.
const HEADER_BYTES: usize = 4;
/// A tag (u16), permissions (u16) and an id (u32), all little-endian.
const ENTRY_BYTES: usize = 8;
const OWNER: u8 = 0x01;
const GROUP: u8 = 0x04;
const MASK: u8 = 0x10;
const OTHERS: u8 = 0x20;

/// The offsets of the permissions that the mode holds, each with its shift in the mode.
fn mode_fields(list: &[u8]) -> Result<[(usize, u32); 3]> {
    let find = |tag: u8| {
        let mut entries = list
            .get(HEADER_BYTES..)?
            .as_chunks::<ENTRY_BYTES>()
            .0
            .iter();
        let index = entries.position(|entry| entry[..2] == [tag, 0])?;
        Some(HEADER_BYTES + index * ENTRY_BYTES + 2)
    };
    match (find(OWNER), find(MASK).or(find(GROUP)), find(OTHERS)) {
        (Some(owner), Some(group), Some(others)) => Ok([(owner, 6), (group, 3), (others, 0)]),
        _ => Err(Errno::EINVAL),
    }
}

fn permissions(list: &[u8]) -> Result<u32> {
    let bits = mode_fields(list)?.map(|(at, shift)| u32::from(list[at] & 7) << shift);
    Ok(bits.into_iter().sum())
}

/// A stored access list as it is under `mode`.
pub(crate) fn under_mode(mut list: Vec<u8>, mode: u32) -> Result<Vec<u8>> {
    for (at, shift) in mode_fields(&list)? {
        list[at] = (mode >> shift & 7) as u8;
    }
    Ok(list)
}

/// True if the list says more than the mode.
fn is_extended(list: &[u8]) -> bool {
    list.len() > HEADER_BYTES + 3 * ENTRY_BYTES
}

/// A request names only the caller's primary group. `/proc` has the others.
fn is_member(caller: &RequestContext, gid: u32) -> bool {
    let status = std::fs::read(format!("/proc/{}/status", caller.pid())).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let groups = status.lines().find_map(|line| line.strip_prefix("Groups:"));
    let mut groups = groups.unwrap_or_default().split_whitespace();
    caller.gid() == Some(gid) || groups.any(|group| group.parse() == Ok(gid))
}

impl State {
    /// Sets the access list, and the mode with it.
    pub async fn set_access_list(
        &self,
        caller: &RequestContext,
        number: i64,
        list: &[u8],
    ) -> Result<()> {
        let inode = self.stored(number).await?;
        let mut mode = inode.mode & 0o7000 | permissions(list)?;
        if caller.uid() != Some(0) && inode.gid.is_some_and(|gid| !is_member(caller, gid)) {
            mode &= !libc::S_ISGID;
        }
        let list = Some(list).filter(|list| is_extended(list));
        // `cp -p` sets the mode in this way.
        let changes = Changes {
            mode: Some(mode),
            ..Changes::default()
        };
        let is_chmod = list.is_none() && !inode.has_xattrs;
        if is_chmod && self.join_writes(number, changes, caller.pid()).await? {
            return Ok(());
        }
        self.settle(number).await;
        let change = |volume: Volume| async move {
            volume
                .set_xattr_and_mode(number, (ACCESS, list), mode)
                .await
        };
        self.changing(number, change).await
    }

    /// Creates an inode under the default list of `directory`, or else under the umask. Without a name
    /// the inode is detached.
    pub async fn create_in(
        &self,
        (directory, name): (i64, Option<&str>),
        mut new: NewInode<'_>,
        umask: u32,
    ) -> Result<Inode> {
        let inherited = match new.mode & libc::S_IFMT {
            libc::S_IFLNK => None,
            _ => self.default_list(directory).await?,
        };
        let mut xattrs = Vec::new();
        new.mode &= match &inherited {
            Some(list) => !0o777 | permissions(list)?,
            None => !umask,
        };
        if let Some(list) = inherited.as_deref() {
            xattrs.extend(is_extended(list).then_some((ACCESS, list)));
            xattrs.extend((new.mode & libc::S_IFMT == libc::S_IFDIR).then_some((DEFAULT, list)));
        }
        let xattrs = &xattrs[..];
        let Some(entry) = name.map(|name| (directory, name)) else {
            return self
                .callers
                .volume()
                .create_with_xattrs(None, new, xattrs)
                .await
                .map_err(errno);
        };
        if xattrs.is_empty()
            && let Some(inode) = self.create_locally(entry, new).await
        {
            return Ok(inode);
        }
        let change = |volume: Volume| async move {
            volume.create_with_xattrs(Some(entry), new, xattrs).await
        };
        let outcome = |inode: &Inode| Outcome::Created(inode.clone());
        self.changing_entries(Touched::entries(&[entry]), change, outcome)
            .await
    }

    async fn default_list(&self, directory: i64) -> Result<Option<Vec<u8>>> {
        // Linux has just fetched the directory's attributes, or holds a promise for them.
        if self.last_seen(directory).is_some_and(|own| !own.has_xattrs) {
            return Ok(None);
        }
        let mut all = self.xattrs(directory).await?.into_iter();
        Ok(all.find(|(name, _)| name == DEFAULT).map(|(_, list)| list))
    }
}
