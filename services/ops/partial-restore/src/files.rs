//! Restores a directory or a file, as `dbos fs restore` does from an earlier moment.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dbfs::FileSystem;
use dbfs::posix::Volume;
use dbos_operation::{Failure, Progress, Result, notify, service};
use dbos_text::escape;
use indicatif::HumanBytes;

use crate::connection::Connection;
use crate::{Copied, Count, Request};

/// The last statement moves the whole tree. This is longer than a node's default `statement_timeout`.
const DEADLINE: Duration = Duration::from_secs(60);

pub struct Plan {
    target: Volume,
    user: String,
    old: String,
    new: String,
    exists: bool,
}

impl Plan {
    pub async fn new(
        database: &Connection,
        path: &str,
        user: Option<&str>,
        request: &Request<'_>,
    ) -> Result<Self> {
        let [old, new] = [path, request.new_name.unwrap_or(path)].map(|path| {
            path.strip_suffix('/')
                .filter(|rest| !rest.is_empty())
                .unwrap_or(path)
                .to_owned()
        });
        let mut options = service::options();
        options.deadline = DEADLINE;
        let client = service::client_with(&database.urls, options).await?;
        let role = dbfs::identity(&client).await?.and_then(|own| own.role);
        let user = user.or(role.as_deref()).unwrap_or("dbos").to_owned();
        let target = Volume::new(FileSystem::new(client).tree(&user).await?);
        // This refuses a malformed path.
        target.find(&old).await?;
        let exists = target.find(&new).await?.is_some();
        if exists && !request.replace {
            let hint = "pass --as with another path, or --replace";
            return Err(Failure::new(format!("{new} exists already")).hint(hint));
        }
        let (parent, _) = new.rsplit_once('/').unwrap_or_default();
        if !parent.is_empty()
            && !target
                .find(parent)
                .await?
                .is_some_and(|own| own.is_directory())
        {
            let message = format!("the running cluster has no directory {parent}");
            return Err(
                Failure::not_found(message).hint("create it with `dbos fs mkdir --parents`")
            );
        }
        Ok(Self {
            target,
            user,
            old,
            new,
            exists,
        })
    }

    pub async fn copy(self, database: &Connection) -> Result<Copied> {
        let Self {
            target,
            user,
            old,
            new,
            exists,
        } = self;
        let missing = || Failure::not_found(format!("the backup has no {old} of the user {user}"));
        let files = FileSystem::new(service::client(&database.urls).await?);
        // The backup may have the file system of an earlier release, or none.
        if !database.has_relation("fs.xattr").await? {
            dbfs::install(files.client()).await?;
        }
        if !files.users().await?.contains(&user) {
            return Err(missing());
        }
        let source = Volume::new(files.tree(&user).await?);
        let top = source.find(&old).await?.ok_or_else(missing)?;
        if new == "/" && !top.is_directory() {
            return Err(Failure::usage("only a directory can replace the root"));
        }
        let (progress, total) = (Progress::start("copying files"), AtomicU64::new(0));
        let show = |bytes: i64| {
            let done = total.fetch_add(bytes as u64, Ordering::Relaxed) + bytes as u64;
            progress.update(format!("copying files: {}", HumanBytes(done)));
        };
        let restored = target.restore_as(&source, top, &new, exists, &show).await?;
        for path in &restored.kept_private {
            notify(format!("kept private: {}", escape::line(path)));
        }
        Ok(Copied {
            restored_as: new,
            replaced: exists,
            count: Count::Entries(restored.entries),
        })
    }
}
