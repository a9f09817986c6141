//! Blocks: declarations and exception handlers.

use super::{Compiler, Enclosing};
use crate::DataType;
use crate::catalog::Relation;
use crate::plpgsql::code::{BlockCode, Code, HandlerCode, Place, Value1};
use crate::plpgsql::scope::Variable;
use crate::prepare::Column;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_type;
use kernel_sql_syntax::plpgsql::ast::{
    Block, Declaration, DeclarationKind, Fragment, Handler, Name, TypeName,
};
use kernel_sql_types::errors::{no_column_in, no_parameter, no_relation, no_type};

/// What a variable is declared as.
enum Declared {
    /// The type may be a domain.
    Scalar(DataType, Option<u32>),
    Record,
    Row(Vec<Column>),
}

impl Compiler<'_> {
    pub(super) fn block(&mut self, block: &Block) -> Result<Code> {
        let target = self.new_target();
        self.scopes.push(block.label.clone());
        let mut variables = Vec::with_capacity(block.declarations.len());
        for declaration in &block.declarations {
            self.declaration(declaration, &mut variables)?;
        }
        self.enclosing.push(Enclosing {
            label: block.label.clone(),
            target,
            is_loop: false,
        });
        let body = self.statements(&block.body)?;
        let (state, message, handlers) = self.handlers(&block.handlers)?;
        self.enclosing.pop();
        self.scopes.pop();
        Ok(Code::Block(Box::new(BlockCode {
            target,
            variables,
            body,
            handlers,
            state,
            message,
        })))
    }

    fn declaration(
        &mut self,
        declaration: &Declaration,
        out: &mut Vec<(Place, Option<Value1>)>,
    ) -> Result<()> {
        let name = &declaration.name;
        if let DeclarationKind::Cursor(cursor) = &declaration.kind {
            out.push(self.declare_cursor(name, cursor)?);
            return Ok(());
        }
        let DeclarationKind::Variable {
            of,
            constant,
            not_null,
            default,
        } = &declaration.kind
        else {
            return self.alias(declaration);
        };
        if *not_null && default.is_none() {
            let message = format!(
                "variable \"{name}\" must have a default value, since it's declared NOT NULL"
            );
            return Err(Error::syntax(message));
        }
        let declared = match (of, default) {
            (TypeName::Sql(fragment), Some(_)) => self.scalar_type(fragment.text.trim())?,
            _ => self.declared(of)?,
        };
        match declared {
            Declared::Scalar(declared, max_len) => {
                let data_type = self.catalog.base_type(declared);
                // The default sees what was declared before, not the variable itself.
                let value = default
                    .as_ref()
                    .map(|d| self.value(d, data_type))
                    .transpose()?;
                let slot = self.scopes.declare(name, data_type, *constant)?;
                self.scopes.slots[slot].max_len = max_len;
                self.constrain(slot, declared)?;
                self.scopes.slots[slot].not_null = not_null.then(|| name.clone());
                out.push((self.place(slot, data_type), value));
            }
            Declared::Record | Declared::Row(_) if default.is_some() => {
                return Err(Error::unsupported("a default of a record variable"));
            }
            Declared::Record => {
                self.scopes.declare_record(name)?;
            }
            Declared::Row(columns) => {
                let base = |own: &Column| Column {
                    name: own.name.clone(),
                    data_type: self.catalog.base_type(own.data_type),
                };
                let fields = Vec::from_iter(columns.iter().map(base));
                let record = self.scopes.declare_record(name)?;
                let slots = self.scopes.shape(record, &fields)?;
                self.scopes.fix(record);
                for (slot, column) in slots.into_iter().zip(&columns) {
                    out.push((self.place(slot, self.scopes.slots[slot].data_type), None));
                    // A query without a row stores NULL in each field.
                    if !self.catalog.refuses_null(column.data_type) {
                        self.constrain(slot, column.data_type)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn alias(&mut self, declaration: &Declaration) -> Result<()> {
        let DeclarationKind::Alias(other) = &declaration.kind else {
            return Ok(());
        };
        let (variable, constant) = match other.as_slice() {
            [one] if one.starts_with('$') => (self.positional(one)?, false),
            _ => self.resolve(other)?,
        };
        self.scopes.bind(&declaration.name, variable, constant)
    }

    fn positional(&self, dollar: &str) -> Result<Variable> {
        let number: Option<usize> = dollar[1..].parse().ok();
        let slot = number.and_then(|n| self.scopes.positional.get(n.wrapping_sub(1)));
        slot.map(|s| Variable::Scalar(*s))
            .ok_or_else(|| no_parameter(dollar))
    }

    fn resolve(&self, name: &Name) -> Result<(Variable, bool)> {
        let unknown = || {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("variable \"{}\" does not exist", name.join(".")),
            )
        };
        self.scopes.resolve(name).ok_or_else(unknown)
    }

    /// The type of a cursor's parameter.
    pub(super) fn parameter_type(&self, of: &TypeName) -> Result<DataType> {
        match self.declared(of)? {
            Declared::Scalar(declared, _) => Ok(self.catalog.base_type(declared)),
            _ => Err(Error::unsupported("a record as the parameter of a cursor")),
        }
    }

    fn declared(&self, of: &TypeName) -> Result<Declared> {
        match of {
            TypeName::Record => Ok(Declared::Record),
            TypeName::Sql(fragment) => self.sql_type(fragment),
            TypeName::RowOf(name) => Ok(Declared::Row(self.columns_of(name)?)),
            TypeName::SameAs(name) => {
                if let Some((Variable::Scalar(slot), _)) = self.scopes.resolve(name) {
                    let slot = &self.scopes.slots[slot];
                    return Ok(Declared::Scalar(slot.data_type, slot.max_len));
                }
                let (column, table) = name
                    .split_last()
                    .ok_or_else(|| Error::internal("name without parts"))?;
                if table.is_empty() {
                    return Err(Error::new(
                        sqlstate::UNDEFINED_OBJECT,
                        format!("variable \"{column}\" does not exist"),
                    ));
                }
                let columns = self.columns_of(&table.to_vec())?;
                let found = columns.iter().find(|c| c.name == *column);
                let missing = || no_column_in(column, &table.join("."));
                Ok(Declared::Scalar(found.ok_or_else(missing)?.data_type, None))
            }
        }
    }

    /// A type's name, or a table's for its row type.
    fn sql_type(&self, fragment: &Fragment) -> Result<Declared> {
        let text = fragment.text.trim();
        let words = text
            .chars()
            .all(|c| c.is_alphanumeric() || c == '_' || c == '.');
        if words && DataType::from_name(text).is_none() {
            let name: Name = text.to_lowercase().split('.').map(str::to_string).collect();
            if let Ok(columns) = self.columns_of(&name)
                && self
                    .catalog
                    .table(
                        name.iter().rev().nth(1).map(String::as_str),
                        &name[name.len() - 1],
                    )
                    .is_some()
            {
                return Ok(Declared::Row(columns));
            }
        }
        self.scalar_type(text)
    }

    fn scalar_type(&self, text: &str) -> Result<Declared> {
        let column = self
            .catalog
            .column_of_type("", &parse_type(text).ok_or_else(|| no_type(text))?)?;
        Ok(Declared::Scalar(column.declared_type(), column.max_len))
    }

    fn columns_of(&self, name: &Name) -> Result<Vec<Column>> {
        let (table, schema) = match name.as_slice() {
            [table] => (table, None),
            [schema, table] => (table, Some(schema.as_str())),
            _ => {
                return Err(Error::syntax(format!(
                    "improper relation name {}",
                    name.join(".")
                )));
            }
        };
        let columns = match self.catalog.relation(schema, table) {
            Some(Relation::Table(table)) => table.visible_columns().iter().collect(),
            Some(Relation::View(view)) => view.columns.iter().collect(),
            Some(Relation::Composite(def)) => Vec::from_iter(def.fields.iter().flatten()),
            _ => return Err(no_relation(&name.join("."))),
        };
        Ok(columns
            .into_iter()
            .map(|c| Column {
                name: c.name.clone(),
                data_type: c.declared_type(),
            })
            .collect())
    }

    /// Slots of SQLSTATE and SQLERRM, and the handlers, which see these two.
    fn handlers(&mut self, handlers: &[Handler]) -> Result<(usize, usize, Vec<HandlerCode>)> {
        if handlers.is_empty() {
            return Ok((0, 0, Vec::new()));
        }
        self.scopes.push(None);
        let state = self.scopes.declare("sqlstate", DataType::Text, true)?;
        let message = self.scopes.declare("sqlerrm", DataType::Text, true)?;
        self.handling += 1;
        let mut codes = Vec::with_capacity(handlers.len());
        for handler in handlers {
            codes.push(HandlerCode {
                conditions: handler.conditions.clone(),
                body: self.statements(&handler.body)?,
            });
        }
        self.handling -= 1;
        self.scopes.pop();
        Ok((state, message, codes))
    }
}
