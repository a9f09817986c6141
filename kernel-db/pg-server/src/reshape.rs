//! Results whose columns change between planning and execution.
//!
//! PostgreSQL locks a table when it parses a statement, so `SELECT *` never fails beside an ALTER
//! TABLE. Here reads take no locks. If the description of a statement has not been sent yet, the
//! backend may plan it again, and the client gets the description of the plan that ran.

use std::rc::Rc;

use super::format::Formats;
use super::queue::{Cursor, Reply};
use super::reader::{PreparedStatement, Reader, StatementKind};
use kernel_base::error::Result;
use kernel_sql_types::Value;
use kernel_sql_types::errors::result_type_changed;

impl PreparedStatement {
    /// Applies to the next execution.
    pub(super) fn allow_reshape(&self, allowed: bool) {
        if let StatementKind::Query(statement) = &self.kind {
            statement.may_reshape.set(allowed);
        }
    }
}

impl Reader {
    /// Runs the statement of a portal for the first time.
    pub(super) async fn run_portal(
        &mut self,
        prepared: &PreparedStatement,
        params: Vec<Value>,
        max_rows: usize,
    ) -> Result<Option<Rc<Cursor>>> {
        let is_query = matches!(prepared.kind, StatementKind::Query(_));
        let may_reshape = is_query && max_rows == 0 && self.is_described_unsent();
        prepared.allow_reshape(may_reshape);
        let cursor = self.run(prepared, params).await?;
        if let Some(cursor) = cursor.as_ref().filter(|_| may_reshape) {
            self.describe_with_result(cursor)?;
        }
        Ok(cursor)
    }

    /// True after Parse, Bind and Describe of a portal whose columns all have one format.
    fn is_described_unsent(&self) -> bool {
        matches!(
            self.part.replies[..],
            [
                ..,
                Reply::ParseComplete,
                Reply::BindComplete,
                Reply::Rows {
                    columns: Some(_),
                    formats: Formats::All(_),
                },
            ]
        )
    }

    /// Makes the pending description show the columns that `cursor` will have.
    fn describe_with_result(&mut self, cursor: &Rc<Cursor>) -> Result<()> {
        if let Some(reply) = self.part.replies.last_mut()
            && let Reply::Rows {
                columns: Some(columns),
                formats,
            } = reply
        {
            *reply = Reply::RowsOf {
                cursor: Rc::clone(cursor),
                columns: Rc::clone(columns),
                formats: formats.clone(),
            };
        } else if cursor.reshaped().is_some() {
            // The description has left with a long run of other replies.
            return Err(result_type_changed());
        }
        Ok(())
    }
}
