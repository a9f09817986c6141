//! `dbos msg`: the numbered mailboxes.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use cli_console::TargetArgs;
use cli_console::exit::{tell, written};
use cli_console::output::{late_spinner, report, spinner};
use cli_console::query::service_rows;
use dbos_operation::service::client;
use dbos_operation::{Failure, Result, TRY_AGAIN, db};
use ipc::{Message, Messages};
use serde_json::json;

use crate::mq::{payload, print};

/// The limit of a message from a file.
const FILE_BYTES_MAX: usize = 4 << 20;
/// A receiver waits this long for another one to finish printing.
const TURN_WAIT: Duration = Duration::from_secs(5);

#[derive(Subcommand)]
pub enum MsgCommand {
    /// Create the tables and procedures of mailboxes, queues and topics
    #[command(hide = true)]
    Install,
    /// Send a message to one or more receivers
    ///
    /// Either all receivers get it or none does. The exit code is 6 if a mailbox is full.
    Send(SendArgs),
    /// Print a receiver's messages, then remove them
    ///
    /// Messages that cannot be printed stay in the mailbox. Commands that receive at the same time
    /// take turns, so each message is printed once, unless one is stalled for five seconds.
    ///
    /// Each message is one line. Binary data is printed as \x and hex digits. Text with line breaks
    /// or other control characters is printed as an SQL escape string, such as E'one\ntwo'. So is
    /// text that starts with \x or E'. Use --json for the exact text.
    #[command(alias = "recv")]
    Receive(ReceiveArgs),
    /// Remove a receiver's messages up to an id, after `receive --keep`
    Ack {
        /// The receiver's id, an integer
        receiver: i64,
        /// The id of the last message to remove
        up_to: i64,
        /// Print one line of JSON: receiver_id and unread
        #[arg(long)]
        json: bool,
    },
    /// Count the unread messages of each receiver
    Unread {
        /// Print one JSON object per receiver
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args)]
pub struct SendArgs {
    /// The sender's id, an integer
    #[arg(long, default_value_t = 0)]
    from: i64,
    /// The receivers' ids: integers, separated by commas
    #[arg(long, required = true, value_delimiter = ',')]
    to: Vec<i64>,
    /// The text of the message; a dash is sent as a dash
    #[arg(required_unless_present = "file")]
    text: Option<String>,
    /// Send the bytes of this file, up to 4 MiB; - is standard input
    #[arg(short, long, conflicts_with = "text")]
    file: Option<PathBuf>,
    /// Print one JSON object per message: message_id and receiver_id
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
pub struct ReceiveArgs {
    /// The receiver's id, an integer
    receiver: i64,
    /// Receive at most this many messages
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(i32).range(1..))]
    limit: i32,
    /// If the mailbox is empty, wait up to this long for a message, such as 500ms or 10s
    #[arg(long, value_parser = dbos_text::times::short_duration)]
    wait: Option<Duration>,
    /// Keep receiving until Ctrl-C
    #[arg(long, conflicts_with_all = ["wait", "keep", "fail_if_empty"])]
    follow: bool,
    /// Leave the messages in the mailbox, until `dbos msg ack` removes them
    #[arg(long)]
    keep: bool,
    /// Exit with code 6 if there is no message
    #[arg(long)]
    fail_if_empty: bool,
    /// Print only the bytes of the messages; with a limit above 1, a line feed follows each
    #[arg(long, conflicts_with = "json")]
    raw: bool,
    /// Print one JSON object per message: message_id, sender_id, and text (hex for binary data)
    #[arg(long)]
    json: bool,
}

pub async fn run(command: MsgCommand, target: &TargetArgs) -> Result<()> {
    match command {
        MsgCommand::Install => {
            let progress = late_spinner("installing");
            ipc::install(&client(target).await?).await?;
            progress.finish_and_clear();
            println!("messages installed: tables mailbox and message, procedures msg_*");
            println!("queues and topics installed: schema mq");
            Ok(())
        }
        MsgCommand::Send(args) => send(target, &args).await,
        MsgCommand::Receive(args) => receive(target, &args).await,
        MsgCommand::Ack {
            receiver,
            up_to,
            json,
        } => {
            let messages = Messages::new(client(target).await?);
            messages.acknowledge(receiver, up_to).await?;
            let unread = messages.unread(receiver).await?;
            let text = format!("{unread} messages are left for {receiver}");
            let result = json!({"receiver_id": receiver, "unread": unread});
            report(json, result, text);
            Ok(())
        }
        MsgCommand::Unread { json } => {
            let connection = db::connect_to_service(target).await?;
            let sql = "SELECT receiver_id, count(*) + coalesce(sum(cardinality(more)), 0) AS unread, \
                       min(sent_at) AS oldest FROM message GROUP BY receiver_id ORDER BY receiver_id";
            service_rows(&connection, sql).await?.print(json)
        }
    }
}

