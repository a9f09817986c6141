//! Fits a page into a window. All text is escaped here, so that none can act on the terminal.

use dbos_text::escape;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

const GAP: &str = "  ";
/// A column of text is not narrowed below this width.
const COLUMN_MIN: usize = 16;
/// The rows that an inventory gets for each row of another table.
const INVENTORY_SHARE: usize = 4;

#[derive(Clone, Copy)]
pub struct Size {
    pub columns: usize,
    pub rows: usize,
}

impl Default for Size {
    fn default() -> Self {
        Self {
            columns: 80,
            rows: 24,
        }
    }
}

#[derive(Clone, Copy)]
pub enum Style {
    Plain,
    Heading,
    Alert,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Align {
    Left,
    Right,
}

#[derive(Clone)]
pub struct Line {
    pub style: Style,
    pub text: String,
}

impl Line {
    pub fn new(style: Style, text: &str) -> Self {
        let text = printable(text);
        Self { style, text }
    }
}

pub struct Table {
    pub columns: Vec<(&'static str, Align)>,
    pub rows: Vec<(Style, Vec<String>)>,
    /// Its last row matters as much as its first. It gets more of a small window, and says how
    /// many rows are hidden.
    pub is_inventory: bool,
}

pub struct Page {
    pub head: Vec<Line>,
    pub tables: Vec<Table>,
}

/// The lines of the page. Empty tables are left out, and the others share the window's rows.
pub fn fit(page: &Page, size: Size) -> Vec<Line> {
    let tables: Vec<&Table> = page.tables.iter().filter(|t| !t.rows.is_empty()).collect();
    // Each table has an empty line and its headings above its rows.
    let room = size.rows.saturating_sub(page.head.len() + 2 * tables.len());
    let mut lines = page.head.clone();
    for (table, rows) in tables.iter().zip(share(room, &tables)) {
        lines.push(Line::new(Style::Plain, ""));
        lines.extend(table.lines(rows, size.columns));
    }
    lines.truncate(size.rows);
    for line in &mut lines {
        line.text = cut(&line.text, size.columns);
    }
    lines
}

/// Deals out `room` one row at a time. Every table gets at least one.
fn share(room: usize, tables: &[&Table]) -> Vec<usize> {
    let mut given = vec![1; tables.len()];
    for _ in tables.len()..room {
        let unfilled = (0..tables.len()).filter(|index| given[*index] < tables[*index].rows.len());
        let cost = |index: &usize| match tables[*index].is_inventory {
            true => given[*index],
            false => given[*index] * INVENTORY_SHARE,
        };
        match unfilled.min_by_key(cost) {
            Some(index) => given[index] += 1,
            None => break,
        }
    }
    given
}

impl Table {
    /// The headings and the first `rows` rows.
    fn lines(&self, rows: usize, width_max: usize) -> Vec<Line> {
        let headings = self.columns.iter().map(|(name, _)| name.to_string());
        let mut grid: Vec<(Style, Vec<String>)> = vec![(Style::Heading, headings.collect())];
        for (style, cells) in self.rows.iter().take(rows) {
            grid.push((*style, cells.iter().map(|cell| printable(cell)).collect()));
        }
        let widest = |column: usize| grid.iter().map(|(_, cells)| cells[column].width()).max();
        let mut widths: Vec<usize> = (0..self.columns.len()).filter_map(widest).collect();
        let total = widths.iter().sum::<usize>() + GAP.len() * (widths.len() - 1);
        for _ in width_max..total {
            match widths.iter_mut().max() {
                Some(width) if *width > COLUMN_MIN => *width -= 1,
                _ => break,
            }
        }
        let line = |(style, cells): &(Style, Vec<String>)| {
            let cells = cells.iter().zip(&widths).zip(&self.columns);
            let cells = cells.map(|((cell, width), (_, align))| padded(cell, *width, *align));
            Line::new(*style, cells.collect::<Vec<_>>().join(GAP).trim_end())
        };
        let mut lines: Vec<Line> = grid.iter().map(line).collect();
        if self.is_inventory && rows < self.rows.len() {
            lines[0].text += &format!("{GAP}({rows} of {})", self.rows.len());
        }
        lines
    }
}

fn printable(text: &str) -> String {
    escape::line(text).replace('\t', r"\t")
}

fn padded(text: &str, width: usize, align: Align) -> String {
    let text = cut(text, width);
    let padding = " ".repeat(width.saturating_sub(text.width()));
    match align {
        Align::Left => text + &padding,
        Align::Right => padding + &text,
    }
}

/// Ends a text that is too wide with an ellipsis.
fn cut(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_string();
    }
    let mut used = 0;
    let fits = |c: &char| {
        used += c.width().unwrap_or(0);
        used < width
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostile_text_is_escaped_and_fits_every_window() {
        let table = |rows: usize| Table {
            is_inventory: false,
            columns: vec![("KEY", Align::Left), ("CALLS", Align::Right)],
            rows: vec![(Style::Plain, vec!["\x1b[2J\n\t日本".repeat(20), "7".into()]); rows],
        };
        let page = Page {
            head: vec![Line::new(Style::Heading, "title")],
            tables: vec![table(2), table(0), table(50)],
        };
        for (columns, rows) in [(1, 1), (10, 4), (41, 12), (200, 60)] {
            let lines = fit(&page, Size { columns, rows });
            assert_eq!(lines.len(), rows.min(57));
            assert!(lines.iter().all(|line| line.text.width() <= columns));
            assert!(!lines.iter().any(|l| l.text.contains(char::is_control)));
        }
        let row = &fit(&page, Size::default())[3].text;
        assert!(row.starts_with(r"\x1B[2J\n\t日本") && row.ends_with(" 7"));
    }
}
