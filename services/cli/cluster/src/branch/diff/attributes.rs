//! The words for a file's changed mode, owner and extended attributes.

use std::collections::BTreeSet;

use dbos_text::escape;
use serde_json::Value;

const VALUE_CHARS_SHOWN: usize = 200;
const ACL_PREFIX: &str = "system.posix_acl_";

/// Such as "mode 600 to 644". A new entry shows only the bits that give its user's rights away.
pub fn changes(file: &Value) -> Vec<String> {
    let mut changes = Vec::new();
    if file["action"] == "created" {
        let mode = file["new_mode"]
            .as_u64()
            .filter(|mode| mode & 0o6002 != 0 && file["type"] != "symlink");
        changes.extend(mode.map(|mode| format!("mode {mode:o}")));
    } else if file["action"] != "deleted" {
        for (name, word) in [("mode", "mode"), ("uid", "owner"), ("gid", "group")] {
            let [old, new] =
                ["old", "new"].map(|side| match file[format!("{side}_{name}")].as_u64() {
                    Some(mode) if name == "mode" => format!("{mode:o}"),
                    Some(id) => id.to_string(),
                    None => "unset".to_owned(),
                });
            changes.extend((old != new).then(|| format!("{word} {old} to {new}")));
        }
    }
    changes
}

/// A line for each old and each new value.
pub fn xattr_lines(file: &Value) -> Vec<String> {
    let sides = [('-', &file["old_xattrs"]), ('+', &file["new_xattrs"])];
    let objects = sides.iter().filter_map(|(_, side)| side.as_object());
    let names: BTreeSet<&String> = objects.flat_map(|side| side.keys()).collect();
    let mut lines = Vec::new();
    for name in names {
        if file["old_xattrs"][name] == file["new_xattrs"][name] || file["action"] == "deleted" {
            continue;
        }
        for (sign, side) in sides {
            if let Some(stored) = side[name].as_str() {
                let value = hex::decode(stored.trim_start_matches("\\x")).unwrap_or_default();
                let acl = name.starts_with(ACL_PREFIX).then(|| acl(&value)).flatten();
                let shown =
                    acl.unwrap_or_else(|| format!("{:.VALUE_CHARS_SHOWN$}", escape::bytes(&value)));
                lines.push(format!("{sign} attribute {name}: {shown}"));
            }
        }
    }
    lines
}

/// An access control list in the notation of `setfacl`. Linux stores a version, and then a tag,
/// permissions and an id for each entry.
fn acl(value: &[u8]) -> Option<String> {
    let (entries, []) = value.get(4..)?.as_chunks::<8>() else {
        return None;
    };
    let shown = entries.iter().map(|&[tag, _, permissions, _, a, b, c, d]| {
        let id = u32::from_le_bytes([a, b, c, d]);
        let subject = match tag {
            0x01 => "user:".to_owned(),
            0x02 => format!("user:{id}"),
            0x04 => "group:".to_owned(),
            0x08 => format!("group:{id}"),
            0x10 => "mask:".to_owned(),
            0x20 => "other:".to_owned(),
            _ => return None,
        };
        let letters = [(4, 'r'), (2, 'w'), (1, 'x')]
            .map(|(bit, letter)| if permissions & bit == 0 { '-' } else { letter });
        Some(format!("{subject}:{}", String::from_iter(letters)))
    });
    Some(shown.collect::<Option<Vec<_>>>()?.join(","))
}
