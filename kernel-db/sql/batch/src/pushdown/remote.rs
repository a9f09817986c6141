//! The rows that the partitions of other nodes send to a batch plan.

use std::collections::VecDeque;

use kernel_base::error::Result;
use kernel_base::pushdown::{Request, Slices};
use kernel_sql_columns::{Batch, Builder, Column, KEY};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::fragment::{Fragment, Output, Reader};
use super::malformed;

pub struct RemoteRows {
    columns: Vec<Column>,
    /// They take turns, so that each always has a slice in progress.
    partitions: VecDeque<Box<dyn Slices>>,
}

impl RemoteRows {
    /// Fills in the fragment of `request`. Some rows that fail the filter may come too.
    pub fn start(
        mut request: Request,
        columns: Vec<Column>,
        filter: Option<Expr>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let fragment = Fragment {
            context: ctx.env.context.clone(),
            wall_us: ctx.env.wall_us,
            width: columns.iter().map(|own| own.place + 1).max().unwrap_or(0),
            columns,
            filter,
            output: Output::Rows,
        };
        request.fragment = fragment.encode();
        let partitions = ctx.store.pushdown().ok_or_else(malformed)?.start(request)?;
        Ok(Self {
            columns: fragment.columns,
            partitions: partitions.into(),
        })
    }

    /// The rows of the next slice, with their keys.
    pub fn next(&mut self) -> Result<Option<Batch>> {
        while let Some(mut partition) = self.partitions.pop_front() {
            if let Some(slice) = partition.next()? {
                self.partitions.push_back(partition);
                return self.decode(&slice.output).map(Some);
            }
        }
        Ok(None)
    }

    fn decode(&self, output: &bytes::Bytes) -> Result<Batch> {
        let mut builders: Vec<Builder> = self.columns.iter().map(|_| Builder::default()).collect();
        let (mut reader, mut keys, mut rows) = (Reader::new(output), Builder::default(), 0);
        while !reader.rest.is_empty() {
            let (key, mut fields) = reader.bytes().zip(reader.bytes()).ok_or_else(malformed)?;
            keys.push(Value::Bytea(output.slice_ref(key)));
            for (column, builder) in self.columns.iter().zip(&mut builders) {
                if fields.is_empty() {
                    builder.push(column.missing.clone());
                } else {
                    builder.push_field(&mut fields, column.data_type)?;
                }
            }
            rows += 1;
        }
        let places = self.columns.iter().map(|column| column.place).chain([KEY]);
        let vectors = builders.into_iter().chain([keys]).map(Builder::finish);
        let columns = places.zip(vectors).collect();
        Ok(Batch { rows, columns })
    }
}
