//! Which accesses and events belong to the subject of a question, as in `provenance.aliases`.

use anyhow::Result;
use datafusion::prelude::{Expr, col, lit};

use super::file_names;
use super::scope::Scope;

/// The part of an access that names a subject.
#[derive(Clone, Copy, PartialEq)]
pub enum Part {
    Identity,
    Message,
    Container,
    Job,
    User,
    Workflow,
    Mount,
    /// None for a number that no transaction can have.
    Transaction(Option<i64>),
}

pub struct Subject {
    pub part: Part,
    pub values: Vec<String>,
}

impl Subject {
    /// The subject that an argument names.
    pub async fn resolve(scope: &Scope, argument: &str) -> Result<Self> {
        let node = scope.args.text(argument);
        let (kind, rest) = node.split_once(':').unwrap_or_default();
        let (part, values) = match kind {
            "file" => (Part::Identity, file_names::identities(scope, node).await?),
            "row" => (Part::Identity, vec![node.into(), truncation_of(rest)]),
            "message" if rest.starts_with("sub:") => {
                let offset = rest.rsplit('/').next().unwrap_or_default();
                (Part::Identity, vec![format!("offset:{offset}")])
            }
            "message" => (Part::Message, vec![node.into()]),
            "table" | "queue" => (Part::Container, vec![node.into()]),
            "job" => (Part::Job, vec![node.into()]),
            "user" => (Part::User, vec![rest.into()]),
            "workflow" => (Part::Workflow, vec![rest.into()]),
            "mount" => (Part::Mount, vec![rest.into()]),
            "transaction" => (Part::Transaction(rest.parse().ok()), Vec::new()),
            _ => (Part::Identity, vec![node.into()]),
        };
        Ok(Self { part, values })
    }

    /// False for an actor.
    pub fn is_object(&self) -> bool {
        matches!(self.part, Part::Identity | Part::Message | Part::Container)
    }

    fn is_in(&self, column: &str) -> Expr {
        col(column).in_list(self.values.iter().map(lit).collect(), false)
    }

    pub fn of_accesses(&self) -> Expr {
        match self.part {
            Part::Identity => self.is_in("identity"),
            Part::Message => self.is_in("object"),
            Part::Container => self.is_in("container"),
            Part::Job => self.is_in("actor").or(self.is_in("identity")),
            Part::User => self.is_in("user_name"),
            Part::Workflow => self.is_in("workflow"),
            Part::Mount => self.is_in("mount"),
            Part::Transaction(id) => id.map_or(lit(false), |id| col("transaction_id").eq(lit(id))),
        }
    }

    /// The events of the subject's own rows.
    pub fn of_events(&self) -> Expr {
        match self.part {
            Part::Identity | Part::Job => self.is_in("identity"),
            Part::Message => self.is_in("identity").or(self.is_in("message")),
            Part::Container => match self.values[0].strip_prefix("table:") {
                Some(table) => col("table_name").eq(lit(table)),
                None => self.is_in("queue"),
            },
            _ => lit(false),
        }
    }
}

/// The identity of a `TRUNCATE` that deletes the row `TABLE:KEY`. A quoted name may hold a colon.
fn truncation_of(row: &str) -> String {
    let mut is_quoted = false;
    let table = row.chars().take_while(|c| {
        is_quoted ^= *c == '"';
        is_quoted || *c != ':'
    });
    format!("row:{}:*", table.collect::<String>())
}
