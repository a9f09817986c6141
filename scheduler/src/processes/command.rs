//! A process's command line as one line of text, without the passwords of URLs.

use std::io::Read;

/// More than is kept, so that the cut hides no end of a password from `masked`.
const READ_BYTES_MAX: u64 = 64 << 10;
const KEPT_BYTES_MAX: usize = 1024;
const MASK: &str = "***";
const PARAMETER: &str = "password=";

/// `None` for a process that has ended.
pub fn of(pid: i32) -> Option<String> {
    let file = std::fs::File::open(format!("/proc/{pid}/cmdline")).ok()?;
    let mut bytes = Vec::new();
    file.take(READ_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(shown(&bytes)).filter(|text| !text.is_empty())
}

fn shown(arguments: &[u8]) -> String {
    let arguments = arguments
        .split(|byte| *byte == 0)
        .map(dbos_text::escape::bytes);
    let joined = Vec::from_iter(arguments).join(" ");
    let words = joined.trim_end().split_inclusive(char::is_whitespace);
    let mut text = String::from_iter(words.map(masked)).replace('\n', r"\n");
    if text.len() > KEPT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(KEPT_BYTES_MAX));
        text += "...";
    }
    text
}

/// Masks the password before the host of a URL, and the value of a parameter `password`. `word` may end
/// with a space.
fn masked(word: &str) -> String {
    let mut word = word.to_owned();
    let user = word.find("://").map(|scheme| scheme + "://".len());
    let password = user.and_then(|user| Some(user + word[user..].find(':')? + 1));
    if let Some(start) = password
        && let Some(length) = word[start..].rfind('@')
    {
        word.replace_range(start..start + length, MASK);
    }
    if let Some(name) = word.to_ascii_lowercase().find(PARAMETER) {
        let end = word.trim_end().len();
        word.replace_range(name + PARAMETER.len()..end, MASK);
    }
    word
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stays_text_and_has_no_password() {
        for (arguments, expected) in [
            (&b"sleep\x005\0"[..], "sleep 5"),
            (b"a\xff\0\x1b[2J\nb\0", r"a\xFF \x1B[2J\nb"),
            (
                b"psql\0postgres://ann:s@/3@h:1/d\0-c",
                "psql postgres://ann:***@h:1/d -c",
            ),
            (
                b"sh\0-c\0x a://u:p@h\ny b://v:q@h",
                r"sh -c x a://u:***@h\ny b://v:***@h",
            ),
            (
                b"x\0http://h:80/?Password=s&a=1\0y",
                "x http://h:80/?Password=*** y",
            ),
            (
                b"x\0host=h password=s user=u",
                "x host=h password=*** user=u",
            ),
            (b"curl\0http://h:80/a", "curl http://h:80/a"),
        ] {
            assert_eq!(shown(arguments), expected);
        }
        let long = format!("{} a://u:{}@h", "é".repeat(500), "s".repeat(100));
        assert!(shown(long.as_bytes()).ends_with("a://u:***@h"));
        assert_eq!(shown("é".repeat(600).as_bytes()).len(), KEPT_BYTES_MAX + 3);
    }
}
