//! What the row of one event is a part of.

use std::borrow::Cow;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Image {
    Key,
    Old,
    New,
}

/// The key and the rows of an event.
pub trait Images {
    /// The key as a JSON object.
    fn key(&self) -> Option<String>;

    fn is_key_field(&self, name: &str) -> bool;

    fn has_new_row(&self) -> bool;

    /// The value as the operator `->>` gives it.
    fn field(&self, image: Image, name: &str) -> Option<Cow<'_, str>>;

    /// A field of the new row, or of the old one if the event has no new row.
    fn content(&self, name: &str) -> Option<Cow<'_, str>> {
        let image = if self.has_new_row() {
            Image::New
        } else {
            Image::Old
        };
        self.field(image, name)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Class {
    #[default]
    Row,
    /// A block of a file, with its number.
    Block(Option<i64>),
    /// A row of `directory`.
    Entry {
        is_file: bool,
        /// The event changes a name that users see.
        is_visible: bool,
        is_alias: bool,
        has_new_version: bool,
    },
    Mail,
    /// A row of `mq.message`. A delivery is counted there, so it is as durable as a write.
    Message {
        is_delivery: bool,
    },
    Publication,
    DeadLetter,
    Job {
        is_submitted: bool,
        is_cancelled: bool,
    },
}

#[derive(Debug, Default)]
pub struct Classified {
    pub class: Class,
    /// Stays the same when a file is renamed, and when a subscription copies a publication.
    pub identity: Option<String>,
    /// The subjects `queue:NAME` and `message:NAME/ID`.
    pub queue: Option<String>,
    pub message: Option<String>,
    /// The key of an entry.
    pub(crate) name: Option<String>,
}

impl Classified {
    /// What answers show, but for a file, which they show by its name.
    pub fn object(&self) -> Option<&str> {
        self.message.as_deref().or(self.identity.as_deref())
    }

    /// The table of a row, or the queue of a message.
    pub fn container(&self, table: &str) -> Option<String> {
        match self.class {
            Class::Row => Some(["table:", table].concat()),
            _ => self.queue.clone(),
        }
    }
}

/// The first of an event's job, workflow, mount and user.
pub fn actor(agents: [Option<&str>; 4]) -> Option<String> {
    let mut named = ["job:", "workflow:", "mount:", "user:"]
        .into_iter()
        .zip(agents);
    named.find_map(|(prefix, name)| Some([prefix, name?].concat()))
}

/// True for a detached file, and for the temporary names of `dbos fs put` and `dbos fs rm`.
pub fn is_hidden(parent: &str, name: &str) -> bool {
    let inner = name
        .strip_prefix('.')
        .and_then(|name| name.strip_suffix(".part"));
    let token = inner
        .and_then(|inner| inner.rsplit_once('.'))
        .map_or("", |(_, token)| token);
    let is_hex = token
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    parent.starts_with('~') || (token.len() == 32 && is_hex)
}

/// `table` has its schema. It is empty for a gap or a call.
pub fn classify(table: &str, kind: &str, images: &impl Images) -> Classified {
    let mut classified = Classified::default();
    classified.identity = identify(table, kind, images, &mut classified);
    classified
}

/// Returns the identity, and sets the other fields of `out`.
fn identify(table: &str, kind: &str, images: &impl Images, out: &mut Classified) -> Option<String> {
    let key = |name| images.field(Image::Key, name);
    // A user's table may have one of these names in a database without the services.
    match table {
        "" => None,
        "public.localized_file" | "public.parallel_file" if images.is_key_field("block_no") => {
            out.class = Class::Block(number(key("block_no")));
            Some(format!("inode:{}", key("file_id")?))
        }
        "public.directory" if images.is_key_field("home") => {
            let versions = [Image::Old, Image::New].map(|image| images.field(image, "version"));
            out.class = Class::Entry {
                is_file: images.content("kind").is_some_and(|kind| kind != "0"),
                is_visible: kind != "read" && !is_hidden(&key("parent")?, &key("name")?),
                is_alias: images.content("is_alias").is_some_and(|own| own == "true"),
                has_new_version: matches!(versions, [Some(old), Some(new)] if old != new),
            };
            out.name = images.key();
            Some(format!("inode:{}", images.content("file_id")?))
        }
        "public.message" if images.is_key_field("receiver_id") => {
            let receiver = key("receiver_id")?;
            out.class = Class::Mail;
            out.queue = Some(format!("queue:mailbox:{receiver}"));
            Some(format!("message:mailbox:{receiver}/{}", key("message_id")?))
        }
        "mq.message" | "mq.dead_letter" | "mq.publication" => identify_message(table, images, out),
        "sched.job" | "sched.attempt" | "sched.running" | "sched.expired" => {
            let has_cancel = |image| images.field(image, "cancelled_at").is_some();
            let changes_job = |wanted| table == "sched.job" && kind == wanted;
            out.class = Class::Job {
                is_submitted: changes_job("insert"),
                is_cancelled: changes_job("update")
                    && has_cancel(Image::New)
                    && !has_cancel(Image::Old),
            };
            Some(format!("job:{}/{}", key("pool")?, key("job_id")?))
        }
        _ if kind == "truncate" => Some(format!("row:{table}:*")),
        _ => Some(["row:", table, ":", &images.key()?].concat()),
    }
}

fn identify_message(table: &str, images: &impl Images, out: &mut Classified) -> Option<String> {
    let key = |name| images.field(Image::Key, name);
    let deliveries = |image| number(images.field(image, "deliveries"));
    out.class = match table {
        "mq.publication" => Class::Publication,
        "mq.dead_letter" => Class::DeadLetter,
        _ => Class::Message {
            is_delivery: deliveries(Image::New)
                .is_some_and(|new| new > deliveries(Image::Old).unwrap_or(0)),
        },
    };
    let queue = match key("topic").or_else(|| images.content("topic")) {
        Some(topic) => format!("topic:{topic}"),
        None => key("shard")?.split('/').next()?.to_owned(),
    };
    let id = key("id")?;
    out.queue = Some(format!("queue:{queue}"));
    out.message = Some(format!("message:{queue}/{id}"));
    // A subscription of a topic with several shards also has copies in the homes `sub#N`.
    let is_copy = key("home").is_some_and(|home| home == "sub" || home.starts_with("sub#"));
    match is_copy && queue.contains(':') {
        true => Some(format!("offset:{id}")),
        false => out.message.clone(),
    }
}

fn number(field: Option<Cow<'_, str>>) -> Option<i64> {
    field?.parse().ok()
}
