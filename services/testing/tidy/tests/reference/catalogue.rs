//! The tables, views, functions and comments that the services' SQL files and the kernel define.

use std::collections::BTreeSet;

use tidy::root;

use crate::{File, files};

const SQL_FOLDERS: [&str; 8] = [
    "scheduler/sql",
    "dbfs/sql",
    "ipc/sql",
    "services/branches/sql",
    "services/client/sql",
    "services/ops/cluster/src/install",
    "services/os/sql",
    "services/provenance/sql",
];
const KERNEL_RELATIONS: &str = "kernel-db/sql/engine/src/catalog/system.txt";
pub const KERNEL_COMMENTS: &str = "kernel-db/sql/system/src/introspect/kernel_comments.txt";

/// A table or a view. An empty text stands for a missing one, here and in a column.
#[derive(Default)]
pub struct Relation {
    pub name: String,
    pub comment: String,
    /// The file that has the comment.
    pub source: String,
    pub columns: Vec<Column>,
}

#[derive(Default)]
pub struct Column {
    pub name: String,
    /// It is unknown for a view of a service.
    pub data_type: String,
    pub comment: String,
}

#[derive(Default)]
pub struct Catalogue {
    /// Those with a comment are in the order of their comments.
    pub relations: Vec<Relation>,
    pub functions: BTreeSet<String>,
    pub described_functions: BTreeSet<String>,
}

impl Relation {
    fn column(&mut self, name: &str) -> &mut Column {
        let position = self.columns.iter().position(|column| column.name == name);
        let position = position.unwrap_or_else(|| {
            self.columns.push(Column {
                name: name.to_owned(),
                ..Column::default()
            });
            self.columns.len() - 1
        });
        &mut self.columns[position]
    }

    /// Adds the column whose name and type start `definition`.
    fn define_column(&mut self, definition: &str) {
        let mut words = definition.split([' ', ',', ';', ':']);
        let mut next = || words.find(|word| !word.is_empty()).unwrap_or_default();
        let column = self.column(next());
        column.data_type = next().to_owned();
    }
}

impl Catalogue {
    pub fn read() -> Self {
        let mut catalogue = Self::default();
        for folder in SQL_FOLDERS {
            let scripts = files(&root().join(folder), "sql");
            for script in &scripts {
                catalogue.add_definitions(&script.text);
            }
            for script in &scripts {
                catalogue.add_comments(script);
            }
        }
        catalogue.add_kernel_relations(&File::read(&root().join(KERNEL_RELATIONS)).text);
        catalogue.add_kernel_comments(&File::read(&root().join(KERNEL_COMMENTS)).text);
        catalogue
    }

    fn position(&mut self, name: &str) -> usize {
        let found = self.relations.iter().position(|other| other.name == name);
        found.unwrap_or_else(|| {
            self.relations.push(Relation {
                name: name.to_owned(),
                ..Relation::default()
            });
            self.relations.len() - 1
        })
    }

    fn relation(&mut self, name: &str) -> &mut Relation {
        let position = self.position(name);
        &mut self.relations[position]
    }

    fn describe_relation(&mut self, name: &str, comment: &str, source: &str) {
        let position = self.position(name);
        let mut relation = self.relations.remove(position);
        relation.comment = comment.to_owned();
        relation.source = source.to_owned();
        self.relations.push(relation);
    }

    /// It relies on the files' layout: a column of a new table has a line with four spaces of indent.
    fn add_definitions(&mut self, sql: &str) {
        let mut table = "";
        let mut lists_columns = false;
        for line in sql.lines() {
            if let Some(name) = name_after(line, &["CREATE", "TABLE"]) {
                table = name;
                lists_columns = true;
                self.relation(name);
            } else if let Some(name) = name_after(line, &["ALTER", "TABLE"]) {
                table = name;
            } else if let Some(name) = name_after(line, &["CREATE", "VIEW"]) {
                self.relation(name);
            } else if let Some(name) = name_after(line, &["CREATE", "FUNCTION"]) {
                self.functions.insert(name.to_owned());
            }
            lists_columns &= !line.starts_with(')');
            let indented = line.strip_prefix("    ").filter(|_| lists_columns);
            let listed = indented.filter(|rest| rest.starts_with(char::is_lowercase));
            let added = line.split("ADD COLUMN ").skip(1);
            let added = added.map(|rest| rest.trim_start_matches("IF NOT EXISTS "));
            for definition in added.chain(listed) {
                self.relation(table).define_column(definition);
            }
        }
    }

