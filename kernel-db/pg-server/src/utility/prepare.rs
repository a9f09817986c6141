//! PREPARE and EXECUTE. They share their statements with the protocol's Parse message.

use std::rc::Rc;

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_sql_types::cast::{self, CastContext};
use kernel_sql_types::errors::no_parameter;
use kernel_sql_types::quote::quoted_literal;
use kernel_sql_types::{DataType, Value};

use crate::backend::{Bound, Outcome};
use crate::explicit::done;
use crate::queue::{Cursor, shifted};
use crate::reader::{PreparedStatement, Reader, StatementKind, no_statement, wait};
use crate::{format, outcome};
use kernel_sql_syntax::string_value;
use kernel_sql_syntax::utility::{Execute, Prepare};

impl Reader {
    pub(super) async fn prepare_named(&mut self, prepare: &Prepare) -> Result<Outcome> {
        let held = self.reserve_name(&prepare.name, &prepare.statement)?;
        let oids = self.type_oids(&prepare.types).await?;
        let statement = self.plan_query(&*prepare.statement, &oids).await;
        let statement = statement.map_err(|error| shifted(error, self.offset + prepare.offset))?;
        let mut prepared = PreparedStatement::query(statement, &*prepare.statement);
        prepared.held = Some(held);
        self.set_name(&prepare.name, Some(Rc::new(prepared)));
        Ok(done("PREPARE", None))
    }

    /// A cast would not do, because a result column has the base type of a domain.
    async fn type_oids(&mut self, types: &[String]) -> Result<Vec<u32>> {
        if types.is_empty() {
            return Ok(Vec::new());
        }
        let oid = |name: &String| format!("{}::regtype::oid::int8", quoted_literal(name));
        let list: Vec<String> = types.iter().map(oid).collect();
        let query = format!("SELECT {}", list.join(", "));
        let statement = Rc::new(self.plan_generated(&query).await?);
        let params = Vec::new();
        let rows = self.evaluate(Bound { statement, params }, &query).await?;
        let oids = rows.iter().flatten().filter_map(Value::as_int);
        Ok(oids.map(|oid| oid as u32).collect())
    }

    pub(super) async fn execute_named(&mut self, execute: &Execute) -> Result<Rc<Cursor>> {
        let name = &execute.name;
        let prepared = self.prepared.get(name).cloned();
        let prepared = prepared.ok_or_else(|| no_statement(name))?;
        let StatementKind::Query(statement) = &prepared.kind else {
            return Err(Error::unsupported("EXECUTE of a utility statement"));
        };
        let (expected, given) = (statement.params.len(), execute.arguments.len());
        if expected != given && expected > 0 {
            let message = format!("wrong number of parameters for prepared statement \"{name}\"");
            let detail = format!("Expected {expected} parameters but got {given}.");
            return Err(Error::syntax(message).detail(detail));
        }
        let arguments = &execute.arguments[..expected];
        let bound = Bound {
            params: self.arguments(arguments, &statement.params).await?,
            statement: Rc::clone(statement),
        };
        self.run_query(bound, prepared.sql.clone()).await
    }

    /// Evaluates the arguments, and converts them as an assignment would.
    async fn arguments(&mut self, texts: &[String], types: &[DataType]) -> Result<Vec<Value>> {
        let mut values = vec![Value::Null; types.len()];
        let mut computed = Vec::new();
        for (n, text) in texts.iter().enumerate() {
            let _style = kernel_sql_types::time::style::enter(Some(&self.info.context()));
            // A string constant and NULL have no type of their own.
            match string_value(text) {
                Some(text) => values[n] = format::decode(&Bytes::from(text), types[n], false)?,
                None if text.eq_ignore_ascii_case("NULL") => {}
                None => computed.push(n),
            }
        }
        if computed.is_empty() {
            return Ok(values);
        }
        let list: Vec<String> = computed
            .iter()
            .map(|n| format!("({})", texts[*n]))
            .collect();
        let query = format!("SELECT {}", list.join(", "));
        let statement = Rc::new(self.plan_generated(&query).await?);
        if !statement.params.is_empty() {
            return Err(no_parameter("$1"));
        }
        for (&n, column) in computed.iter().zip(statement.columns.iter().flatten()) {
            if !cast::can_cast(column.data_type, types[n], CastContext::Assignment) {
                return Err(mismatch(n, column.data_type, types[n]));
            }
        }
        let params = Vec::new();
        let rows = self.evaluate(Bound { statement, params }, &query).await?;
        let [row] = rows.as_slice() else {
            let message = "set-returning functions are not allowed in EXECUTE parameters";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        };
        for (&n, value) in computed.iter().zip(row) {
            // The statement converts a record, because that needs the catalogue.
            values[n] = if types[n].scalar().is_composite() {
                value.clone()
            } else {
                cast::cast(value, types[n], CastContext::Assignment)?
            };
        }
        Ok(values)
    }

    /// Runs a query at once, after the earlier statements of the connection.
    async fn evaluate(&mut self, query: Bound, text: &str) -> Result<Vec<Vec<Value>>> {
        if self.explicit.is_some() || !self.txn.is_empty() {
            self.enter_transaction().await?;
            return Ok(self.run_in_explicit(query, text.into()).await?.rows);
        }
        let queue = Rc::clone(&self.queue);
        wait(|| queue.is_idle()).await;
        let submitted = self.backend.submit(&self.info, vec![query], None).await;
        let mut outcomes = outcome::read(submitted).map_err(|failed| failed.error)?;
        Ok(outcomes.pop().unwrap_or_default().rows)
    }
}

fn mismatch(index: usize, given: DataType, expected: DataType) -> Error {
    let message = format!(
        "parameter ${} of type {given} cannot be coerced to the expected type {expected}",
        index + 1
    );
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
        .hint("You will need to rewrite or cast the expression.")
}
