//! `dbos topic`.

use std::time::Duration;

use cli_console::exit::tell;
use cli_console::output::{report, waiting};
use cli_console::{TargetArgs, confirm, table};
use dbos_operation::{Interrupts, Result};
use ipc::mq::{Broker, Retention, Start};
use serde_json::json;

use super::args::{Common, SubscribeArgs, TopicCommand};
use super::receive::{Format, Printer, Until};
use super::send::Destination;
use super::{access, broker, consume, losses, rows};

/// The temporary subscription of a killed command is removed after this long.
const IDLE: Duration = Duration::from_secs(120);
const TOPIC_COLUMNS: [&str; 7] = [
    "topic",
    "messages",
    "bytes",
    "first_offset",
    "last_offset",
    "subscriptions",
    "retention_s",
];
const SUBSCRIPTION_COLUMNS: [&str; 9] = [
    "subscription",
    "pattern",
    "durable",
    "lag",
    "leased",
    "dead",
    "missed",
    "redeliveries",
    "oldest_age_s",
];

pub async fn run(command: TopicCommand, common: &Common) -> Result<()> {
    use TopicCommand as C;
    let (broker, as_json) = (broker(&common.target).await?, common.json);
    match command {
        C::Publish { topic, batch } => {
            Destination::Topic(&broker.open_topic(&topic).await?)
                .send(&batch, batch.message.options(), as_json)
                .await?;
        }
        C::Subscribe(args) => subscribe(&broker, &common.target, &args, as_json).await?,
        C::List { subscriptions } => list(&broker, subscriptions, as_json).await?,
        C::Create {
            topic,
            shards,
            retention,
            max_messages,
            max_bytes,
        } => {
            let keep = Retention {
                time: retention,
                messages: max_messages,
                bytes: max_bytes,
            };
            create(&broker, &topic, shards, keep, as_json).await?;
        }
        C::Rm { topic, force } => {
            waiting("deleting", broker.remove_topic(&topic, force)).await?;
            report(
                as_json,
                json!({"topic": topic, "removed": true}),
                format!("removed topic {topic}"),
            );
        }
        C::Replay { group, start } => {
            broker.replay(&group, start.start()).await?;
            report(
                as_json,
                json!({"subscription": group, "moved": true}),
                format!("moved subscription {group}{}", start.shown_time()),
            );
        }
        C::Unsubscribe { group, yes } => {
            unsubscribe(&broker, &group, yes, &common.target).await?;
            report(
                as_json,
                json!({"subscription": group, "removed": true}),
                format!("removed subscription {group}"),
            );
        }
        C::Access(command) => access::run(&broker, access::Kind::Topic, command, as_json).await?,
        C::Request { topic, request } => {
            Destination::Topic(&broker.open_topic(&topic).await?)
                .request(&request, as_json)
                .await?
        }
    }
    Ok(())
}

async fn create(
    broker: &Broker,
    topic: &str,
    shards: Option<i32>,
    keep: Retention,
    as_json: bool,
) -> Result<()> {
    let created = match shards {
        Some(shards) => broker.create_sharded_topic(topic, shards, keep).await?,
        None => broker.create_topic(topic, keep).await?,
    };
    maintain(broker).await?;
    let text = if created {
        format!("created topic {topic}")
    } else {
        format!("topic {topic} exists, and has the given settings")
    };
    report(as_json, json!({"topic": topic, "created": created}), text);
    Ok(())
}

async fn unsubscribe(broker: &Broker, group: &str, yes: bool, target: &TargetArgs) -> Result<()> {
    match broker.unsubscribe(group).await {
        Err(error) if error.sqlstate() == Some(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE) => {}
        result => return Ok(result?),
    }
    let sql = "SELECT lag, dead FROM mq.subscriptions WHERE subscription = $1";
    let held = rows(broker, sql, &[&group])
        .await?
        .pop()
        .unwrap_or_default();
    let loss = format!(
        "{} unread messages and {} dead letters",
        held["lag"], held["dead"]
    );
    if !yes {
        confirm(target, &format!("remove group {group}, with {loss}"))?;
    }
    broker.remove_queue(&format!("sub:{group}"), true).await?;
    tell(format!("discarded {loss}"));
    Ok(())
}

async fn maintain(broker: &Broker) -> Result<()> {
    Ok(waiting("removing old messages", broker.maintain()).await?)
}

async fn list(broker: &Broker, subscriptions: bool, as_json: bool) -> Result<()> {
    maintain(broker).await?;
    let (sql, columns): (String, &[&str]) = if subscriptions {
        (
            format!("{} ORDER BY subscription", losses::SUBSCRIPTIONS),
            &SUBSCRIPTION_COLUMNS,
        )
    } else {
        (
            "SELECT * FROM mq.topics ORDER BY topic".into(),
            &TOPIC_COLUMNS,
        )
    };
    table::print(&rows(broker, &sql, &[]).await?, columns, as_json)
}

async fn subscribe(
    broker: &Broker,
    target: &TargetArgs,
    args: &SubscribeArgs,
    as_json: bool,
) -> Result<()> {
    maintain(broker).await?;
    let mut interrupts = Interrupts::listen()?;
    let temporary = || format!("temporary-{}", uuid::Uuid::new_v4().simple());
    let name = args.group.clone().unwrap_or_else(temporary);
    let (start, idle) = (args.start.start(), args.group.is_none().then_some(IDLE));
    let created = broker.subscribe(&name, &args.pattern, start, idle).await?;
    if !created && start != Start::New {
        tell(format!(
            "group {name} exists and continues where it was; `dbos topic replay` moves it"
        ));
    }
    let time = if created {
        args.start.shown_time()
    } else {
        String::new()
    };
    tell(format!("subscribed to {}{time}", args.pattern));
    let result = follow(broker, target, &name, args, as_json, &mut interrupts).await;
    if idle.is_some() {
        // If this fails, the subscription expires.
        let _ = tokio::time::timeout(Duration::from_secs(5), broker.unsubscribe(&name)).await;
    }
    result
}

async fn follow(
    broker: &Broker,
    target: &TargetArgs,
    name: &str,
    args: &SubscribeArgs,
    as_json: bool,
    interrupts: &mut Interrupts,
) -> Result<()> {
    let queue = &broker.open(&format!("sub:{name}")).await?;
    let consumer = &args.consumer;
    if !args.command.is_empty() {
        let consuming = consume::run(
            queue,
            target,
            consumer,
            (&args.command, None),
            as_json,
            interrupts,
        );
        return losses::checked(queue, consumer, consuming).await;
    }
    let printer = Printer {
        queue,
        format: Format::of(as_json, args.raw),
        until: if consumer.drain {
            Until::Drained
        } else {
            Until::Interrupted
        },
        limit: consumer.limit,
        lease: consumer.lease,
        acknowledges: true,
    };
    losses::checked(queue, consumer, printer.run(interrupts)).await
}
