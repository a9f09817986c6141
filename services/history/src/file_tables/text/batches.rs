//! Collects the rows of a text file into batches of bounded size.

use std::collections::HashMap;

use anyhow::Result;

use super::{Csv, Lines, members};
use crate::file_tables::description::{Description, Format};
use crate::file_tables::scan::{BATCH_BYTES, BATCH_ROWS, Sink};
use crate::file_tables::source::File;
use crate::file_tables::values::{Builder, Cell};
use crate::file_tables::{bad_file, excerpt};

/// What a cell takes in a batch beside its text, at most.
const CELL_BYTES: usize = 16;

struct Batches<'a, 'b> {
    builders: Vec<Builder<'a>>,
    rows: usize,
    bytes: usize,
    sink: Sink<'b>,
}

pub fn read(file: &File, description: &Description, sink: Sink<'_>) -> Result<()> {
    let builders = description
        .columns
        .iter()
        .map(|column| Builder::new(column, &description.options));
    let mut batches = Batches {
        builders: builders.collect::<Result<_>>()?,
        rows: 0,
        bytes: 0,
        sink,
    };
    match description.format {
        Format::Csv => batches.read_csv(file, description)?,
        _ => batches.read_jsonl(file, description)?,
    }
    batches.flush()
}

impl Batches<'_, '_> {
    fn read_csv(&mut self, file: &File, description: &Description) -> Result<()> {
        let mut csv = Csv::open(file, &description.options)?;
        let positions = description
            .columns
            .iter()
            .map(|column| csv.position(&column.name));
        let positions: Vec<Option<usize>> = positions.collect::<Result<_>>()?;
        let mut advice = "; if the row is not data, pass --skip-rows 1 or --header-line N";
        while let Some(row) = csv.next_row()? {
            let cells = positions
                .iter()
                .map(|position| position.map(|index| Cell::csv(row.field(index))));
            self.push(row.line, cells, std::mem::take(&mut advice))?;
        }
        Ok(())
    }

    fn read_jsonl(&mut self, file: &File, description: &Description) -> Result<()> {
        let names = description
            .columns
            .iter()
            .map(|column| column.name.as_str());
        let positions: HashMap<&str, usize> = names.zip(0..).collect();
        for line in Lines::open(file, &description.options)? {
            let line = line?;
            let Some(members) = members(&line)? else {
                continue;
            };
            let mut cells = vec![None; self.builders.len()];
            for member in &members {
                if let Some(index) = positions.get(&*member.key)
                    && cells[*index].replace(member.cell()).is_some()
                {
                    let message = format!(
                        "line {}: the key {} appears twice",
                        line.number,
                        excerpt(&member.key)
                    );
                    return Err(bad_file(message, "remove one of the two values"));
                }
            }
            self.push(line.number, cells.into_iter(), "")?;
        }
        Ok(())
    }

    /// Adds a row. `advice` ends the hint for a value that does not have its column's type.
    fn push<'c>(
        &mut self,
        line: u64,
        cells: impl Iterator<Item = Option<Cell<'c>>>,
        advice: &str,
    ) -> Result<()> {
        for (builder, cell) in self.builders.iter_mut().zip(cells) {
            let cell = cell.unwrap_or(Cell::csv(""));
            self.bytes += cell.text.len() + CELL_BYTES;
            if let Err(problem) = builder.push(cell) {
                return Err(problem.explain(line, builder.column, cell.text, advice));
            }
        }
        self.rows += 1;
        if self.rows == BATCH_ROWS || self.bytes >= BATCH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }
        self.bytes = 0;
        let columns = self
            .builders
            .iter_mut()
            .map(Builder::finish)
            .collect::<Result<_>>()?;
        (self.sink)(columns, std::mem::take(&mut self.rows))
    }
}