    fn add_comments(&mut self, script: &File) {
        for statement in script.text.split("COMMENT ON ").skip(1) {
            let Some((target, literal)) = statement.split_once('\'') else {
                continue;
            };
            let mut words = target.split([' ', '(', '\n']);
            let kind = words.next().unwrap_or_default();
            let name = words.next().unwrap_or_default();
            let text = unquoted(literal);
            match (kind, name.rsplit_once('.')) {
                ("TABLE" | "VIEW", _) => self.describe_relation(name, &text, &script.path),
                ("COLUMN", Some((relation, column))) => {
                    self.relation(relation).column(column).comment = text;
                }
                ("FUNCTION", _) => {
                    self.described_functions.insert(name.to_owned());
                }
                _ => {}
            }
        }
    }

    fn add_kernel_relations(&mut self, definitions: &str) {
        let mut relation = "";
        for line in definitions.lines() {
            if !line.starts_with(' ') {
                relation = line.split(' ').next().unwrap_or_default();
            } else if relation.starts_with("dbos.") {
                for definition in line.split_whitespace() {
                    self.relation(relation).define_column(definition);
                }
            }
        }
    }

    fn add_kernel_comments(&mut self, comments: &str) {
        let mut relation = "";
        let lines = comments.lines().filter(|line| !line.starts_with('#'));
        for (name, text) in lines.filter_map(|line| line.split_once(": ")) {
            if name.starts_with(' ') {
                let column = self.relation(relation).column(name.trim_start());
                assert!(!column.data_type.is_empty(), "{relation} lacks{name}");
                column.comment = text.to_owned();
            } else {
                relation = name;
                self.describe_relation(name, text, KERNEL_COMMENTS);
            }
        }
    }
}

/// The word after `keywords`, if they start the line. `OR REPLACE` and `IF NOT EXISTS` do not count.
fn name_after<'a>(line: &'a str, keywords: &[&str]) -> Option<&'a str> {
    const FILLERS: [&str; 6] = ["", "OR", "REPLACE", "IF", "NOT", "EXISTS"];
    let mut words = line
        .split([' ', '('])
        .filter(|word| !FILLERS.contains(word));
    let has_keywords = keywords.iter().all(|word| words.next() == Some(*word));
    words.next().filter(|_| has_keywords)
}

/// The value of the string constant that `rest` continues after its first quote, on one line.
fn unquoted(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((part, after)) = rest.split_once('\'') {
        text += part;
        // SQL joins two constants that have only white space between them.
        let Some(next) = after.trim_start().strip_prefix('\'') else {
            break;
        };
        if after.starts_with('\'') {
            text.push('\'');
        }
        rest = next;
    }
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn columns_and_comments_are_read_from_the_text() {
    let sql = "CREATE TABLE IF NOT EXISTS s.t (\n    a int4 NOT NULL,  -- b\n    PRIMARY KEY (a)\n);\n\
               ALTER TABLE s.t\n    ADD COLUMN IF NOT EXISTS c text[];\n\
               COMMENT ON COLUMN s.t.c IS\n    'It''s; '\n    'long.';\n";
    let mut catalogue = Catalogue::default();
    catalogue.add_definitions(sql);
    catalogue.add_comments(&File {
        path: String::new(),
        text: sql.to_owned(),
    });
    let columns = catalogue.relations[0].columns.iter();
    let found = columns.map(|column| [&column.name, &column.data_type, &column.comment]);
    let expected = [["a", "int4", ""], ["c", "text[]", "It's; long."]];
    assert_eq!(Vec::from_iter(found), expected);
}
