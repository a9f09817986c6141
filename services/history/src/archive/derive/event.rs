//! An event of a batch, with its actor and with what its row is a part of.

use std::borrow::Cow;
use std::cell::OnceCell;

use datafusion::arrow::array::RecordBatch;
use lineage_rules::{Classified, Image, Images, actor, classify};

use crate::archive::columns::{Text, numbers};
use crate::archive::json::Fields;

pub struct Event<'a> {
    /// The index in the batch.
    pub row: u32,
    pub at: i64,
    pub transaction_id: i64,
    pub kind: &'a str,
    /// Empty for a gap or a call.
    pub table: &'a str,
    pub table_oid: i64,
    pub old_row: Option<&'a str>,
    pub new_row: Option<&'a str>,
    pub procedure: &'a str,
    pub actor: Option<String>,
    pub classified: Classified,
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
            let images = JsonImages([key, old, new].map(|own| (own.get(row), OnceCell::new())));
            Self {
                row: row as u32,
                at: at[row],
                transaction_id: transaction[row],
                kind: kind.value(row),
                table: table.value(row),
                table_oid: oid[row],
                old_row: old.get(row),
                new_row: new.get(row),
                procedure: procedure.value(row),
                actor: actor(agents.map(|name| name.get(row))),
                classified: classify(table.value(row), kind.value(row), &images),
            }
        };
        (0..feed.num_rows()).map(event).collect()
    }

    pub fn content(&self) -> Fields<'a> {
        Fields::parse(self.new_row.or(self.old_row))
    }
}

impl lineage_rules::Event for Event<'_> {
    fn at(&self) -> i64 {
        self.at
    }

    fn kind(&self) -> &str {
        self.kind
    }

    fn procedure(&self) -> &str {
        self.procedure
    }

    fn classified(&self) -> &Classified {
        &self.classified
    }
}

/// The text of each [`Image`], and its fields once they are needed.
struct JsonImages<'a>([(Option<&'a str>, OnceCell<Fields<'a>>); 3]);

impl<'a> JsonImages<'a> {
    fn fields(&self, image: Image) -> &Fields<'a> {
        let (text, fields) = &self.0[image as usize];
        fields.get_or_init(|| Fields::parse(*text))
    }
}

impl Images for JsonImages<'_> {
    fn key(&self) -> Option<String> {
        self.0[Image::Key as usize].0.map(String::from)
    }

    fn is_key_field(&self, name: &str) -> bool {
        self.fields(Image::Key).has(name)
    }

    fn has_new_row(&self) -> bool {
        self.0[Image::New as usize].0.is_some()
    }

    fn field(&self, image: Image, name: &str) -> Option<Cow<'_, str>> {
        self.fields(image).get(name)
    }
}
