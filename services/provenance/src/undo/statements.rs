//! The statements that read and write batches of rows. A batch is one text array per column.

use std::collections::BTreeSet;

use tokio_postgres::{Client, Row, types::ToSql};

use super::change::Image;
use super::table::{Reference, Table};

/// Rows of one table. All have the same columns in `find`, and in `set`.
pub struct Batch<'a> {
    pub table: &'a Table,
    /// The values that find each row, and those to write.
    pub rows: Vec<&'a (Image, Image)>,
}

fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn join(parts: impl Iterator<Item = String>, separator: &str) -> String {
    parts.collect::<Vec<_>>().join(separator)
}

/// Blocks the writers of the tables, and of those that their foreign keys could change.
pub fn lock(tables: &[Table]) -> String {
    let references = tables.iter().flat_map(|table| &table.references);
    let mut names: BTreeSet<&String> = references.map(|reference| &reference.table).collect();
    names.extend(tables.iter().map(|table| &table.name));
    let names = join(names.into_iter().cloned(), ", ");
    format!("LOCK TABLE {names} IN EXCLUSIVE MODE; SET CONSTRAINTS ALL DEFERRED")
}

impl Batch<'_> {
    pub async fn run(&self, client: &Client, sql: &str) -> Result<Vec<Row>, tokio_postgres::Error> {
        let mut arrays: Vec<Vec<Option<&str>>> = Vec::new();
        for (find, set) in &self.rows {
            arrays.resize_with(find.len() + set.len(), Vec::new);
            for (array, value) in arrays.iter_mut().zip(find.values().chain(set.values())) {
                array.push(value.as_deref());
            }
        }
        let params: Vec<&(dyn ToSql + Sync)> = arrays.iter().map(|array| array as _).collect();
        client.query(sql, &params).await
    }

    fn found_by(&self) -> impl Iterator<Item = usize> {
        self.rows[0].0.keys().copied()
    }

    fn written(&self) -> impl Iterator<Item = usize> {
        self.rows[0].1.keys().copied()
    }

    fn name(&self, at: usize) -> String {
        quote(&self.table.columns[at].name)
    }

    fn value(&self, at: usize) -> String {
        format!("i.s{at}::{}", self.table.columns[at].base_type)
    }

    /// The type that gives a captured value the form in which the table has it now.
    fn compared_type(&self, at: usize) -> &str {
        let column = &self.table.columns[at];
        if self.table.was_altered {
            &column.full_type
        } else {
            &column.base_type
        }
    }

    /// The batch as the relation `i`, with the row number `n`.
    fn input(&self) -> String {
        let find = self.found_by().map(|at| format!("f{at}"));
        let names: Vec<String> = find
            .chain(self.written().map(|at| format!("s{at}")))
            .collect();
        let arrays = join((1..=names.len()).map(|n| format!("${n}::text[]")), ", ");
        format!(
            "unnest({arrays}) WITH ORDINALITY AS i({}, n)",
            names.join(", ")
        )
    }

    /// True if the row `alias` is that of `i`. Other columns than the key are compared as text,
    /// because not every type has an equality.
    fn matches(&self, alias: &str) -> String {
        let columns = &self.table.columns;
        let (keys, others): (Vec<_>, Vec<_>) = self.found_by().partition(|at| columns[*at].is_key);
        let equal = |at: usize| {
            format!(
                "{alias}.{} = i.f{at}::{}",
                self.name(at),
                columns[at].base_type
            )
        };
        let mut conditions: Vec<String> = keys.into_iter().map(equal).collect();
        if !others.is_empty() {
            let current = others
                .iter()
                .map(|at| format!("{alias}.{}::text", self.name(*at)));
            let given = others
                .iter()
                .map(|at| format!("i.f{at}::{}::text", self.compared_type(*at)));
            let (current, given) = (join(current, ", "), join(given, ", "));
            conditions.push(format!("ARRAY[{current}]::text = ARRAY[{given}]::text"));
        }
        conditions.join(" AND ")
    }

    /// As [`Batch::matches`] for the table `t` that a statement writes. Its join alone would scan it.
    fn target(&self) -> String {
        let (input, matches, columns) = (self.input(), self.matches("t"), &self.table.columns);
        if !self.table.has_key() {
            return matches;
        }
        let own = join(
            self.found_by().map(|at| format!("t.{}", self.name(at))),
            ", ",
        );
        let given = self
            .found_by()
            .map(|at| format!("i.f{at}::{}", columns[at].base_type));
        let given = join(given, ", ");
        format!("({own}) IN (SELECT {given} FROM {input}) AND {matches}")
    }

    /// The number of each row that is found, and how often.
    pub fn count(&self) -> String {
        let (input, table, matches) = (self.input(), &self.table.name, self.matches("t"));
        format!("SELECT i.n, count(*) FROM {input} JOIN {table} t ON {matches} GROUP BY i.n")
    }

    pub fn delete(&self) -> String {
        let (input, table, matches) = (self.input(), &self.table.name, self.target());
        format!("DELETE FROM {table} t USING {input} WHERE {matches}")
    }

    pub fn update(&self) -> String {
        let (input, table, matches) = (self.input(), &self.table.name, self.target());
        let set = self
            .written()
            .map(|at| format!("{} = {}", self.name(at), self.value(at)));
        let set = join(set, ", ");
        format!("UPDATE {table} t SET {set} FROM {input} WHERE {matches}")
    }

    pub fn insert(&self) -> String {
        let (input, table) = (self.input(), &self.table.name);
        let names = join(self.written().map(|at| self.name(at)), ", ");
        let values = join(self.written().map(|at| self.value(at)), ", ");
        format!(
            "INSERT INTO {table} ({names}) OVERRIDING SYSTEM VALUE SELECT {values} FROM {input}"
        )
    }

    /// As [`Batch::update`], but deletes all rows first, so that they can exchange unique values.
    pub fn replace(&self) -> String {
        let (input, table, matches) = (self.input(), &self.table.name, self.target());
        let columns = &self.table.columns;
        let stored = || (0..columns.len()).filter(|at| !columns[*at].is_generated);
        let value = |at| match self.rows[0].1.contains_key(&at) {
            true => format!("{} AS c{at}", self.value(at)),
            false => format!("t.{} AS c{at}", self.name(at)),
        };
        let names = join(stored().map(|at| self.name(at)), ", ");
        let values = join(stored().map(value), ", ");
        format!(
            "WITH gone AS (DELETE FROM {table} t USING {input} WHERE {matches} RETURNING {values}) \
             INSERT INTO {table} ({names}) OVERRIDING SYSTEM VALUE SELECT * FROM gone"
        )
    }

    /// True if an update sets a column that the foreign key refers to.
    pub fn writes_target_of(&self, reference: &Reference) -> bool {
        let mut names = self.written().map(|at| &self.table.columns[at].name);
        names.any(|name| reference.referenced.contains(name))
    }

    /// Returns a row if the foreign key's action would reach a row. With `outside`, the rows of
    /// the batch itself do not count.
    pub fn referenced(&self, reference: &Reference, outside: bool) -> String {
        let (input, table, matches) = (self.input(), &self.table.name, self.matches("t"));
        let pairs = reference.columns.iter().zip(&reference.referenced);
        let linked = pairs.map(|(own, other)| format!("c.{} = t.{}", quote(own), quote(other)));
        let (child, linked) = (&reference.table, join(linked, " AND "));
        let filter = match outside && child == table {
            true => format!(
                "WHERE NOT EXISTS (SELECT 1 FROM {input} WHERE {})",
                self.matches("c")
            ),
            false => String::new(),
        };
        format!(
            "SELECT 1 FROM {input} JOIN {table} t ON {matches} JOIN {child} c ON {linked} {filter} LIMIT 1"
        )
    }
}
