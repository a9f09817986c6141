//! A list of rows that can be read many times and in any order: in memory, or else in pages of a file.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::rc::Rc;

use bytes::Bytes;

use super::damaged;
use super::rows::Held;
use super::sorter::{put_record, record_at};
use crate::Value;
use crate::exec::ExecCtx;
use crate::exec::kept::Kept;
use kernel_base::error::Result;
use kernel_base::scratch::ScratchFile;

/// The memory of a decoded page.
const PAGE_BYTES: usize = 16 << 10;
/// It holds the pages that the binary searches for a window's frame pass.
const CACHE_BYTES: usize = 1 << 20;

pub struct RowList {
    what: &'static str,
    /// Empty if the rows are in the file.
    rows: Vec<Vec<Value>>,
    kept: Kept,
    file: Option<Box<PageFile>>,
}

impl RowList {
    /// `what` names the operator in errors.
    pub fn new(what: &'static str) -> Self {
        Self::of(what, Vec::new())
    }

    /// A list of rows that are in memory already.
    pub fn of(what: &'static str, rows: Vec<Vec<Value>>) -> Self {
        Self {
            what,
            rows,
            kept: Kept::new(what),
            file: None,
        }
    }

    pub fn count(&self) -> usize {
        self.file.as_ref().map_or(self.rows.len(), |file| file.rows)
    }

    pub fn has_spilled(&self) -> bool {
        self.file.is_some()
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        self.kept = Kept::new(self.what);
        self.file = None;
    }

    pub fn push(&mut self, row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.file.is_none()
            && !self.kept.fits(ctx, &row)
            && let Some(file) = ctx.store.scratch_file()?
        {
            let file = self.file.insert(Box::new(PageFile::new(self.what, file)));
            for earlier in std::mem::take(&mut self.rows) {
                file.push(&earlier, ctx)?;
            }
        }
        if let Some(file) = &mut self.file {
            return file.push(&row, ctx);
        }
        self.kept.add(ctx, &row)?;
        self.rows.push(row);
        Ok(())
    }

    #[inline]
    pub fn read<T>(&self, index: usize, f: impl FnOnce(&[Value]) -> T) -> Result<T> {
        let Some(file) = &self.file else {
            return Ok(f(&self.rows[index]));
        };
        let page = file.page_of(index)?;
        Ok(f(page.row(index).ok_or_else(damaged)?))
    }

    /// A row that will not be read again.
    pub fn take(&mut self, index: usize) -> Result<Vec<Value>> {
        match self.file {
            None => Ok(std::mem::take(&mut self.rows[index])),
            Some(_) => self.read(index, <[Value]>::to_vec),
        }
    }

    /// Visits the rows in the order in which they were pushed.
    pub fn each(
        &self,
        ctx: &mut ExecCtx<'_>,
        mut visit: impl FnMut(&mut ExecCtx<'_>, &[Value]) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        for index in 0..self.count() {
            ctx.step()?;
            if self.read(index, |row| visit(ctx, row))??.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

struct PageFile {
    file: Box<dyn ScratchFile>,
    held: Held,
    rows: usize,
    /// The first row and the offset of each page. The last page is `open`, and not in the file.
    starts: Vec<(usize, u64)>,
    open: Vec<u8>,
    /// The memory of the open page's values once they are decoded.
    open_value_bytes: usize,
    payload: Vec<u8>,
    /// The page that was used last comes first.
    cache: RefCell<VecDeque<Rc<Page>>>,
}

struct Page {
    first_row: usize,
    rows: Vec<Vec<Value>>,
    bytes: usize,
}

impl Page {
    fn row(&self, index: usize) -> Option<&[Value]> {
        let row = self.rows.get(index.checked_sub(self.first_row)?)?;
        Some(row)
    }
}

impl PageFile {
    fn new(what: &'static str, file: Box<dyn ScratchFile>) -> Self {
        Self {
            file,
            held: Held::new(what),
            rows: 0,
            starts: vec![(0, 0)],
            open: Vec::new(),
            open_value_bytes: 0,
            payload: Vec::new(),
            cache: RefCell::default(),
        }
    }

    fn push(&mut self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        ctx.step()?;
        self.held.encode(&mut self.payload, row, ctx)?;
        put_record(&mut self.open, &[], &self.payload)?;
        self.rows += 1;
        self.open_value_bytes += size_of_val(row);
        if self.open.len() + self.open_value_bytes >= PAGE_BYTES {
            self.file.append(&self.open)?;
            let start = self.starts.last().map_or(0, |(_, start)| *start);
            self.starts
                .push((self.rows, start + self.open.len() as u64));
            self.open.clear();
            self.open_value_bytes = 0;
        }
        Ok(())
    }

    fn page_of(&self, index: usize) -> Result<Rc<Page>> {
        let mut cache = self.cache.borrow_mut();
        let cached = cache.iter().position(|page| page.row(index).is_some());
        let page = match cached.and_then(|position| cache.remove(position)) {
            Some(page) => page,
            None => {
                let mut bytes: usize = cache.iter().map(|page| page.bytes).sum();
                while bytes > CACHE_BYTES && cache.len() > 1 {
                    bytes -= cache.pop_back().map_or(0, |page| page.bytes);
                }
                Rc::new(self.load(index)?)
            }
        };
        cache.push_front(Rc::clone(&page));
        Ok(page)
    }

    /// Reads the page that has this row.
    fn load(&self, index: usize) -> Result<Page> {
        let next = self.starts.partition_point(|(first, _)| *first <= index);
        let (first_row, start) = self.starts[next - 1];
        let data = match self.starts.get(next) {
            Some((_, end)) => self.file.read(start, (end - start) as usize)?,
            None => Bytes::copy_from_slice(&self.open),
        };
        let mut page = Page {
            first_row,
            rows: Vec::new(),
            bytes: data.len(),
        };
        let mut at = 0;
        while let Some((_, payload)) = record_at(&data, at) {
            at = payload.end;
            let mut row = Vec::with_capacity(page.rows.last().map_or(0, Vec::len));
            let payload = data.get(payload).ok_or_else(damaged)?;
            self.held.decode(&data, payload, &mut row)?;
            page.bytes += size_of_val(&row[..]);
            page.rows.push(row);
        }
        Ok(page)
    }
}
