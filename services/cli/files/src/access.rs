//! Which tree a command acts on, what it may do there, and `dbos fs share`, `unshare` and `shares`.

use cli_console::output::report;
use cli_console::table;
use dbfs::posix::Volume;
use dbfs::{FileSystem, Identity, NewUser, Right, Tree};
use dbos_client::Client;
use dbos_operation::service::NO_ACCESS_CONTROL;
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use serde_json::{Value, json};

use crate::args::FsCommand;

/// The default user in a database without access control.
const SHARED_USER: &str = "dbos";

/// The file system user that a command acts for, and the role that runs the command.
pub struct Actor {
    pub user: String,
    /// `None` in a database without access control.
    identity: Option<Identity>,
}

impl Actor {
    /// `user` is the value of `--user`.
    pub async fn new(client: &Client, user: Option<&str>) -> Result<Self> {
        let identity = dbfs::identity(client).await?;
        let role = identity.as_ref().and_then(|own| own.role.as_deref());
        let user = user.or(role).unwrap_or(SHARED_USER).to_owned();
        Ok(Self { user, identity })
    }

    /// True if policies bind the role.
    pub fn is_restricted(&self) -> bool {
        self.identity
            .as_ref()
            .is_some_and(|own| !own.is_administrator)
    }

    fn role(&self) -> Option<&str> {
        self.identity.as_ref()?.role.as_deref()
    }

    /// Returns false if the user exists.
    pub async fn create_user(&self, client: &Client) -> Result<bool> {
        let files = FileSystem::new(client.clone());
        let created = files.create_user(NewUser::named(&self.user)).await;
        created.map_err(|error| match error.sqlstate() {
            Some(sqlstate::INSUFFICIENT_PRIVILEGE) if self.is_restricted() => {
                let user = escape::line(&self.user);
                Failure::new(format!("permission denied to create user {user} (42501)"))
                    .hint("a role creates only the user that has its name; leave out --user")
            }
            _ => error.into(),
        })
    }

    /// Opens the user's tree, read-only if the role may not write it. A role's own user is created
    /// at its first use.
    pub async fn open(&self, client: &Client, needed: Right) -> Result<Volume> {
        let files = FileSystem::new(client.clone());
        let tree = match files.tree(&self.user).await {
            Err(error)
                if error.sqlstate() == Some(sqlstate::UNDEFINED_FILE)
                    && self.role() == Some(&self.user) =>
            {
                self.create_user(client).await?;
                files.tree(&self.user).await
            }
            tree => tree,
        };
        let tree = tree?.with_directory_times();
        if !self.is_restricted() || tree.may(Right::Write).await? {
            return Ok(Volume::new(tree));
        }
        if needed == Right::Read && tree.may(Right::Read).await? {
            return Ok(Volume::new(tree).read_only());
        }
        Err(self.denial(needed))
    }

    /// The error for a role that lacks a right to the user's tree.
    fn denial(&self, needed: Right) -> Failure {
        let message = format!(
            "permission denied: role {} may not {} the files of user {} (42501)",
            escape::line(self.role().unwrap_or_default()),
            needed.name(),
            escape::line(&self.user)
        );
        Failure::new(message)
            .hint("their owner or an administrator gives rights with `dbos fs share`")
    }

    pub fn require_access_control(&self) -> Result<()> {
        match self.identity {
            Some(_) => Ok(()),
            None => Err(Failure::new(NO_ACCESS_CONTROL)),
        }
    }
}

/// The right that a command needs before it starts. The procedures check for an owner themselves.
pub fn needed_by(command: &FsCommand) -> Right {
    use FsCommand as C;
    match command {
        C::Mkdir { .. }
        | C::Put(_)
        | C::Append { .. }
        | C::Mv { .. }
        | C::Reblock { .. }
        | C::Truncate { .. }
        | C::Rm { .. }
        | C::Restore { .. } => Right::Write,
        _ => Right::Read,
    }
}

/// `None` takes the role's right away.
pub async fn share(tree: &Tree, role: &str, right: Option<Right>, as_json: bool) -> Result<()> {
    tree.share(role, right).await?;
    let verb = match right {
        Some(Right::Read) => "may read",
        Some(Right::Write) => "may read and write",
        Some(Right::Own) => "owns",
        None => "has no share of",
    };
    let text = format!("role {role} {verb} the files of user {}", tree.user());
    let json = json!({"user": tree.user(), "role": role, "privilege": right.map(Right::name)});
    report(as_json, json, text);
    Ok(())
}

pub async fn list(tree: &Tree, as_json: bool) -> Result<()> {
    let shares = tree.shares().await?;
    let rows: Vec<Value> = shares
        .iter()
        .map(|own| json!({"role": own.role, "privilege": own.privilege, "is_valid": own.is_valid}))
        .collect();
    table::print(&rows, &["role", "privilege", "is_valid"], as_json)
}
