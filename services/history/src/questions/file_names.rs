//! Translates between the inodes and the paths of files, as `provenance.shown_names` does.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use datafusion::arrow::array::{Array, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::HashMap;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::logical_expr::ScalarUDF;
use futures::TryStreamExt;
use lineage_rules::is_hidden;

use super::cache::{Index, indexes};
use super::scope::Scope;
use crate::archive::columns::{Text, numbers, text_function, texts};
use crate::archive::segment::Table;
use crate::archive::sql;

/// About what a name takes in memory, apart from its path.
const NAME_BYTES: usize = 256;

/// Answers show the least of a file's names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    is_hidden: bool,
    /// The greatest time for a name that still exists.
    named_at: Reverse<i64>,
    kept_at: Reverse<Option<i64>>,
    is_alias: bool,
    parent: Arc<str>,
    node: Arc<str>,
    identity: Arc<str>,
    table_oid: i64,
}

impl Name {
    /// No name from before this time can be shown instead.
    fn cutoff(&self) -> i64 {
        match self.is_hidden {
            true => i64::MIN,
            false => self.named_at.0,
        }
    }
}

fn names(rows: &RecordBatch) -> impl Iterator<Item = Name> {
    let [identity, user, parent, name] =
        ["identity", "user_name", "parent", "name"].map(|c| Text::of(rows, c));
    let time = |column: &str, row| {
        rows[column]
            .is_valid(row)
            .then(|| numbers(rows, column)[row])
    };
    (0..rows.num_rows()).map(move |row| {
        let (parent, name) = (parent.value(row), name.value(row));
        let folder = if parent == "/" { "" } else { parent };
        Name {
            is_hidden: is_hidden(parent, name),
            named_at: Reverse(time("named_at", row).unwrap_or(i64::MAX)),
            kept_at: Reverse(time("kept_at", row)),
            is_alias: rows["is_alias"].as_boolean().value(row),
            parent: parent.into(),
            node: format!("file:{}:{folder}/{name}", user.value(row)).into(),
            identity: identity.value(row).into(),
            table_oid: numbers(rows, "table_oid")[row],
        }
    })
}

/// A segment's names, by identity and by node.
struct NameIndex {
    names: Vec<Name>,
    by_key: HashMap<Arc<str>, Vec<usize>>,
    last_named_at: i64,
}

impl Index for NameIndex {
    const TABLE: Table = Table::Names;

    fn build(rows: &RecordBatch) -> Self {
        let names: Vec<Name> = names(rows).collect();
        let mut by_key = HashMap::<_, Vec<_>>::new();
        for (number, name) in names.iter().enumerate() {
            for key in [&name.identity, &name.node] {
                by_key.entry(key.clone()).or_default().push(number);
            }
        }
        let last_named_at = names.iter().map(|name| name.named_at.0).max();
        Self {
            names,
            by_key,
            last_named_at: last_named_at.unwrap_or(i64::MIN),
        }
    }

    fn bytes(&self) -> usize {
        self.names
            .iter()
            .map(|name| NAME_BYTES + 2 * name.node.len())
            .sum()
    }
}

impl NameIndex {
    /// The names with this identity or node.
    fn find(&self, key: &str) -> impl Iterator<Item = &Name> {
        let numbers = self.by_key.get(key).into_iter().flatten();
        numbers.map(|number| &self.names[*number])
    }
}

/// Whether the caller may see a name of the archive.
fn is_visible(scope: &Scope, name: &Name) -> bool {
    let (oid, Reverse(at)) = (name.table_oid, name.named_at);
    at >= scope.args.since
        && scope.snapshot.may_see(oid, at, None)
        && scope
            .snapshot
            .unmarked
            .as_ref()
            .is_none_or(|own| own.contains(&oid))
}

/// The rows of the names that exist: all, or those whose identity or node is in `keys`.
async fn live_names(scope: &Scope, keys: Option<&[String]>) -> Result<Vec<RecordBatch>> {
    let (columns, query) = (Table::Names.columns(), sql!("questions/kernel/files"));
    scope.fetch(&columns, query, &[&keys]).await
}

/// Every file that has had a name such as `file:USER:/PATH`.
pub async fn identities(scope: &Scope, node: &str) -> Result<Vec<String>> {
    let live = live_names(scope, Some(&[node.to_owned()])).await?;
    let mut found = BTreeSet::from_iter(live.iter().flat_map(names).map(|name| name.identity));
    let mut segments = indexes::<NameIndex>(scope, |_| true);
    while let Some((_, index)) = segments.try_next().await? {
        let visible = index.find(node).filter(|name| is_visible(scope, name));
        found.extend(visible.map(|name| name.identity.clone()));
    }
    Ok(found.iter().map(ToString::to_string).collect())
}

pub fn is_file(object: &str) -> bool {
    object.starts_with("inode:")
}

/// The name that answers show for each identity.
pub struct FileNames(HashMap<Arc<str>, Name>);

impl FileNames {
    pub async fn all(scope: &Scope) -> Result<Self> {
        let (mut shown, memory) = (Self(HashMap::new()), scope.reserve("file names"));
        for name in live_names(scope, None).await?.iter().flat_map(names) {
            shown.offer(&name, &memory)?;
        }
        let mut segments = indexes::<NameIndex>(scope, |_| true);
        while let Some((_, index)) = segments.try_next().await? {
            for name in index.names.iter().filter(|name| is_visible(scope, name)) {
                shown.offer(name, &memory)?;
            }
        }
        Ok(shown)
    }

    pub async fn of(scope: &Scope, identities: &[String]) -> Result<Self> {
        let (mut shown, memory) = (Self(HashMap::new()), scope.reserve("file names"));
        if identities.is_empty() {
            return Ok(shown);
        }
        for rows in live_names(scope, Some(identities)).await? {
            names(&rows).try_for_each(|name| shown.offer(&name, &memory))?;
        }
        let cutoff = |identity: &String| {
            shown
                .0
                .get(identity.as_str())
                .map_or(i64::MIN, Name::cutoff)
        };
        let mut cutoffs = Vec::from_iter(identities.iter().map(cutoff));
        let mut segments = indexes::<NameIndex>(scope, |_| true);
        while let Some((_, index)) = segments.try_next().await? {
            for (identity, cutoff) in identities.iter().zip(&mut cutoffs) {
                if index.last_named_at < *cutoff {
                    continue;
                }
                for name in index.find(identity).filter(|name| is_visible(scope, name)) {
                    shown.offer(name, &memory)?;
                    *cutoff = name.cutoff().max(*cutoff);
                }
            }
        }
        Ok(shown)
    }

    fn offer(&mut self, name: &Name, memory: &MemoryReservation) -> Result<()> {
        match self.0.get_mut(&name.identity) {
            Some(best) if name < best => *best = name.clone(),
            Some(_) => {}
            None => {
                memory.try_grow(NAME_BYTES + name.node.len())?;
                self.0.insert(name.identity.clone(), name.clone());
            }
        }
        Ok(())
    }

    /// Returns any object but a known file as it is.
    pub fn show<'a>(&'a self, object: &'a str) -> &'a str {
        let name = is_file(object).then(|| self.0.get(object)).flatten();
        name.map_or(object, |name| &name.node)
    }

    /// The SQL function `file_name(object)`.
    pub fn into_function(self) -> ScalarUDF {
        text_function(
            "file_name",
            DataType::Utf8View,
            move |objects: &StringViewArray| match objects.iter().flatten().any(is_file) {
                true => texts(objects.iter().map(|object| Some(self.show(object?)))),
                false => Arc::new(objects.clone()),
            },
        )
    }
}
