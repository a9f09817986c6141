//! The files in a diff. JSON has a row for each. The text folds the entries that have only moved with
//! their directory, and those that were written again with the same bytes. It only counts the
//! entries of `folded` directories.

use std::collections::HashMap;

use branches::folding::Kind;
use branches::listing::{field, is_at_or_below};
use branches::sides::{File, Side, Sides};
use branches::text;
use cli_console::TargetArgs;
use cli_console::output::waiting;
use dbfs::posix::Volume;
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::{Value, json};

use super::{Diff, attributes, folded, print_detail};

/// A user, and a path in the branch.
type Place = (String, String);

pub fn old_path(file: &Value) -> &str {
    file["old_path"].as_str().unwrap_or(field(file, "path"))
}

fn is_unchanged(file: &Value) -> bool {
    file["content_changed"] == false
        && attributes::changes(file).is_empty()
        && file["new_xattrs"].is_null()
}

/// The renamed directories, each with its old path.
struct Renames(HashMap<Place, String>);

impl Renames {
    fn of(files: &[Value]) -> Self {
        let renamed = files
            .iter()
            .filter(|file| file["action"] == "renamed" && file["type"] == "directory");
        Self(
            renamed
                .map(|file| (place(file), old_path(file).to_owned()))
                .collect(),
        )
    }

    /// The highest directory with which the entry has moved.
    fn carrier(&self, file: &Value) -> Option<Place> {
        let mut new = field(file, "path");
        let mut old = file["old_path"].as_str()?;
        let mut carrier = None;
        while let Some(((new_parent, new_name), (old_parent, old_name))) =
            new.rsplit_once('/').zip(old.rsplit_once('/'))
        {
            let parent = (field(file, "user_name").to_owned(), new_parent.to_owned());
            if new_name != old_name || self.0.get(&parent).is_none_or(|from| from != old_parent) {
                break;
            }
            carrier = Some(parent);
            new = new_parent;
            old = old_parent;
        }
        carrier
    }
}

fn place(file: &Value) -> Place {
    (
        field(file, "user_name").to_owned(),
        field(file, "path").to_owned(),
    )
}

impl Diff<'_> {
    pub(super) async fn files(&self, mut files: Vec<Value>, target: &TargetArgs) -> Result<usize> {
        files.retain(|file| {
            let paths = [field(file, "path"), old_path(file)];
            let is_wanted = |wanted: &String| paths.iter().any(|path| is_at_or_below(path, wanted));
            self.only.is_empty() || self.only.iter().any(is_wanted)
        });
        if files.is_empty() {
            return Ok(0);
        }
        let mut sides = Sides::open(self.client, target, self.branch).await?;
        let examine = async {
            let kinds = folded::kinds(&files, self.only, &mut sides).await?;
            let uncompared = self.compare(&mut files, &kinds, &mut sides).await?;
            Result::<_>::Ok((kinds, uncompared))
        };
        let examined = waiting("comparing files", examine).await;
        sides.close().await;
        let (kinds, uncompared) = examined?;
        let count = files.len();
        self.print_files(files, &kinds);
        if self.limit > 0 {
            self.print_rest(self.limit.saturating_add(uncompared), "text diffs");
        }
        Ok(count)
    }

    /// Fills in `content_changed` and `diff`, for source files first. Returns the number of the files
    /// beyond the limit.
    async fn compare(
        &self,
        files: &mut [Value],
        kinds: &[Kind],
        sides: &mut Sides,
    ) -> Result<usize> {
        let mut shown = 0;
        let mut uncompared = 0;
        let mut files = Vec::from_iter(files.iter_mut().zip(kinds));
        files.sort_by_key(|(_, kind)| **kind != Kind::Source);
        for (file, kind) in files {
            if !self.as_json && matches!(kind, Kind::Folded(_)) {
                continue;
            }
            if file["content_changed"].is_null() {
                let trees = sides.of(field(file, "user_name")).await?;
                file["content_changed"] = json!(!has_same_bytes(file, &trees).await?);
            }
            if !has_new_content(file) {
                let has_diff = file["type"] != "directory" && file["action"] != "attributes";
                if has_diff && shown < self.limit {
                    file["diff"] = json!("");
                }
            } else if *kind == Kind::Bookkeeping && !self.as_json {
                // Naming the file shows its text.
            } else if shown == self.limit {
                uncompared += 1;
            } else {
                let diff = text_diff(file, sides).await?;
                shown += usize::from(diff.as_ref().is_some_and(|diff| !diff.is_empty()));
                file["diff"] = json!(diff);
            }
        }
        Ok(uncompared)
    }

    fn print_files(&self, files: Vec<Value>, kinds: &[Kind]) {
        if self.as_json {
            return files.iter().for_each(|file| self.print("file", file, ""));
        }
        let folded_lines = folded::lines(files.iter().zip(kinds));
        let listed = files
            .into_iter()
            .zip(kinds)
            .filter(|(_, kind)| !matches!(kind, Kind::Folded(_)));
        let files = &Vec::from_iter(listed.map(|(file, _)| file));
        let renames = Renames::of(files);
        let mut carried: HashMap<Place, usize> = HashMap::new();
        for carrier in files.iter().filter_map(|file| renames.carrier(file)) {
            *carried.entry(carrier).or_default() += 1;
        }
        let mut rewritten = 0;
        for file in files {
            let is_carried = renames.carrier(file).is_some();
            if is_unchanged(file) && (is_carried || file["action"] == "modified") {
                rewritten += usize::from(!is_carried);
                continue;
            }
            self.print("file", file, &described(file, carried.get(&place(file))));
            attributes::xattr_lines(file)
                .iter()
                .for_each(|line| print_detail(line));
            field(file, "diff")
                .split_terminator('\n')
                .for_each(print_detail);
        }
        for line in folded_lines {
            self.print("folded", &Value::Null, &line);
        }
        if rewritten > 0 {
            println!("{rewritten} more entries were written again, and differ only in their times");
        }
    }
}

