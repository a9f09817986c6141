//! Translates the kernel's regular expressions for DataFusion, which uses the crate `regex`.

use datafusion::error::Result;

use super::conversions::Letters;
use super::refusal;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Usage {
    pub letters: Letters,
    pub ignores_case: bool,
    /// The result depends on which text matches.
    pub replaces: bool,
}

fn refuse(what: &str) -> Result<String> {
    let what = format!("{what} in this regular expression");
    Err(refusal(&what, "match it in a view of the kernel"))
}

pub fn translate(pattern: &str, usage: Usage) -> Result<String> {
    let is_ascii = usage.letters == Letters::Ascii;
    let ignores_case = usage.ignores_case || pattern.starts_with("(?i)");
    let has_case = |c: char| !c.is_ascii() && (c.is_lowercase() || c.is_uppercase());
    if is_ascii && ignores_case && pattern.contains(has_case) {
        return refuse("ignoring the case of a letter beyond ASCII");
    }
    if !is_ascii && pattern.contains("[:") {
        return refuse("a class such as [:alpha:]");
    }
    // A dot also matches the end of a line.
    let mut translated = "(?s)".to_owned();
    let mut rest = pattern.chars();
    while let Some(c) = rest.next() {
        let starts = |prefix: &str| rest.as_str().starts_with(prefix);
        match c {
            // The kernel takes the longest alternative, and DataFusion the first.
            '|' if usage.replaces => return refuse("an alternative"),
            '(' if starts("?") && !starts("?:") && !starts("?i)") => return refuse("(?"),
            '\\' => match rest.next() {
                Some(class @ ('d' | 's' | 'w' | 'D' | 'S' | 'W')) if is_ascii => {
                    translated += &ascii_class(class);
                }
                Some(own) if is_same_escape(own) => translated.extend(['\\', own]),
                other => return refuse(&format!(r"\{}", String::from_iter(other))),
            },
            _ => translated.push(c),
        }
    }
    Ok(translated)
}

fn is_same_escape(c: char) -> bool {
    "dswDSWfnrtv".contains(c) || !c.is_alphanumeric() && !"<>".contains(c)
}

fn ascii_class(class: char) -> String {
    let not = if class.is_uppercase() { "^" } else { "" };
    let name = match class.to_ascii_lowercase() {
        'd' => "digit",
        's' => "space",
        _ => "word",
    };
    format!("[[:{not}{name}:]]")
}
