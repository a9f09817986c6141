//! The generated blocks of the manual.
//!
//! The line `<!-- columns: WORDS -->` starts a block with a section for each selected relation.
//! `<!-- tables: WORDS -->` starts a list of relations that links to those sections. A word selects a
//! relation by its name, its schema, or the file that has its comment. A relation has one section: in
//! the block that names it, or else in the first one that selects it.

use std::collections::BTreeMap;

use crate::File;
use crate::catalogue::{Catalogue, Relation};

const END: &str = "<!-- Generated from the comments up to here: UPDATE_GOLDEN=1 make quick -->";
const REFERENCE: &str = "docs/reference/";

/// The first line of a block.
#[derive(Clone, Copy, PartialEq)]
struct Start<'a> {
    has_columns: bool,
    words: &'a str,
}

impl<'a> Start<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let inner = line.strip_prefix("<!-- ")?.strip_suffix(" -->")?;
        let (kind, words) = inner.split_once(": ")?;
        ["columns", "tables"].contains(&kind).then_some(Self {
            has_columns: kind == "columns",
            words,
        })
    }

    fn names(self, relation: &Relation) -> bool {
        self.words.split(' ').any(|word| word == relation.name)
    }

    fn select(self, catalogue: &Catalogue) -> Vec<&Relation> {
        let mut selected = Vec::new();
        for word in self.words.split(' ') {
            let before = selected.len();
            selected.extend(catalogue.relations.iter().filter(|relation| {
                let schema = relation.name.split_once('.').map(|(schema, _)| schema);
                let fits = word == relation.name || word == relation.source || schema == Some(word);
                fits && !relation.comment.is_empty()
            }));
            assert!(selected.len() > before, "{word} selects no relation");
        }
        selected
    }
}

/// Where the manual has the section of each relation.
pub struct Layout<'a> {
    catalogue: &'a Catalogue,
    /// By relation: the page's path and the block.
    sections: BTreeMap<&'a str, (&'a str, Start<'a>)>,
}

impl<'a> Layout<'a> {
    pub fn new(catalogue: &'a Catalogue, pages: &'a [File]) -> Self {
        let mut sections = BTreeMap::new();
        for page in pages {
            let starts = page.text.lines().filter_map(Start::parse);
            for start in starts.filter(|start| start.has_columns) {
                for relation in start.select(catalogue) {
                    let name = relation.name.as_str();
                    if start.names(relation) || !sections.contains_key(name) {
                        sections.insert(name, (page.path.as_str(), start));
                    }
                }
            }
        }
        Self {
            catalogue,
            sections,
        }
    }

    pub fn shows(&self, relation: &str) -> bool {
        self.sections.contains_key(relation)
    }

    /// The page with all its blocks generated again. A new block needs only its first line.
    pub fn renew(&self, page: &File) -> String {
        let lines: Vec<&str> = page.text.lines().collect();
        let mut text = String::new();
        let mut heading_level = 1;
        let mut next = 0;
        while let Some(line) = lines.get(next) {
            next += 1;
            text += &format!("{line}\n");
            if line.starts_with("##") {
                heading_level = line.len() - line.trim_start_matches('#').len();
            }
            let Some(start) = Start::parse(line) else {
                continue;
            };
            let rest = lines[next..].iter();
            let mut before_another = rest.take_while(|line| Start::parse(line).is_none());
            let end = before_another.position(|line| *line == END);
            next += end.map_or(0, |end| end + 1);
            let mut relations = start.select(self.catalogue);
            if start.has_columns {
                let here = (page.path.as_str(), start);
                relations.retain(|relation| self.sections[relation.name.as_str()] == here);
                for relation in relations {
                    text += &section(relation, heading_level + 1);
                }
            } else {
                text += "\n| Table or view | Content |\n|---|---|\n";
                text.extend(relations.iter().map(|relation| self.summary(relation)));
            }
            text += &format!("\n{END}\n");
        }
        text
    }

    /// A row with the first sentence of the comment. Its link is for a page directly in the reference.
    fn summary(&self, relation: &Relation) -> String {
        let name = relation.name.as_str();
        let page = self.sections.get(name).map_or("", |(page, _)| page);
        let page = page.trim_start_matches(REFERENCE);
        let anchor = name.replace('.', "");
        let sentence = relation.comment.split_inclusive(". ").next();
        let sentence = cell(sentence.unwrap_or_default().trim_end());
        format!("| [`{name}`]({page}#{anchor}) | {sentence} |\n")
    }
}

fn section(relation: &Relation, level: usize) -> String {
    let columns = &relation.columns;
    let has_types = columns.iter().all(|column| !column.data_type.is_empty());
    let hashes = "#".repeat(level);
    let mut text = format!("\n{hashes} `{}`\n\n{}\n\n", relation.name, relation.comment);
    text += if has_types {
        "| Column | Type | Meaning |\n|---|---|---|\n"
    } else {
        "| Column | Meaning |\n|---|---|\n"
    };
    for column in columns {
        text += &format!("| `{}` |", column.name);
        if has_types {
            text += &format!(" `{}` |", column.data_type);
        }
        text += &format!(" {} |\n", cell(&column.comment));
    }
    text
}

fn cell(text: &str) -> String {
    text.replace('|', r"\|")
}
