//! The character classes and word boundaries of a UTF-8 locale, after those of the GNU C library.

/// Digits other than 0 to 9 count as letters, and no-break spaces are not spaces. A definition may
/// use the classes below it.
const CLASSES: [(&str, &str); 10] = [
    ("punct", "[:graph:]--[:alnum:]"),
    ("graph", "[:print:]--[:space:]"),
    ("word", "[:alnum:]_"),
    ("alpha", "[:alnum:]--0-9"),
    ("alnum", r"\p{Alphabetic}\d"),
    ("print", r"\p{Assigned}--[\p{Cc}\u2028\u2029]"),
    ("space", r"\s--[\x85\xa0\u2007\u202f]"),
    ("cntrl", r"\p{Cc}"),
    ("lower", r"\p{Lowercase}\u01c5\u01c8\u01cb\u01f2"),
    ("upper", r"\p{Uppercase}\p{Lt}"),
];

/// Widens a translated pattern. Its literals are all escaped, so none looks like a class.
pub(super) fn widen(pattern: &str) -> String {
    let mut wide = pattern.replace("(?-u:", "(?:");
    for (name, members) in CLASSES {
        for sign in ["", "^"] {
            wide = wide.replace(&format!("[:{sign}{name}:]"), &format!("[{sign}{members}]"));
        }
    }
    wide
}
