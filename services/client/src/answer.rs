//! What a server answered, in memory of its own: what the read cache keeps, and what the
//! lean connection returns.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio_postgres::Row;
use tokio_postgres::types::{FromSql, Type};

use crate::error::{Error, Result};

/// Rows as a server gave them.
#[derive(Clone)]
pub struct Rows {
    types: Arc<[Type]>,
    /// All values of all rows.
    body: Bytes,
    /// Where each value is in `body`, row by row; None: NULL.
    cells: Vec<Cell>,
}

pub(crate) type Cell = Option<(u32, u32)>;

impl Rows {
    pub(crate) fn new(types: Arc<[Type]>, body: Bytes, cells: Vec<Cell>) -> Self {
        Self { types, body, cells }
    }

    /// All columns but the last `hidden` ones.
    pub(crate) fn copy(rows: &[Row], hidden: usize) -> Result<Self> {
        let columns = rows.first().map_or(&[][..], |row| row.columns());
        let shown = columns.len().saturating_sub(hidden);
        let (mut body, mut cells) = (Vec::new(), Vec::new());
        for row in rows {
            for column in 0..shown {
                let Raw(value) = crate::rows::field(row, column)?;
                let Some(value) = value else {
                    cells.push(None);
                    continue;
                };
                let from = body.len();
                body.extend_from_slice(value);
                let place = |at: usize| u32::try_from(at).map_err(|_| too_large());
                cells.push(Some((place(from)?, place(body.len())?)));
            }
        }
        cells.shrink_to_fit();
        Ok(Self {
            types: columns[..shown].iter().map(|c| c.type_().clone()).collect(),
            body: body.into(),
            cells,
        })
    }

    /// A result of a standing call: the length and the binary form of each value, row by row.
    pub(crate) fn of_pushed(types: &Arc<[Type]>, body: Bytes) -> Result<Self> {
        let end = u32::try_from(body.len()).map_err(|_| too_large())?;
        let mut rest = &body[..];
        let mut cells = Vec::with_capacity(types.len());
        while let Some((length, after)) = rest.split_first_chunk() {
            let length = u32::try_from(i32::from_be_bytes(*length)).ok();
            let from = end - after.len() as u32;
            let after = after.get(length.unwrap_or(0) as usize..);
            rest = after.ok_or_else(|| unexpected("a value is cut short"))?;
            cells.push(length.map(|length| (from, from + length)));
        }
        if !rest.is_empty() || !cells.len().is_multiple_of(types.len()) {
            return Err(unexpected("a row is cut short"));
        }
        Ok(Self::new(Arc::clone(types), body, cells))
    }

    pub(crate) fn has_same_values(&self, other: &Self) -> bool {
        self.values().eq(other.values())
    }

    fn values(&self) -> impl Iterator<Item = Option<&[u8]>> {
        let value = |(from, to): (u32, u32)| &self.body[from as usize..to as usize];
        self.cells.iter().map(move |cell| cell.map(value))
    }

    /// One row of one bytea.
    pub(crate) fn of_bytes(value: &[u8]) -> Result<Self> {
        let length = u32::try_from(value.len()).map_err(|_| too_large())?;
        Ok(Self {
            types: [Type::BYTEA].into(),
            body: Bytes::copy_from_slice(value),
            cells: [Some((0, length))].into(),
        })
    }

    /// Number of rows.
    pub fn len(&self) -> usize {
        // Without a row there are no types.
        self.cells.len().checked_div(self.types.len()).unwrap_or(0)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A value of a row, both from 0. An error if it is of another type, or there is no such row or column.
    #[inline]
    pub fn field<'a, T: FromSql<'a>>(&'a self, row: usize, column: usize) -> Result<T> {
        let (kind, cell) = self.cell(row, column)?;
        if !T::accepts(kind) {
            return Err(of_other_type(kind));
        }
        let value = cell.map(|(from, to)| &self.body[from as usize..to as usize]);
        T::from_sql_nullable(kind, value).map_err(|error| unexpected(&error.to_string()))
    }

    /// As [`Rows::field`], of a bytea, without copying it: all the rows stay in memory as long as it does. `None`: NULL.
    pub fn bytes(&self, row: usize, column: usize) -> Result<Option<Bytes>> {
        let (kind, cell) = self.cell(row, column)?;
        if *kind != Type::BYTEA {
            return Err(of_other_type(kind));
        }
        Ok(cell.map(|(from, to)| self.body.slice(from as usize..to as usize)))
    }

    #[inline]
    fn cell(&self, row: usize, column: usize) -> Result<(&Type, Cell)> {
        let kind = self.types.get(column);
        let cell = self.cells.get(row * self.types.len() + column);
        kind.zip(cell.copied())
            .ok_or_else(|| unexpected("no such row or column"))
    }

    /// Bytes of memory.
    pub(crate) fn size(&self) -> usize {
        let cell = std::mem::size_of::<Cell>();
        let kind = std::mem::size_of::<Type>();
        self.body.len() + self.cells.len() * cell + self.types.len() * kind
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} rows of {} columns", self.len(), self.types.len())
    }
}

/// A value as it came.
struct Raw<'a>(Option<&'a [u8]>);

impl<'a> FromSql<'a> for Raw<'a> {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(Some(raw)))
    }

    fn from_sql_null(_: &Type) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(None))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

#[cold]
fn of_other_type(kind: &Type) -> Error {
    unexpected(&format!("a value of type {kind}"))
}

#[cold]
fn unexpected(why: &str) -> Error {
    Error::request(format!("unexpected answer: {why}"))
}

fn too_large() -> Error {
    Error::request("an answer of more than 4 GiB").sqlstate_is(sqlstate::PROGRAM_LIMIT_EXCEEDED)
}
