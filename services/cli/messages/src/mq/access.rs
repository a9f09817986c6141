//! `share`, `unshare` and `shares` of `dbos queue` and `dbos topic`.

use clap::{ArgGroup, Args, Subcommand};
use cli_console::output::report;
use cli_console::table;
use dbos_operation::service::NO_ACCESS_CONTROL;
use dbos_operation::{Failure, Result};
use ipc::mq::{Broker, Right};
use serde_json::json;

use super::rows;

#[derive(Subcommand)]
pub enum AccessCommand {
    /// Give a role rights, in place of those that it had
    Share(ShareArgs),
    /// Take a role's rights away; an owner stays the owner
    Unshare {
        /// The queue, sub:NAME or the topic
        #[arg(value_name = "NAME")]
        object: String,
        /// The role, or public
        role: String,
    },
    /// List the owners and the roles that have rights
    Shares,
}

#[derive(Args)]
#[command(group(ArgGroup::new("rights").required(true).multiple(true)))]
pub struct ShareArgs {
    /// The queue, sub:NAME or the topic
    #[arg(value_name = "NAME")]
    object: String,
    /// The role, or public for all roles
    role: String,
    /// It may send, publish and make requests
    #[arg(long, group = "rights")]
    send: bool,
    /// It may receive, acknowledge, reply, subscribe and peek
    #[arg(long, group = "rights")]
    receive: bool,
    /// It may read messages and dead letters without leasing them
    #[arg(long, group = "rights")]
    peek: bool,
    /// It becomes the owner; only an administrator may do this
    #[arg(long, group = "rights")]
    owner: bool,
}

#[derive(Clone, Copy)]
pub enum Kind {
    Queue,
    Topic,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Topic => "topic",
        }
    }
}

pub async fn run(broker: &Broker, kind: Kind, command: AccessCommand, as_json: bool) -> Result<()> {
    if !ipc::has_access_control(broker.client()).await? {
        return Err(Failure::new(NO_ACCESS_CONTROL));
    }
    match command {
        AccessCommand::Share(args) => {
            let flags = [
                (args.send, Right::Send),
                (args.receive, Right::Receive),
                (args.peek, Right::Peek),
                (args.owner, Right::Own),
            ];
            let rights: Vec<Right> = flags.iter().filter(|own| own.0).map(|own| own.1).collect();
            share(broker, kind, (&args.object, &args.role), &rights, as_json).await
        }
        AccessCommand::Unshare { object, role } => {
            share(broker, kind, (&object, &role), &[], as_json).await
        }
        AccessCommand::Shares => {
            let sql = "SELECT name, role, privilege, is_valid FROM mq.shares WHERE kind = $1 ORDER BY 1, 2, 3";
            let shares = rows(broker, sql, &[&kind.name()]).await?;
            table::print(&shares, &["name", "role", "privilege", "is_valid"], as_json)
        }
    }
}

async fn share(
    broker: &Broker,
    kind: Kind,
    (name, role): (&str, &str),
    rights: &[Right],
    as_json: bool,
) -> Result<()> {
    match kind {
        Kind::Queue => broker.share_queue(name, role, rights).await?,
        Kind::Topic => broker.share_topic(name, role, rights).await?,
    };
    let (kind, rights): (_, Vec<_>) = (kind.name(), rights.iter().map(|own| own.name()).collect());
    let text = match rights.is_empty() {
        true => format!("role {role} has no share of {kind} {name}"),
        false => format!(
            "rights of role {role} to {kind} {name}: {}",
            rights.join(", ")
        ),
    };
    report(
        as_json,
        json!({kind: name, "role": role, "privileges": rights}),
        text,
    );
    Ok(())
}
