//! Access control: a queue or a topic has an owner, who can share it with other roles.
//!
//! `sql/access/0001_tables.sql` explains the design.

use dbos_client::{Client, Result, Service};

use super::{Broker, TOPICS_HOME, home};

/// Opens queues and topics to all roles, each with its own and its shared ones. A superuser installs
/// it after [`crate::SERVICE`].
///
/// It replaces some procedures of that service. If they are loaded again, only administrators can
/// use the service until [`install_access`] has run. [`crate::install`] does both.
pub const ACCESS: Service = Service {
    name: "messages access",
    tables: &["mq_core.secret"],
    migrations: &[
        sql_file!("access/0001_tables.sql"),
        sql_file!("access/0002_policies.sql"),
        sql_file!("access/0003_ranges.sql"),
    ],
    procedures: &[
        sql_file!("access/core.sql"),
        sql_file!("access/queues.sql"),
        sql_file!("access/topics.sql"),
        sql_file!("access/requests.sql"),
        sql_file!("access/entry_points.sql"),
        sql_file!("access/sharing.sql"),
        sql_file!("access/rollback.sql"),
        sql_file!("access/comments.sql"),
    ],
    replaceable: &[],
};

/// Installs [`ACCESS`], or restores what a migration of [`crate::SERVICE`] has undone. It needs a
/// superuser. Returns false if the rules were in force.
pub async fn install_access(client: &Client) -> Result<bool> {
    let in_force = include_str!("../../sql/access/in_force.sql");
    ACCESS.enforce(client, in_force).await
}

/// True if [`ACCESS`] is installed.
pub async fn has_access_control(client: &Client) -> Result<bool> {
    let sql = "SELECT 1 FROM pg_namespace WHERE nspname = 'mq_gate'";
    Ok(!client.read_all(sql, &[]).await?.is_empty())
}

/// What a role may do with a queue or a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Send, publish and make requests.
    Send,
    /// Receive, acknowledge, reply, subscribe and peek.
    Receive,
    /// Read messages and dead letters without leasing them.
    Peek,
    /// Everything. Only an administrator gives this right, which the previous owner then loses.
    Own,
}

impl Right {
    /// The right's name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Send => "send",
            Self::Receive => "receive",
            Self::Peek => "peek",
            Self::Own => "own",
        }
    }
}

/// These methods need [`ACCESS`].
impl Broker {
    /// Gives a role rights to a queue or to `sub:NAME`, in place of those that it had. An owner stays
    /// the owner. The role `public` stands for all roles.
    pub async fn share_queue(&self, queue: &str, role: &str, rights: &[Right]) -> Result<()> {
        let sql = "SELECT mq.share($1, $2, $3)";
        let call = self
            .client
            .call(home(queue), sql, &[&queue, &role, &names(rights)])
            .await;
        call.map(drop)
    }

    /// As [`Broker::share_queue`], for a topic.
    pub async fn share_topic(&self, topic: &str, role: &str, rights: &[Right]) -> Result<()> {
        let sql = "SELECT mq.share_topic($1, $2, $3)";
        let call = self
            .client
            .call(TOPICS_HOME, sql, &[&topic, &role, &names(rights)])
            .await;
        call.map(drop)
    }
}

fn names(rights: &[Right]) -> Vec<&'static str> {
    rights.iter().map(|right| right.name()).collect()
}
