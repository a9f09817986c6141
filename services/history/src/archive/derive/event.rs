//! An event with its actor and with what its row is a part of, as `provenance.classified` has it.

use datafusion::arrow::array::RecordBatch;

use super::is_hidden;
use crate::archive::columns::{Text, numbers};
use crate::archive::json::Fields;

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Class {
    #[default]
    Row,
    Block(Option<i64>),
    /// A row of `directory`. `is_visible`: the event changes a name that users see.
    Entry {
        is_file: bool,
        is_visible: bool,
    },
    Mail,
    Message,
    Job,
}

#[derive(Default)]
pub struct Event<'a> {
    /// The index in the batch.
    pub row: u32,
    pub at: i64,
    pub transaction_id: i64,
    pub kind: &'a str,
    /// Empty for a gap or a call.
    pub table: &'a str,
    pub table_oid: i64,
    pub key: Option<&'a str>,
    pub old_row: Option<&'a str>,
    pub new_row: Option<&'a str>,
    pub procedure: &'a str,
    pub class: Class,
    pub actor: Option<String>,
    /// Stays the same when a file is renamed, and when a subscription copies a publication.
    pub identity: Option<String>,
    /// The subjects `queue:NAME` and `message:NAME/ID`.
    pub queue: Option<String>,
    pub message: Option<String>,
}

impl<'a> Event<'a> {
    pub fn all(feed: &'a RecordBatch) -> Vec<Self> {
        let text = |name| Text::of(feed, name);
        let [at, transaction, oid] =
            ["at", "transaction_id", "table_oid"].map(|c| numbers(feed, c));
        let [kind, table, procedure] = ["kind", "table_name", "procedure_name"].map(text);
        let [key, old, new] = ["key", "old_row", "new_row"].map(text);
        let agents = ["job", "workflow", "mount", "user_name"].map(text);
        let event = |row: usize| {
            let mut agents = ["job:", "workflow:", "mount:", "user:"]
                .into_iter()
                .zip(agents);
            let mut event = Self {
                row: row as u32,
                at: at[row],
                transaction_id: transaction[row],
                kind: kind.value(row),
                table: table.value(row),
                table_oid: oid[row],
                key: key.get(row),
                old_row: old.get(row),
                new_row: new.get(row),
                procedure: procedure.value(row),
                actor: agents.find_map(|(prefix, name)| Some([prefix, name.get(row)?].concat())),
                ..Self::default()
            };
            event.identity = event.classify();
            event
        };
        (0..feed.num_rows()).map(event).collect()
    }

    pub fn content(&self) -> Fields<'a> {
        Fields::parse(self.new_row.or(self.old_row))
    }

    /// Sets the class, the queue and the message. Returns the identity.
    fn classify(&mut self) -> Option<String> {
        let text = self.key;
        let key = std::cell::LazyCell::new(|| Fields::parse(text));
        match self.table {
            "" => None,
            "public.localized_file" | "public.parallel_file" if key.has("block_no") => {
                self.class = Class::Block(key.number("block_no"));
                Some(format!("inode:{}", key.get("file_id")?))
            }
            "public.directory" if key.has("home") => {
                let content = self.content();
                self.class = Class::Entry {
                    is_file: content.get("kind").is_some_and(|kind| kind != "0"),
                    is_visible: self.kind != "read"
                        && !is_hidden(&key.get("parent")?, &key.get("name")?),
                };
                Some(format!("inode:{}", content.get("file_id")?))
            }
            "public.message" if key.has("receiver_id") => {
                let receiver = key.get("receiver_id")?;
                self.class = Class::Mail;
                self.queue = Some(format!("queue:mailbox:{receiver}"));
                Some(format!(
                    "message:mailbox:{receiver}/{}",
                    key.get("message_id")?
                ))
            }
            "mq.message" | "mq.dead_letter" | "mq.publication" => self.classify_message(&key),
            "sched.job" | "sched.attempt" | "sched.running" | "sched.expired" => {
                self.class = Class::Job;
                Some(format!("job:{}/{}", key.get("pool")?, key.get("job_id")?))
            }
            table if self.kind == "truncate" => Some(format!("row:{table}:*")),
            table => Some(["row:", table, ":", text?].concat()),
        }
    }

    fn classify_message(&mut self, key: &Fields<'a>) -> Option<String> {
        let queue = match key.get("topic").or_else(|| self.content().get("topic")) {
            Some(topic) => format!("topic:{topic}"),
            None => key.get("shard")?.split('/').next()?.to_owned(),
        };
        let id = key.get("id")?;
        self.class = Class::Message;
        self.queue = Some(format!("queue:{queue}"));
        self.message = Some(format!("message:{queue}/{id}"));
        let home = key.get("home").unwrap_or_default();
        match (home == "sub" || home.starts_with("sub#")) && queue.contains(':') {
            true => Some(format!("offset:{id}")),
            false => self.message.clone(),
        }
    }
}
