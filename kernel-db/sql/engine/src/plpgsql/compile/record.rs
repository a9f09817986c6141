//! Assignments to records, and to variables of composite types and domains.
//!
//! In `record := value`, the value's fields are known when the procedure is compiled.
//! A composite variable is one slot that holds a record. An assignment to `variable.field` gets a
//! slot of its own, which stays empty: its place says how to store into the variable.

use std::sync::Arc;

use sqlparser::ast::{self, Expr};

use super::fragment::parse_expression;
use super::{Compiler, Sites};
use crate::DataType;
use crate::bind::domain_check;
use crate::cast::Names;
use crate::plan::DomainCheck;
use crate::plpgsql::code::{Code, Place, Typing};
use crate::plpgsql::scope::Variable;
use crate::prepare::IS_ROW;
use kernel_base::error::Result;
use kernel_sql_syntax::object_name;
use kernel_sql_syntax::plpgsql::ast::{Fragment, Name};

impl Compiler<'_> {
    fn check_of(&mut self, declared: DataType) -> Result<DomainCheck> {
        let check = domain_check(self.catalog, declared)?;
        if check.calls_functions() {
            self.sites = Sites::Many;
        }
        Ok(check)
    }

    /// Makes each assignment to the slot check the domains in `declared`.
    pub(super) fn constrain(&mut self, slot: usize, declared: DataType) -> Result<()> {
        let check = self.check_of(declared)?;
        self.scopes.slots[slot].typing = (!check.is_empty()).then(|| {
            Arc::new(Typing {
                check,
                within: None,
            })
        });
        Ok(())
    }

    /// As `Scopes::target`, and also for a field of a composite variable.
    pub(super) fn target(&mut self, name: &Name) -> Result<Variable> {
        if let [owner @ .., field] = &name[..]
            && (1..8).contains(&owner.len())
            && self.scopes.resolve(name).is_none()
            && let Ok(Variable::Scalar(slot)) = self.target(&owner.to_vec())
            && let of @ DataType::Composite(id) = self.scopes.slots[slot].data_type
        {
            return self.field_target(slot, id, self.catalog.field(of, field)?.0);
        }
        self.scopes.target(name)
    }

    /// Replaces a single composite variable by its fields.
    pub(super) fn spread_targets(&mut self, targets: Vec<Variable>) -> Result<Vec<Variable>> {
        let [Variable::Scalar(slot)] = targets[..] else {
            return Ok(targets);
        };
        let of @ DataType::Composite(id) = self.scopes.slots[slot].data_type else {
            return Ok(targets);
        };
        (0..self.catalog.fields(of)?.len())
            .map(|index| self.field_target(slot, id, index))
            .collect()
    }

    fn field_target(&mut self, owner: usize, id: u32, index: usize) -> Result<Variable> {
        let composite = self.catalog.composite(id)?;
        let (data_type, modifier) = composite.types[index];
        let check = self.check_of(composite.row_type.fields[index].data_type)?;
        let within = Some((
            index,
            self.place(owner, DataType::Composite(id)),
            composite.empty(),
        ));
        let slot = self.scopes.slot(data_type)?;
        self.scopes.slots[slot].max_len = modifier;
        self.scopes.slots[slot].typing = Some(Arc::new(Typing { check, within }));
        Ok(Variable::Scalar(slot))
    }

    pub(super) fn assign_record(&mut self, record: usize, value: &Fragment) -> Result<Code> {
        let expr = parse_expression(&value.text).map_err(|e| self.locate(e, value))?;
        if matches!(&expr, Expr::Value(v) if v.value == ast::Value::Null) {
            let mut slots = self.scopes.record_slots(record);
            slots.extend(self.scopes.is_row_slot(record));
            let into = slots.iter().map(|s| self.place(*s, DataType::Unknown));
            return Ok(Code::AssignRow {
                query: None,
                into: into.collect(),
            });
        }
        let text = self.row_query(&expr).unwrap_or_else(|| {
            format!("SELECT (\"*row*\").* FROM (SELECT {expr} AS \"*row*\") \"*value*\"")
        });
        let at = value.at;
        let query = self.prepare(&Fragment { text, at })?;
        let slots = self.scopes.shape(record, &query.columns)?;
        let from = |i: usize| {
            let column = query.columns.get(i);
            column.map_or(DataType::Unknown, |c| c.data_type)
        };
        let places = slots.iter().enumerate();
        let into: Vec<Place> = places.map(|(i, slot)| self.place(*slot, from(i))).collect();
        let query = Some(query);
        let assign = Code::AssignRow { query, into };
        let Some(slot) = self.scopes.is_row_slot(record) else {
            return Ok(assign);
        };
        let text = match self.record_named(&expr) {
            Some(_) => format!("{expr}.\"{IS_ROW}\""),
            None => "true".to_string(),
        };
        let is_row = self.value(&Fragment { text, at }, DataType::Bool)?;
        let mark = Code::Assign(self.place(slot, DataType::Bool), is_row);
        let (arms, otherwise) = (Vec::new(), vec![assign, mark]);
        Ok(Code::If { arms, otherwise })
    }

    /// The record variable that an expression is.
    fn record_named(&self, expr: &Expr) -> Option<usize> {
        let Expr::Identifier(name) = expr else {
            return None;
        };
        match self.scopes.resolve(&vec![kernel_sql_syntax::ident(name)])? {
            (Variable::Record(record), _) => Some(record),
            _ => None,
        }
    }

    /// A query whose row is the value's.
    fn row_query(&self, value: &Expr) -> Option<String> {
        let numbered = |items: Vec<String>| {
            let item = |(i, e): (usize, &String)| format!("{e} AS f{}", i + 1);
            let items: Vec<String> = items.iter().enumerate().map(item).collect();
            format!("SELECT {}", items.join(", "))
        };
        match value {
            Expr::Nested(inner) => self.row_query(inner),
            Expr::Tuple(items) => Some(numbered(items.iter().map(Expr::to_string).collect())),
            Expr::Identifier(one) => self.fields_of(std::slice::from_ref(one)),
            Expr::CompoundIdentifier(parts) => self.fields_of(parts),
            Expr::Function(call) => {
                let (_, name) = object_name(&call.name).ok()?;
                let ast::FunctionArguments::List(list) = &call.args else {
                    return None;
                };
                if name == "row" {
                    return Some(numbered(
                        list.args.iter().map(ToString::to_string).collect(),
                    ));
                }
                let functions = self.catalog.functions_named(&name);
                let row = functions.iter().any(|f| !f.returns.columns.is_empty());
                row.then(|| format!("SELECT * FROM {value}"))
            }
            _ => None,
        }
    }

    fn fields_of(&self, parts: &[ast::Ident]) -> Option<String> {
        let name: Name = parts.iter().map(kernel_sql_syntax::ident).collect();
        let (Variable::Record(record), _) = self.scopes.resolve(&name)? else {
            return None;
        };
        let of: Vec<String> = parts.iter().map(ToString::to_string).collect();
        let of = of.join(".");
        let field = |f: &String| {
            let f = f.replace('"', "\"\"");
            format!("{of}.\"{f}\" AS \"{f}\"")
        };
        let fields: Vec<String> = self.scopes.fields(record).iter().map(field).collect();
        Some(format!("SELECT {}", fields.join(", ")))
    }
}
