//! Access control: a tree has an owner, who can share it with other roles.
//!
//! The rules are policies in `sql/access/`. This module only asks what they allow, so that a client
//! can give a clear error where a policy would hide rows.

use dbos_client::{Client, Result, Service, field, first_field};

use crate::Tree;

/// Opens the file system to all roles, each with its own and its shared trees. A superuser installs
/// it after [`crate::SERVICE`].
pub const ACCESS: Service = Service {
    name: "files access",
    tables: &["fs.access", "fs.parallel_home", "fs.proof_key"],
    migrations: &[
        sql_file!("access/0001_tables.sql"),
        (
            "dbfs/sql/access/0002_policies.sql",
            concat!(
                include_str!("../sql/access/0002_policies.sql"),
                include_str!("../sql/access/block_claims.sql"),
            ),
        ),
        sql_file!("access/0003_watch.sql"),
        (
            "dbfs/sql/access/0004_private.sql",
            concat!(
                include_str!("../sql/access/0004_private.sql"),
                include_str!("../sql/access/made_private.sql"),
            ),
        ),
        sql_file!("access/0005_share_starts.sql"),
    ],
    procedures: &[
        sql_file!("access/sharing.sql"),
        sql_file!("access/watch.sql"),
        sql_file!("access/rollback.sql"),
        sql_file!("access/comments.sql"),
    ],
    replaceable: &[],
};

/// Installs [`ACCESS`], or restores what a migration of [`crate::SERVICE`] has undone. It needs a
/// superuser. Returns false if the rules were in force.
pub async fn install_access(client: &Client) -> Result<bool> {
    let in_force = include_str!("../sql/access/in_force.sql");
    ACCESS.enforce(client, in_force).await
}

/// What a role may do with a tree. Each right includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Without private entries, which only their Unix owner may read.
    Read,
    Write,
    /// An owner shares the tree. Only an administrator gives this right.
    Own,
}

impl Right {
    /// The right's name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Own => "own",
        }
    }
}

/// A row of the view `fs.shares`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    pub role: String,
    /// A [`Right::name`].
    pub privilege: String,
    /// False if the role has been dropped or renamed since.
    pub is_valid: bool,
}

/// Who a client is, in a database that has [`ACCESS`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// `None` if the client's user name is no role.
    pub role: Option<String>,
    /// True if no policy restricts the client.
    pub is_administrator: bool,
}

/// `None` if [`ACCESS`] is not installed.
pub async fn identity(client: &Client) -> Result<Option<Identity>> {
    let sql = include_str!("../sql/access/identity.sql");
    let Some(row) = client.read_all(sql, &[]).await?.pop() else {
        return Ok(None);
    };
    Ok(Some(Identity {
        role: field(&row, 0)?,
        is_administrator: field(&row, 1)?,
    }))
}

/// These methods need [`ACCESS`].
impl Tree {
    /// True if the client's role has the right now.
    pub async fn may(&self, right: Right) -> Result<bool> {
        let sql = "SELECT fs.may($1, $2, $3)";
        let rows = self
            .read_home(sql, &[&self.home, &self.user, &right.name()])
            .await?;
        first_field(&rows)
    }

    /// Gives a role a right in place of the one that it had. `None` takes its right away, unless it
    /// is the owner. The role `public` stands for all roles.
    pub async fn share(&self, role: &str, right: Option<Right>) -> Result<()> {
        let sql = "SELECT fs.share($1, $2, $3)";
        let right = right.map(Right::name);
        self.at_home(sql, &[&self.user, &role, &right])
            .await
            .map(drop)
    }

    /// The owner and the roles with which the tree is shared, by name.
    pub async fn shares(&self) -> Result<Vec<Share>> {
        let sql =
            "SELECT role, privilege, is_valid FROM fs.shares WHERE user_name = $1 ORDER BY 1, 2";
        let rows = self.client.read_all(sql, &[&self.user]).await?;
        let share = |row| {
            Ok(Share {
                role: field(row, 0)?,
                privilege: field(row, 1)?,
                is_valid: field(row, 2)?,
            })
        };
        rows.iter().map(share).collect()
    }
}
