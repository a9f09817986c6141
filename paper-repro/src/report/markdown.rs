//! Builds a page of Markdown from headings, paragraphs, lists and tables.

use crate::figures::Table;

/// Prose is wrapped at this column, so that the source of a page is readable too.
const WIDTH: usize = 100;

pub struct Page {
    pub file: &'static str,
    pub text: String,
}

impl Page {
    pub fn new(file: &'static str, title: &str) -> Self {
        let text = format!("# {title}\n");
        Self { file, text }
    }

    pub fn heading(&mut self, text: &str) {
        self.text += &format!("\n## {text}\n");
    }

    /// Adds Markdown. Text from outside this program must have passed through [`literal`].
    pub fn paragraph(&mut self, text: impl AsRef<str>) {
        self.text += &format!("\n{}\n", wrapped(text.as_ref(), ""));
    }

    /// Adds nothing if there are no items.
    pub fn list(&mut self, items: impl IntoIterator<Item = impl AsRef<str>>) {
        for (index, item) in items.into_iter().enumerate() {
            let gap = if index == 0 { "\n" } else { "" };
            self.text += &format!("{gap}* {}\n", wrapped(item.as_ref(), "  "));
        }
    }

    /// Adds nothing if there are no rows.
    pub fn table(&mut self, cells: &Table) {
        if !cells.rows.is_empty() {
            self.text += &format!("\n{}", table(cells));
        }
    }
}

/// Breaks lines only before a letter: a digit or a sign could start a list.
fn wrapped(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let fits = |line: &str| indent.len() + line.chars().count() + word.len() < WIDTH;
        match lines.last_mut() {
            Some(line) if fits(line) || !word.starts_with(char::is_alphabetic) => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.into()),
        }
    }
    lines.join(&format!("\n{indent}"))
}

pub fn table(table: &Table) -> String {
    let rule = "---|".repeat(table.head.len());
    let mut text = format!("| {} |\n|{rule}\n", table.head.join(" | "));
    for row in &table.rows {
        let cell = |cell: &String| cell.replace('|', "\\|").replace('\n', " ");
        let cells: Vec<String> = row.iter().map(cell).collect();
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

/// Escapes an error message, a version or a name, so that none of it becomes markup.
pub fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if "\\`*_[]<>&#~$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// The anchor that GitHub gives to a heading.
pub fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    anchor
}

/// Each text once, in the order of its first occurrence.
pub fn distinct(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut found = Vec::new();
    for text in texts {
        if !found.contains(&text) {
            found.push(text);
        }
    }
    found
}
