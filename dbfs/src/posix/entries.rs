//! Listing, creating, renaming and removing the entries of directories.

use dbos_client::{Error, Result, ToSql, field, first_row};

use super::inode::{COLUMNS, Inode, TYPE_BITS};
use super::{Volume, call_text};
use crate::Kind;

/// What a new inode gets.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewInode<'a> {
    /// From [`fresh_number`](super::fresh_number).
    pub number: i64,
    /// As `st_mode`: the type and the permissions.
    pub mode: u32,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub device: u32,
    /// The user's block size if `None`.
    pub block_size: Option<i32>,
    /// The start of a file's content, or the target of a symbolic link.
    pub data: &'a [u8],
}

/// What a rename does if the new name is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rename {
    Replace,
    Refuse,
    Exchange,
}

impl Volume {
    /// The most entries that [`Volume::list`] returns at once.
    pub const PAGE: usize = 1024;

    /// The next entries of a directory by name, from the first name above `after`.
    pub async fn list(&self, directory: &Inode, after: &str) -> Result<Vec<Inode>> {
        self.list_path(&directory.path(), after, Self::PAGE).await
    }

    /// As [`Volume::list`], for up to `limit` entries of the directory with a path.
    pub async fn list_path(&self, path: &str, after: &str, limit: usize) -> Result<Vec<Inode>> {
        let sql = format!(
            "SELECT {COLUMNS} FROM directory {} \
             WHERE home = $1 AND user_name = $2 AND parent = $3 AND name > $4 ORDER BY name LIMIT $5",
            self.as_of
        );
        let rows = self.query(&sql, &[&path, &after, &(limit as i64)]).await?;
        let mut page: Vec<Inode> = rows.iter().map(Inode::of).collect::<Result<_>>()?;
        self.complete(&mut page).await?;
        Ok(page)
    }

    /// All entries of a directory by name.
    pub async fn list_all(&self, directory: &Inode) -> Result<Vec<Inode>> {
        let mut entries: Vec<Inode> = Vec::new();
        loop {
            let after = entries.last().map_or("", |entry| &entry.name);
            let page = self.list(directory, after).await?;
            let is_last = page.len() < Self::PAGE;
            entries.extend(page);
            if is_last {
                return Ok(entries);
            }
        }
    }

    /// Creates an inode under a name in a directory. Without one the inode is detached, and is
    /// deleted unless a [`Handle`](super::Handle) holds it.
    pub async fn create(&self, entry: Option<(i64, &str)>, new: NewInode<'_>) -> Result<Inode> {
        self.create_with_xattrs(entry, new, &[]).await
    }

    /// As [`Volume::create`]. The same transaction sets `xattrs`, which are names and values.
    pub async fn create_with_xattrs(
        &self,
        entry: Option<(i64, &str)>,
        new: NewInode<'_>,
        xattrs: &[(&[u8], &[u8])],
    ) -> Result<Inode> {
        let (directory, name) = entry.unzip();
        check_length(name.unwrap_or_default())?;
        let (uid, gid) = (new.uid.map(i64::from), new.gid.map(i64::from));
        let (mode, device) = (new.mode as i32, i64::from(new.device));
        let block_size = new.block_size.unwrap_or(self.tree.block_size());
        let mut args: Vec<&(dyn ToSql + Sync)> = vec![
            &directory,
            &name,
            &new.number,
            &mode,
            &uid,
            &gid,
            &device,
            &block_size,
            &new.data,
        ];
        let (call, mut setters) = (call_text("create_inode", args.len()), String::new());
        for (name, value) in xattrs {
            args.extend([name as &(dyn ToSql + Sync), value]);
            let (name, value) = (args.len() + 1, args.len() + 2);
            setters += &format!(", fs.set_xattr($1, $2, $5, ${name}, ${value}, NULL)");
        }
        let sql = call.replacen('*', &format!("*{setters}"), 1);
        let rows = self.change(&sql, &args).await?;
        let row = first_row(&rows)?;
        let (size, now) = (new.data.len() as i64, field(row, 5)?);
        Ok(Inode {
            number: new.number,
            kind: if new.mode & TYPE_BITS == Inode::DIRECTORY {
                Kind::Directory
            } else {
                Kind::Localized
            },
            parent: field(row, 0)?,
            name: field(row, 1)?,
            size,
            block_size,
            version: 0,
            mode: field::<i32>(row, 2)? as u32,
            uid: new.uid,
            gid: field::<Option<i64>>(row, 3)?.map(|gid| gid as u32),
            device: new.device,
            links: field::<i32>(row, 4)? as u32,
            stored_bytes: size,
            has_xattrs: !xattrs.is_empty(),
            created: now,
            accessed: now,
            modified: now,
            changed: now,
        })
    }

    /// Gives a file one more name. For a detached file, `holder` is the mount id under which the
    /// caller began to hold it. The call fails if that mount has expired.
    pub async fn link(
        &self,
        inode: i64,
        directory: i64,
        name: &str,
        holder: Option<i64>,
    ) -> Result<()> {
        check_length(name)?;
        self.call("link", &[&inode, &holder, &directory, &name])
            .await
            .map(drop)
    }

    /// Removes the name of a file, or an empty directory.
    pub async fn unlink(&self, directory: i64, name: &str, as_directory: bool) -> Result<()> {
        self.call("unlink", &[&directory, &name, &as_directory])
            .await
            .map(drop)
    }

    /// `from` and `to` are each a directory and a name.
    pub async fn rename(&self, from: (i64, &str), to: (i64, &str), how: Rename) -> Result<()> {
        check_length(to.1)?;
        let how = match how {
            Rename::Replace => "replace",
            Rename::Refuse => "refuse",
            Rename::Exchange => "exchange",
        };
        self.call("rename", &[&from.0, &from.1, &to.0, &to.1, &how])
            .await
            .map(drop)
    }

    /// Puts a file or a detached tree in the place of an entry, in one transaction. Whatever was there
    /// is removed. Without a name, the contents of the root are replaced. `holder` is as for
    /// [`Volume::link`].
    pub async fn graft(
        &self,
        inode: i64,
        directory: i64,
        name: Option<&str>,
        holder: i64,
    ) -> Result<()> {
        self.call("graft", &[&inode, &holder, &directory, &name])
            .await
            .map(drop)
    }
}

fn check_length(name: &str) -> Result<()> {
    match super::name::decode(name).len() > crate::NAME_BYTES_MAX {
        true => Err(Error::request(format!("file name too long: {name}"))
            .sqlstate_is(sqlstate::FILE_NAME_TOO_LONG)),
        false => Ok(()),
    }
}
