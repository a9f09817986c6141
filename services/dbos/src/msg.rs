//! `dbos msg`: messages by hand.

use std::io::Write;
use std::time::Duration;

use ipc::{Message, Messages};
use serde_json::json;

use crate::args::{MsgCommand, TargetArgs};
use crate::escape;
use crate::exit::{Result, written};
use crate::output::{late_spinner, spinner};
use crate::service::{client, failure};
use crate::task::print;

const UNREAD: &str = "SELECT receiver_id, count(*) AS unread, min(sent_at) AS oldest FROM message \
    GROUP BY receiver_id ORDER BY receiver_id";

pub async fn run(command: MsgCommand, target: &TargetArgs) -> Result<()> {
    match command {
        MsgCommand::Install => {
            let progress = late_spinner("installing");
            ipc::install(&client(target).await?)
                .await
                .map_err(failure)?;
            progress.finish_and_clear();
            println!("messages installed: tables mailbox and message, procedures msg_*");
            Ok(())
        }
        MsgCommand::Send {
            from,
            to,
            text,
            json,
        } => send(target, from, &to, &text, json).await,
        MsgCommand::Receive {
            receiver,
            limit,
            wait,
            json,
        } => receive(target, receiver, limit, wait.unwrap_or_default(), json).await,
        MsgCommand::Unread { json } => print(target, UNREAD, json).await,
    }
}

/// To all or to none.
async fn send(target: &TargetArgs, from: i64, to: &[i64], text: &str, as_json: bool) -> Result<()> {
    let messages = Messages::new(client(target).await?);
    let sent = match to {
        [receiver] => messages
            .send(*receiver, from, text.as_bytes())
            .await
            .map(|id| vec![(*receiver, id)]),
        _ => messages.broadcast(to, from, text.as_bytes()).await,
    };
    for (receiver, id) in sent.map_err(failure)? {
        match as_json {
            true => println!("{}", json!({"message_id": id, "receiver_id": receiver})),
            false => println!("message {id} to {receiver}"),
        }
    }
    Ok(())
}

/// Messages are removed when they are written out, and not before.
async fn receive(
    target: &TargetArgs,
    receiver: i64,
    limit: i32,
    wait: Duration,
    json: bool,
) -> Result<()> {
    let messages = Messages::new(client(target).await?);
    let progress =
        (!wait.is_zero()).then(|| spinner(format!("waiting for a message to {receiver}")));
    let received = messages.receive_ack(receiver, 0, limit, wait).await;
    drop(progress);
    let received = received.map_err(failure)?;
    written(show(&received, json))?;
    let Some(last) = received.last() else {
        return Ok(());
    };
    let removed = messages.acknowledge(receiver, last.message_id).await;
    removed.map_err(|error| failure(error).hint("the printed messages may be delivered again"))
}

fn show(received: &[Message], as_json: bool) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    for message in received {
        let (id, sender) = (message.message_id, message.sender_id);
        let line = match (as_json, str::from_utf8(&message.data)) {
            (true, Ok(text)) => {
                json!({"message_id": id, "sender_id": sender, "text": text}).to_string()
            }
            (true, Err(_)) => {
                let hex = hex(&message.data);
                json!({"message_id": id, "sender_id": sender, "hex": hex}).to_string()
            }
            (false, _) => format!("{id} from {sender}: {}", one_line(&message.data)),
        };
        writeln!(out, "{line}")?;
    }
    out.flush()
}

/// A message as one line from which its bytes can be recovered, because it is removed once printed.
///
/// Binary data is `\x` and hex digits. Text is printed as it is, unless it has control characters
/// or could be mistaken for another form. Such text becomes an SQL escape string: `E'one\ntwo'`.
fn one_line(data: &[u8]) -> String {
    let Ok(text) = str::from_utf8(data) else {
        return format!(r"\x{}", hex(data));
    };
    if escape::line(text) == text && !text.starts_with(r"\x") && !text.starts_with("E'") {
        return text.to_owned();
    }
    let quoted = text.replace('\\', r"\\").replace('\'', "''");
    format!("E'{}'", escape::line(&quoted))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
