//! `dbos queue`.

use cli_console::output::{late_spinner, report};
use cli_console::table;
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;
use ipc::mq::{Broker, Queue, Rejection, Start};
use serde_json::json;

use super::args::{Common, CreateArgs, QueueCommand, ReceiveArgs, RejectArgs};
use super::receive::{Format, Printer, Until};
use super::send::Destination;
use super::{access, broker, consume, losses, peek, rows};

const LIST_COLUMNS: [&str; 9] = [
    "queue",
    "depth",
    "ready",
    "leased",
    "delayed",
    "dead",
    "redeliveries",
    "bytes",
    "oldest_age_s",
];

pub async fn run(command: QueueCommand, common: &Common) -> Result<()> {
    use QueueCommand as C;
    let (broker, as_json) = (broker(&common.target).await?, common.json);
    match command {
        C::Create(args) => create(&broker, &args, as_json).await,
        C::List => {
            let queues = rows(&broker, "SELECT * FROM mq.queues ORDER BY queue", &[]).await?;
            table::print(&queues, &LIST_COLUMNS, as_json)
        }
        C::Show { queue } => show(&broker.open(&queue).await?, as_json).await,
        C::Purge { queue, dead } => {
            let purged = purge(&broker.open(&queue).await?, dead).await?;
            let what = if dead { "dead letters" } else { "messages" };
            report(
                as_json,
                json!({"queue": queue, "purged": purged}),
                format!("deleted {purged} {what}"),
            );
            Ok(())
        }
        C::Rm { queue, force } => remove(&broker.open(&queue).await?, force, as_json).await,
        C::Send(args) => {
            let mut options = args.batch.message.options();
            (options.delay, options.ttl) = (args.delay, args.ttl);
            let queue = broker.open(&args.queue).await?;
            Destination::Queue(&queue)
                .send(&args.batch, options, as_json)
                .await
        }
        C::Receive(args) => receive(&broker.open(&args.queue).await?, &args, as_json).await,
        C::Peek(args) => {
            let limit = (!args.follow).then_some(args.limit);
            let format = Format::of(as_json, args.raw);
            peek::peek(&broker.open(&args.queue).await?, args.dead, limit, format).await
        }
        C::Ack { queue, receipts } => ack(&broker.open(&queue).await?, &receipts, as_json).await,
        C::Reject(args) => reject(&broker.open(&args.queue).await?, &args, as_json).await,
        C::Extend {
            queue,
            receipt,
            lease,
        } => extend(&broker.open(&queue).await?, &receipt, lease, as_json).await,
        C::Redrive { queue, id } => redrive(&broker.open(&queue).await?, id, as_json).await,
        C::Consume(args) => {
            let (queue, interrupts) = (broker.open(&args.queue).await?, &mut Interrupts::listen()?);
            let atomic = super::atomic::Atomic::of(&args, &broker, &common.target).await?;
            let work = consume::run(
                &queue,
                &common.target,
                &args.consumer,
                (&args.command, atomic),
                as_json,
                interrupts,
            );
            losses::checked(&queue, &args.consumer, work).await
        }
        C::Access(command) => access::run(&broker, access::Kind::Queue, command, as_json).await,
        C::Request { queue, request } => {
            Destination::Queue(&broker.open(&queue).await?)
                .request(&request, as_json)
                .await
        }
    }
}

async fn create(broker: &Broker, args: &CreateArgs, as_json: bool) -> Result<()> {
    let name = &args.queue;
    let created = match name.starts_with("sub:") && args.shards.is_none() {
        true => broker
            .configure(name, args.settings())
            .await
            .map(|()| false),
        false => broker.create_queue(name, args.settings()).await,
    };
    let created = created?;
    if let Some(is_packed) = args.packed {
        broker.set_packed(name, is_packed).await?;
    }
    let text = match created {
        true => format!("created queue {name}"),
        false => format!("queue {name} exists, and has the given settings"),
    };
    report(as_json, json!({"queue": name, "created": created}), text);
    Ok(())
}