/// To all or to none.
async fn send(target: &TargetArgs, args: &SendArgs) -> Result<()> {
    let data = match &args.text {
        Some(text) => text.clone().into_bytes(),
        None => payload::whole(payload::open(None, args.file.as_deref())?, FILE_BYTES_MAX)?,
    };
    if args.text.as_deref() == Some("-") && !std::io::stdin().is_terminal() {
        tell("warning: the message is a dash; use `--file -` to send standard input");
    }
    let messages = Messages::new(client(target).await?);
    let sent = match &args.to[..] {
        [receiver] => {
            let id = messages.send(*receiver, args.from, &data).await;
            id.map(|id| vec![(*receiver, id)])
        }
        all => messages.broadcast(all, args.from, &data).await,
    };
    for (receiver, id) in sent? {
        let json = json!({"message_id": id, "receiver_id": receiver});
        report(args.json, json, format!("message {id} to {receiver}"));
    }
    Ok(())
}

async fn receive(target: &TargetArgs, args: &ReceiveArgs) -> Result<()> {
    let messages = Messages::new(client(target).await?);
    let (receiver, start) = (args.receiver, Instant::now());
    let wait = if args.follow {
        Duration::MAX
    } else {
        args.wait.unwrap_or_default()
    };
    loop {
        let progress = args
            .wait
            .map(|_| spinner(format!("waiting for a message to {receiver}")));
        let limit = if args.keep { args.limit } else { 1 };
        let found = messages
            .receive_ack(receiver, 0, limit, wait.saturating_sub(start.elapsed()))
            .await;
        drop(progress);
        let found = found?;
        if found.is_empty() {
            break;
        } else if args.keep {
            return written(show(&found, args));
        }
        let turn = Turn::take(target, receiver).await?;
        let printed = print_and_remove(&messages, args).await;
        turn.end().await;
        if printed? && !args.follow {
            return Ok(());
        }
    }
    match args.fail_if_empty {
        true => Err(Failure::with_code(
            TRY_AGAIN,
            format!("no message for {receiver}"),
        )),
        false => Ok(()),
    }
}

/// An advisory lock, under which one command at a time prints and removes a receiver's messages.
struct Turn(tokio_postgres::Client);

impl Turn {
    /// Goes on without the lock if its holder is stalled, or if the server is too old to have one.
    async fn take(target: &TargetArgs, receiver: i64) -> Result<Self> {
        let (connection, start) = (db::connect_to(target).await?, Instant::now());
        let sql = "SELECT pg_try_advisory_lock(hashtextextended('dbos msg receive', $1))";
        while let Ok(row) = connection.query_one(sql, &[&receiver]).await
            && !row.get::<_, bool>(0)
        {
            if start.elapsed() >= TURN_WAIT {
                tell(
                    "warning: another command is stalled on this mailbox, and may print the same messages",
                );
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(Self(connection))
    }

    /// After an error, the lock ends with the connection.
    async fn end(self) {
        let _ = self
            .0
            .batch_execute("SELECT pg_advisory_unlock_all()")
            .await;
    }
}

/// Messages are removed when they are written out, and not before. Returns false if there was none.
async fn print_and_remove(messages: &Messages, args: &ReceiveArgs) -> Result<bool> {
    let received = messages
        .receive_ack(args.receiver, 0, args.limit, Duration::ZERO)
        .await?;
    written(show(&received, args))?;
    let Some(last) = received.last() else {
        return Ok(false);
    };
    let removed = messages.acknowledge(args.receiver, last.message_id).await;
    removed.map_err(|error| {
        Failure::from(error).hint("the printed messages may be delivered again")
    })?;
    Ok(true)
}

fn show(received: &[Message], args: &ReceiveArgs) -> std::io::Result<()> {
    let out = &mut std::io::stdout().lock();
    for message in received {
        let (id, sender) = (message.message_id, message.sender_id);
        if args.raw {
            print::raw(out, &message.data, args.limit > 1 || args.follow)?;
        } else if args.json {
            let fields = json!({"message_id": id, "sender_id": sender});
            writeln!(out, "{}", print::with_payload(fields, &message.data))?;
        } else {
            writeln!(
                out,
                "{id} from {sender}: {}",
                print::one_line(&message.data)
            )?;
        }
    }
    out.flush()
}
