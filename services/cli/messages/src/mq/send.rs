//! Sends messages and requests, to a queue or to a topic.

use std::io::Write;

use cli_console::exit::{tell, written};
use cli_console::output::late_spinner;
use dbos_operation::{Failure, Result, UNKNOWN};
use ipc::mq::{BATCH_BYTES_MAX, BATCH_MAX, PAYLOAD_BYTES_MAX, Queue, SendOptions, Sent, Topic};
use serde_json::json;

use super::args::{BatchArgs, MessageArgs, RequestArgs};
use super::payload::{self, Lines, Source};
use super::print;

pub enum Destination<'a> {
    Queue(&'a Queue),
    Topic(&'a Topic),
}

/// How far a stream of lines has come.
#[derive(Default)]
struct Tally {
    lines: u64,
    duplicates: u64,
}

impl Destination<'_> {
    pub async fn send(
        &self,
        args: &BatchArgs,
        mut options: SendOptions,
        as_json: bool,
    ) -> Result<()> {
        let source = open(&args.message)?;
        if args.lines {
            return self.send_lines(source, args, options, as_json).await;
        }
        let payload = payload::whole(source, PAYLOAD_BYTES_MAX)?;
        options.dedup_keys.extend(args.dedup_key.clone());
        for sent in self.batch(&[&payload], &options).await? {
            if as_json {
                print_json(sent);
                continue;
            }
            println!("{}", sent.id);
            if sent.duplicate {
                tell("not sent again: that message has the same deduplication key");
            }
        }
        Ok(())
    }

    /// Sends a request and prints its reply.
    pub async fn request(&self, args: &RequestArgs, as_json: bool) -> Result<()> {
        let payload = payload::whole(open(&args.message)?, PAYLOAD_BYTES_MAX)?;
        let (options, timeout) = (args.message.options(), args.timeout);
        let progress = late_spinner("waiting for the reply");
        let reply = match self {
            Self::Queue(queue) => queue.request(&payload, &options, timeout).await,
            Self::Topic(topic) => {
                let (broker, name) = (topic.broker(), topic.name());
                broker.request(name, &payload, &options, timeout).await
            }
        };
        progress.finish_and_clear();
        let Some(reply) = reply? else {
            let message = format!("no reply within {}", humantime::format_duration(timeout));
            return Err(Failure::with_code(UNKNOWN, message)
                .hint("a responder may have received the request"));
        };
        let out = &mut std::io::stdout().lock();
        written(match as_json {
            true => writeln!(
                out,
                "{}",
                print::with_payload(json!({"error": reply.error}), &reply.payload)
            ),
            false => print::raw(out, &reply.payload, false),
        })?;
        written(out.flush())?;
        reply.error.map_or(Ok(()), |error| {
            Err(Failure::new(format!("the responder failed: {error}")))
        })
    }

    async fn batch(&self, payloads: &[&[u8]], options: &SendOptions) -> Result<Vec<Sent>> {
        Ok(match self {
            Self::Queue(queue) => queue.send(payloads, options).await?,
            Self::Topic(topic) => topic.publish(payloads, options).await?,
        })
    }

    async fn send_lines(
        &self,
        source: Source,
        args: &BatchArgs,
        options: SendOptions,
        as_json: bool,
    ) -> Result<()> {
        let mut tally = Tally::default();
        let result = self
            .pump(Lines::new(source), (args, options, as_json), &mut tally)
            .await;
        let Tally { lines, duplicates } = tally;
        if let Err(failure) = result {
            let message = format!("{}; {lines} earlier messages were sent", failure.message);
            let failure = Failure { message, ..failure };
            return Err(if lines > 0 && args.dedup_key.is_none() {
                failure.behind_changes()
            } else {
                failure
            });
        }
        match duplicates {
            _ if as_json => {}
            0 => println!("sent {lines} messages"),
            _ => println!(
                "sent {} messages, and dropped {duplicates} duplicates",
                lines - duplicates
            ),
        }
        Ok(())
    }

    async fn pump(
        &self,
        mut reader: Lines,
        (args, mut options, as_json): (&BatchArgs, SendOptions, bool),
        tally: &mut Tally,
    ) -> Result<()> {
        let progress = late_spinner("sending");
        // The server counts the headers, with spaces of its own, and the key for each message.
        let headers = serde_json::to_string_pretty(&options.headers).map_err(Failure::new)?;
        let extra = headers.len() + options.key.as_ref().map_or(0, String::len);
        loop {
            let read = tokio::task::spawn_blocking(move || (reader.read(), reader));
            let lines;
            (lines, reader) = read.await.map_err(Failure::new)?;
            let Some(lines) = lines? else { return Ok(()) };
            let mut rest: Vec<&[u8]> = lines.iter().map(Vec::as_slice).collect();
            let mut count_max = BATCH_MAX;
            while !rest.is_empty() {
                let count = fitting(&rest, extra).min(count_max);
                if let Some(key) = &args.dedup_key {
                    let numbers = (tally.lines + 1..).take(count);
                    options.dedup_keys = numbers.map(|n| format!("{key}:{n}")).collect();
                }
                let sent = match self.batch(&rest[..count], &options).await {
                    // A smaller batch may still fit into the queue.
                    Err(failure) if count > 1 && failure.message.ends_with("(53400)") => {
                        count_max = count / 2;
                        continue;
                    }
                    sent => sent?,
                };
                rest.drain(..count);
                tally.lines += count as u64;
                tally.duplicates += sent.iter().filter(|sent| sent.duplicate).count() as u64;
                if as_json {
                    progress.suspend(|| sent.into_iter().for_each(print_json));
                }
                progress.set_message(format!("sent {} messages", tally.lines));
            }
        }
    }
}

fn open(args: &MessageArgs) -> Result<Source> {
    payload::open(args.text.as_deref(), args.file.as_deref())
}

fn print_json(sent: Sent) {
    println!("{}", json!({"id": sent.id, "duplicate": sent.duplicate}));
}

/// How many of the first payloads fit into one batch, if each has `extra` more bytes.
fn fitting(payloads: &[&[u8]], extra: usize) -> usize {
    let mut bytes = 0;
    let fits = payloads.iter().take(BATCH_MAX).take_while(|payload| {
        bytes += payload.len() + extra;
        bytes <= BATCH_BYTES_MAX
    });
    fits.count().max(1)
}
