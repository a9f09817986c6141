//! The text diff of a file: its content at the base against its content in the branch.

use std::collections::BTreeMap;
use std::time::Duration;

use similar::{ChangeTag, DiffableStr, TextDiff};
use tokio_postgres::{Client, Error};

/// A larger file has no text diff.
pub const BYTES_MAX: i64 = 1 << 20;
/// After this time, the diff is still right but may not be the shortest.
pub(crate) const SEARCH_TIME_MAX: Duration = Duration::from_millis(500);
pub const CONTENT: &str = include_str!("../sql/content.sql");

/// The file as `client` sees it. A missing file is empty. None if it is too large, or not text.
pub async fn read(client: &Client, user: &str, path: &str) -> Result<Option<String>, Error> {
    let (parent, name) = path.rsplit_once('/').unwrap_or_default();
    let parent = if parent.is_empty() { "/" } else { parent };
    let blocks = client
        .query(CONTENT, &[&user, &parent, &name, &BYTES_MAX])
        .await?;
    let size: i64 = blocks.first().map_or(0, |row| row.get(0));
    if size > BYTES_MAX {
        return Ok(None);
    }
    let mut content = vec![0; size as usize];
    for block in &blocks {
        let (start, data): (i64, Option<&[u8]>) = (block.get(1), block.get(2));
        let places = content.iter_mut().skip(start as usize);
        places
            .zip(data.unwrap_or_default())
            .for_each(|(place, byte)| *place = *byte);
    }
    Ok(decoded(content))
}

/// None unless the content is text.
pub fn decoded(content: Vec<u8>) -> Option<String> {
    String::from_utf8(content)
        .ok()
        .filter(|text| !text.contains('\0'))
}

/// The lines as a diff counts them, with their ends.
pub fn lines(text: &str) -> Vec<&str> {
    text.tokenize_lines()
}

/// The lines of each text that differ or are within `context` lines of those. A line has its index, and
/// is marked if it differs.
pub fn differing_lines(old: &str, new: &str, context: usize) -> [BTreeMap<usize, bool>; 2] {
    let diff = TextDiff::configure()
        .timeout(SEARCH_TIME_MAX)
        .diff_lines(old, new);
    let mut sides = [BTreeMap::new(), BTreeMap::new()];
    let steps = diff.grouped_ops(context).concat();
    for change in steps.iter().flat_map(|step| diff.iter_changes(step)) {
        let differs = change.tag() != ChangeTag::Equal;
        for (side, index) in sides
            .iter_mut()
            .zip([change.old_index(), change.new_index()])
        {
            side.extend(index.map(|index| (index, differs)));
        }
    }
    sides
}

/// The hunks of a unified diff.
pub fn unified(old: &str, new: &str) -> String {
    TextDiff::configure()
        .timeout(SEARCH_TIME_MAX)
        .diff_lines(old, new)
        .unified_diff()
        .to_string()
}
