//! Several places of a user's localized files in one transaction, and one call.

use bytes::Bytes;
use dbos_client::{Error, Result, Row, field};

use crate::content::{Piece, WRITE_MAX, range, too_large};
use crate::path::Place;
use crate::tree::{Kind, Tree, kind_of};

impl Tree {
    /// Writes each piece, a path with an offset and bytes, in this order: all or nothing. Together they have at most
    /// [`WRITE_MAX`] bytes. 42809 if one of the files is parallel: those are written one by one.
    pub async fn write_many(&self, pieces: &[(&str, i64, &[u8])]) -> Result<()> {
        let bytes = pieces.iter().map(|(_, _, data)| data.len()).sum();
        if bytes > WRITE_MAX {
            return Err(too_large(bytes, WRITE_MAX));
        }
        let (parents, names) = split(pieces.iter().map(|(path, ..)| *path))?;
        let offsets: Vec<i64> = pieces.iter().map(|(_, offset, _)| *offset).collect();
        if offsets.iter().any(|offset| *offset < 0) {
            return Err(range("negative offset"));
        }
        let data: Vec<&[u8]> = pieces.iter().map(|(_, _, data)| *data).collect();
        let sql = "SELECT dbfs_write_many($1, $2, $3, $4, $5, $6)";
        self.at_home(
            sql,
            &[&self.home, &self.user, &parents, &names, &offsets, &data],
        )
        .await
        .map(drop)
    }

    /// Reads up to `length` bytes at each place, a path with an offset, all as of one moment; together [`WRITE_MAX`] bytes at most. A
    /// parallel file is read by itself.
    pub async fn read_many(&self, places: &[(&str, i64)], length: i64) -> Result<Vec<Bytes>> {
        let in_range = |offset: i64| offset >= 0 && offset.checked_add(length).is_some();
        if length < 0 || !places.iter().all(|(_, offset)| in_range(*offset)) {
            return Err(range("offset and length must be a range of bytes"));
        }
        let bytes = usize::try_from(length)
            .unwrap_or(usize::MAX)
            .saturating_mul(places.len());
        if bytes > WRITE_MAX {
            let message = format!("a read of {bytes} bytes, at most {WRITE_MAX}");
            return Err(Error::request(message).sqlstate_is(sqlstate::PROGRAM_LIMIT_EXCEEDED));
        }
        let (parents, names) = split(places.iter().map(|(path, _)| *path))?;
        let offsets: Vec<i64> = places.iter().map(|(_, offset)| *offset).collect();
        let sql = "SELECT kind, file_size, block_size, version, block_no, data, place \
                   FROM dbfs_read_many($1, $2, $3, $4, $5, $6)";
        let rows = self
            .read_home(
                sql,
                &[&self.home, &self.user, &parents, &names, &offsets, &length],
            )
            .await?;
        let mut read = Vec::with_capacity(places.len());
        let same = |a: &Row, b: &Row| matches!((number(a), number(b)), (Ok(a), Ok(b)) if a == b);
        for (rows, (path, offset)) in rows.chunk_by(same).zip(places) {
            let is_parallel = matches!(rows, [head, ..] if kind_of(head, 0)? == Kind::Parallel);
            read.push(match is_parallel {
                true => self.read(path, *offset, length).await?,
                false => {
                    let place = Place::parse(path)?;
                    Piece::of(rows, &place, *offset, length)?.data.into()
                }
            });
        }
        Ok(read)
    }
}

/// Whose place a row is of.
fn number(row: &Row) -> Result<i32> {
    field(row, 6)
}

/// Directories and names.
fn split<'a>(paths: impl Iterator<Item = &'a str>) -> Result<(Vec<&'a str>, Vec<&'a str>)> {
    let places = paths.map(|path| Place::parse(path).map(|place| (place.parent, place.name)));
    places.collect()
}
