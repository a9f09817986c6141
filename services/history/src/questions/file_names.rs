//! Translates between the inodes and the paths of files, as `provenance.file_names` does.

use std::cmp::Reverse;
use std::sync::Arc;

use anyhow::Result;
use datafusion::arrow::array::{Array, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::HashMap;
use datafusion::logical_expr::ScalarUDF;
use futures::TryStreamExt;

use super::cache::{Index, indexes};
use super::scope::Scope;
use crate::archive::columns::{Text, numbers, text_function, texts};
use crate::archive::derive::is_hidden;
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
        Self { names, by_key }
    }

    fn bytes(&self) -> usize {
        self.names
            .iter()
            .map(|name| NAME_BYTES + 2 * name.node.len())
            .sum()
    }
}

/// Visits the names that the caller may see: all, or those whose identity or node is in `keys`.
async fn each_name(
    scope: &Scope,
    keys: Option<&[String]>,
    mut visit: impl FnMut(&Name) -> Result<()> + Send,
) -> Result<()> {
    if keys.is_some_and(<[_]>::is_empty) {
        return Ok(());
    }
    let columns = Table::Names.columns();
    for rows in scope
        .fetch(&columns, sql!("questions/kernel/files"), &[&keys])
        .await?
    {
        names(&rows).try_for_each(|name| visit(&name))?;
    }
    let mut segments = indexes::<NameIndex>(scope, |_| true);
    while let Some((_, index)) = segments.try_next().await? {
        let numbers: Vec<usize> = match keys {
            Some(keys) => keys
                .iter()
                .filter_map(|key| index.by_key.get(key.as_str()))
                .flatten()
                .copied()
                .collect(),
            None => (0..index.names.len()).collect(),
        };
        for name in numbers.into_iter().map(|number| &index.names[number]) {
            let (oid, Reverse(at)) = (name.table_oid, name.named_at);
            if at >= scope.args.since
                && scope.snapshot.may_see(oid, at)
                && (scope.snapshot.unmarked.as_ref()).is_none_or(|own| own.contains(&oid))
            {
                visit(name)?;
            }
        }
    }
    Ok(())
}

/// Every file that has had a name such as `file:USER:/PATH`.
pub async fn identities(scope: &Scope, node: &str) -> Result<Vec<String>> {
    let mut found = std::collections::BTreeSet::new();
    let add = |name: &Name| {
        found.insert(name.identity.to_string());
        Ok(())
    };
    each_name(scope, Some(&[node.to_owned()]), add).await?;
    Ok(found.into_iter().collect())
}

pub fn is_file(object: &str) -> bool {
    object.starts_with("inode:")
}

/// The name that answers show for each identity.
pub struct FileNames(HashMap<Arc<str>, Name>);

impl FileNames {
    /// For the given identities, or else for all.
    pub async fn load(scope: &Scope, identities: Option<&[String]>) -> Result<Self> {
        let (mut shown, memory) = (HashMap::<_, Name>::new(), scope.reserve("file names"));
        let choose = |name: &Name| {
            match shown.get_mut(&name.identity) {
                Some(best) if name < best => *best = name.clone(),
                Some(_) => {}
                None => {
                    memory.try_grow(NAME_BYTES + name.node.len())?;
                    shown.insert(name.identity.clone(), name.clone());
                }
            }
            Ok(())
        };
        each_name(scope, identities, choose).await?;
        Ok(Self(shown))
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