fn has_new_content(file: &Value) -> bool {
    file["type"] != "directory" && file["content_changed"] == true
}

async fn has_same_bytes(file: &Value, [base, branch]: &[Volume; 2]) -> Result<bool> {
    let (old, new) = tokio::try_join!(base.find(old_path(file)), branch.find(field(file, "path")))?;
    let Some((old, new)) = old.as_ref().zip(new.as_ref()) else {
        return Ok(false);
    };
    File::new(base, old)
        .has_bytes_of(File::new(branch, new))
        .await
}

/// None unless both sides are text or missing.
async fn text_diff(file: &Value, sides: &mut Sides) -> Result<Option<String>> {
    let user = field(file, "user_name");
    let mut texts = [String::new(), String::new()];
    let paths = [
        ("old_size", old_path(file)),
        ("new_size", field(file, "path")),
    ];
    for (side, (size, path)) in [Side::Base, Side::Branch].into_iter().zip(paths) {
        if file[size].is_null() {
            continue;
        }
        let volume = sides.tree(side, user).await?;
        if let Some(inode) = volume
            .find(path)
            .await?
            .filter(|inode| !inode.is_directory())
        {
            let Some(text) = File::new(&volume, &inode).text().await? else {
                return Ok(None);
            };
            texts[side as usize] = text;
        }
    }
    Ok(Some(text::unified(&texts[0], &texts[1])))
}

/// `carried` counts the entries that have moved with a directory.
fn described(file: &Value, carried: Option<&usize>) -> String {
    let path = |name| escape::bytes(&dbfs::posix::name::decode(field(file, name)));
    let mut facts = vec![match field(file, "action") {
        "renamed" if has_new_content(file) => {
            format!("renamed from {} and modified", path("old_path"))
        }
        "renamed" => format!("renamed from {}", path("old_path")),
        "modified" if file["content_changed"] == false => "attributes changed".to_owned(),
        "attributes" => "attributes changed".to_owned(),
        other => other.to_owned(),
    }];
    facts.extend(carried.map(|count| format!("with {count} entries")));
    if file["type"] != "directory" {
        facts.push(
            match (file["old_size"].as_i64(), file["new_size"].as_i64()) {
                (Some(old), Some(new)) if old != new => format!("{old} to {new} bytes"),
                (old, new) => format!("{} bytes", new.or(old).unwrap_or(0)),
            },
        );
    }
    facts.extend(attributes::changes(file));
    format!(
        "{} {} of {}: {}",
        field(file, "type"),
        path("path"),
        field(file, "user_name"),
        facts.join(", ")
    )
}
