//! Statements that use a record whose fields only the run can tell.
//!
//! Such a statement is compiled once for each shape that can reach it, and the run picks the variant
//! by the record's mark. The procedure so keeps its route. One that would need too many variants is
//! compiled as it runs instead.

use super::Compiler;
use crate::assignments::Start;
use crate::code::Code;
use crate::scope::SLOTS_MAX;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::plpgsql::ast::{Fragment, Statement};

/// Variants may add this many statements to a body, and one for each `BODY_BYTES_PER_STATEMENT`.
const STATEMENTS_MIN: usize = 500;
const BODY_BYTES_PER_STATEMENT: usize = 8;

impl Compiler<'_> {
    /// Fails if the record can have several shapes here. `statement` then starts over for each.
    pub(super) fn read_record(&mut self, record: usize) -> Result<()> {
        if self.scopes.assignments.read(record) {
            return Ok(());
        }
        self.undecided = Some(record);
        self.deferred = false;
        Err(Error::internal("a record has several shapes"))
    }

    pub(super) fn read_records(&mut self, fragment: &Fragment) -> Result<()> {
        let records = self.scopes.records_named_in(&fragment.text);
        records
            .into_iter()
            .try_for_each(|record| self.read_record(record))
    }

    pub(super) fn variants(
        &mut self,
        statement: &Statement,
        record: usize,
        start: &Start,
    ) -> Result<Code> {
        self.scopes.assignments.restart(start);
        let shapes = self.scopes.assignments.shapes(record);
        let mut variants = Vec::with_capacity(shapes.len());
        let mut ends = Vec::with_capacity(shapes.len());
        for shape in shapes {
            self.allow_copy()?;
            self.scopes.assignments.restart(start);
            self.scopes.assignments.narrow(record, shape);
            variants.push((shape, self.statements(std::slice::from_ref(statement))?));
            ends.push(self.scopes.assignments.end_path());
        }
        for end in ends {
            self.scopes.assignments.join(end);
        }
        let mark = self.scopes.mark(record);
        Ok(Code::ByShape { mark, variants })
    }

    /// Compiles the body of a loop, and again while a later round can meet shapes that it has not seen.
    pub(super) fn repeated(&mut self, body: &[Statement]) -> Result<Vec<Code>> {
        loop {
            let start = self.scopes.assignments.start();
            let codes = self.statements(body)?;
            if !self.scopes.assignments.widen(&start) {
                return Ok(codes);
            }
            self.allow_copy()?;
        }
    }

    fn allow_copy(&mut self) -> Result<()> {
        let statements_max = STATEMENTS_MIN + self.def.body.len() / BODY_BYTES_PER_STATEMENT;
        if self.statement_count <= statements_max && self.scopes.slots.len() <= SLOTS_MAX / 2 {
            return Ok(());
        }
        self.has_too_many_variants = true;
        self.deferred = false;
        Err(Error::internal("a procedure has too many variants"))
    }
}
