//! The directories of a diff that get one line, and the order in which the other files get their text.

use std::collections::{BTreeMap, HashMap};

use branches::folding::{Folding, Kind};
use branches::listing::{field, is_at_or_below};
use branches::sides::{Side, Sides};
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::Value;

use super::files::old_path;

/// The kind of each file. A named path does not fold, and neither does a file that was moved into a
/// folded directory.
pub async fn kinds(files: &[Value], named: &[String], sides: &mut Sides) -> Result<Vec<Kind>> {
    let mut trees = HashMap::new();
    let mut kinds = Vec::new();
    for file in files {
        let user = field(file, "user_name");
        if !trees.contains_key(user) {
            // The base lacks a user that the branch has created.
            trees.insert(
                user,
                sides.tree(Side::Base, user).await.ok().map(Folding::new),
            );
        }
        let Some(Some(folding)) = trees.get_mut(user) else {
            kinds.push(Kind::Source);
            continue;
        };
        let path = field(file, "path");
        let is_directory = file["type"] == "directory";
        let kind = folding.kind(path, is_directory).await?;
        kinds.push(match &kind {
            _ if named.iter().any(|name| name == path && !is_directory) => Kind::Source,
            Kind::Folded(top)
                if named
                    .iter()
                    .any(|name| is_at_or_below(name.trim_end_matches('/'), top)) =>
            {
                Kind::Ignored
            }
            Kind::Folded(_)
                if !matches!(
                    folding.kind(old_path(file), is_directory).await?,
                    Kind::Folded(_)
                ) =>
            {
                Kind::Source
            }
            _ => kind,
        });
    }
    Ok(kinds)
}

/// One line for each folded directory.
pub fn lines<'f>(files: impl Iterator<Item = (&'f Value, &'f Kind)>) -> Vec<String> {
    let mut counts = BTreeMap::<_, BTreeMap<&str, usize>>::new();
    for (file, kind) in files {
        if let Kind::Folded(top) = kind {
            let action = match field(file, "action") {
                "attributes" => "modified",
                other => other,
            };
            let place = (field(file, "user_name"), top);
            *counts.entry(place).or_default().entry(action).or_default() += 1;
        }
    }
    let line = |((user, top), actions): ((&str, &String), BTreeMap<&str, usize>)| {
        let path = escape::bytes(&dbfs::posix::name::decode(top));
        let counts = Vec::from_iter(
            actions
                .iter()
                .map(|(action, count)| format!("{count} {action}")),
        );
        format!("folded {path} of {user}: {}", counts.join(", "))
    };
    counts.into_iter().map(line).collect()
}