async fn show(queue: &Queue, as_json: bool) -> Result<()> {
    queue.sweep().await?;
    let all = if queue.name().starts_with("sub:") {
        losses::SUBSCRIPTIONS
    } else {
        "SELECT * FROM mq.queues"
    };
    let sql = format!("{all} WHERE queue = $1");
    for row in rows(queue.broker(), &sql, &[&queue.name()]).await? {
        if as_json {
            println!("{row}");
            continue;
        }
        for (name, value) in row.as_object().into_iter().flatten() {
            println!("{name:<15} {}", escape::line(&table::cell(name, value)));
        }
    }
    Ok(())
}

async fn purge(queue: &Queue, dead: bool) -> Result<u64> {
    let progress = late_spinner("deleting");
    if let Some(group) = queue.name().strip_prefix("sub:").filter(|_| !dead) {
        // Most messages of a subscription are still in its topics.
        let sql = "SELECT lag FROM mq.subscriptions WHERE queue = $1";
        let found = rows(queue.broker(), sql, &[&queue.name()]).await?;
        queue.broker().replay(group, Start::New).await?;
        return Ok(found
            .first()
            .and_then(|row| row["lag"].as_u64())
            .unwrap_or(0));
    }
    let show = |count| progress.set_message(format!("deleted {count} messages"));
    Ok(queue.purge(dead, show).await?)
}

async fn remove(queue: &Queue, force: bool, as_json: bool) -> Result<()> {
    queue.sweep().await?;
    if force {
        purge(queue, false).await?;
        purge(queue, true).await?;
    }
    let name = queue.name();
    queue.broker().remove_queue(name, force).await?;
    report(
        as_json,
        json!({"queue": name, "removed": true}),
        format!("removed queue {name}"),
    );
    Ok(())
}

async fn receive(queue: &Queue, args: &ReceiveArgs, as_json: bool) -> Result<()> {
    let (until, limit) = match args.follow {
        true => (Until::Interrupted, args.limit),
        false => (
            Until::Idle(args.wait.unwrap_or_default()),
            args.limit.or(Some(1)),
        ),
    };
    let format = Format::of(as_json, args.raw);
    let printer = Printer {
        queue,
        format,
        until,
        limit,
        lease: args.lease,
        acknowledges: args.ack,
    };
    printer.run(&mut Interrupts::listen()?).await
}

async fn ack(queue: &Queue, receipts: &[String], as_json: bool) -> Result<()> {
    let receipts: Vec<&str> = receipts.iter().map(|receipt| receipt.trim()).collect();
    let late = queue.ack(&receipts).await?;
    let done = receipts.len() - late.len();
    report(
        as_json,
        json!({"acknowledged": done, "late": late}),
        format!("acknowledged {done} messages"),
    );
    match late.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(format!(
            "late or repeated acknowledgement: {}",
            late.join(", ")
        ))
        .hint("a message that is still in the queue will be delivered again")),
    }
}

async fn reject(queue: &Queue, args: &RejectArgs, as_json: bool) -> Result<()> {
    let receipt = &args.receipt;
    let how = Rejection {
        reason: args.reason.as_deref(),
        delay: args.delay,
        dead: args.dead,
    };
    let dead = queue.reject(receipt.trim(), how).await?;
    let text = if dead {
        "the message is a dead letter"
    } else {
        "the message will be retried"
    };
    report(as_json, json!({"receipt": receipt, "dead": dead}), text);
    Ok(())
}

async fn extend(
    queue: &Queue,
    receipt: &str,
    lease: Option<std::time::Duration>,
    as_json: bool,
) -> Result<()> {
    let lease = lease.unwrap_or(queue.lease());
    queue.extend(receipt.trim(), lease).await?;
    let text = format!("the lease ends in {}", humantime::format_duration(lease));
    report(
        as_json,
        json!({"receipt": receipt, "lease_s": lease.as_secs_f64()}),
        text,
    );
    Ok(())
}

async fn redrive(queue: &Queue, id: Option<i64>, as_json: bool) -> Result<()> {
    let progress = late_spinner("sending");
    let show = |count| progress.set_message(format!("sent {count} dead letters"));
    let sent = queue.redrive(id, show).await?;
    progress.finish_and_clear();
    if let (Some(id), 0) = (id, sent) {
        return Err(Failure::not_found(format!(
            "{} has no dead letter {id}",
            queue.name()
        )));
    }
    report(
        as_json,
        json!({"queue": queue.name(), "sent": sent}),
        format!("sent {sent} dead letters again"),
    );
    Ok(())
}
