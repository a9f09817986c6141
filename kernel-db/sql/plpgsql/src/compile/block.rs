//! Blocks: declarations and exception handlers.

use super::{Compiler, Enclosing};
use crate::assignments::Start;
use crate::code::{BlockCode, Code, HandlerCode, Place, Value1};
use crate::field::{Field, FullType};
use crate::scope::Variable;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_type;
use kernel_sql_syntax::plpgsql::ast::{
    Block, Declaration, DeclarationKind, Fragment, Handler, Name, Statement, StatementKind,
    TypeName,
};
use kernel_sql_types::DataType;
use kernel_sql_types::errors::{no_parameter, no_type};

/// What a variable is declared as.
enum Declared {
    Scalar(FullType),
    Record,
    /// With the id of the composite type, if the relation has one.
    Row(Vec<Field>, Option<u32>),
}

impl Compiler<'_> {
    pub(super) fn block(&mut self, block: &Block) -> Result<Code> {
        if let Some(nested) = without_record_default(block) {
            return self.block(&nested);
        }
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
        let start = self.scopes.assignments.start();
        let body = self.statements(&block.body)?;
        let (state, message, handlers) = self.handlers(&block.handlers, &start)?;
        if block.label.is_some() {
            self.scopes.assignments.widen(&start);
        }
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
        let declared = match (declared, default) {
            (Declared::Row(_, Some(id)), Some(_)) => {
                Declared::Scalar(FullType::plain(DataType::Composite(id)))
            }
            (declared, _) => declared,
        };
        let record = match declared {
            Declared::Scalar(of) => {
                // The default sees what was declared before, not the variable itself.
                let value = default
                    .as_ref()
                    .map(|value| self.value(value, of.base))
                    .transpose()?;
                let slot = self.variable(name, of, *constant)?;
                self.scopes.slots[slot].not_null = not_null.then(|| name.clone());
                out.push((self.place(slot, of.base), value));
                return Ok(());
            }
            Declared::Record | Declared::Row(..) if default.is_some() => {
                return Err(Error::unsupported("this default of a record variable"));
            }
            Declared::Record => self.scopes.declare_record(name)?,
            Declared::Row(fields, row_type) => {
                let shape = self.scopes.row_shape(&fields)?;
                self.scopes.declare_row(name, shape, row_type)?
            }
        };
        // A call starts with NULL in these slots, and only a loop enters a block again.
        if self.enclosing.iter().any(|outer| outer.is_loop) {
            let mut slots = self.scopes.record_slots(record);
            slots.push(self.scopes.mark(record));
            out.extend(slots.into_iter().map(|slot| (Place::plain(slot), None)));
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
    pub(super) fn parameter_type(&self, of: &TypeName) -> Result<FullType> {
        match self.declared(of)? {
            Declared::Scalar(of) => Ok(of),
            _ => Err(Error::unsupported("a record as the parameter of a cursor")),
        }
    }

    fn declared(&self, of: &TypeName) -> Result<Declared> {
        match of {
            TypeName::Record => Ok(Declared::Record),
            TypeName::Sql(fragment) => self.sql_type(fragment),
            TypeName::RowOf(name) => self.row_of(name),
            TypeName::SameAs(name) => {
                if let Some((Variable::Scalar(slot), _)) = self.scopes.resolve(name) {
                    return Ok(Declared::Scalar(self.scopes.slots[slot].of));
                }
                let column = self.catalog.referenced_column(name)?;
                Ok(Declared::Scalar(Field::of(column).of))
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
            if let Ok(row) = self.row_of(&name)
                && self
                    .catalog
                    .table(
                        name.iter().rev().nth(1).map(String::as_str),
                        &name[name.len() - 1],
                    )
                    .is_some()
            {
                return Ok(row);
            }
        }
        self.scalar_type(text)
    }

    fn scalar_type(&self, text: &str) -> Result<Declared> {
        let column = self
            .catalog
            .column_of_type("", &parse_type(text).ok_or_else(|| no_type(text))?)?;
        Ok(Declared::Scalar(FullType::of(&column)))
    }

    fn row_of(&self, name: &Name) -> Result<Declared> {
        let (fields, id) = self.columns_of(name)?;
        let has_type = self.catalog.type_object(DataType::Composite(id)).is_some();
        Ok(Declared::Row(fields, has_type.then_some(id)))
    }

    /// The columns of a relation, and its id.
    fn columns_of(&self, name: &Name) -> Result<(Vec<Field>, u32)> {
        let (columns, id) = self.catalog.relation_columns(name)?;
        Ok((columns.into_iter().map(Field::of).collect(), id))
    }

    /// Slots of SQLSTATE and SQLERRM, and the handlers, which see these two.
    fn handlers(
        &mut self,
        handlers: &[Handler],
        start: &Start,
    ) -> Result<(usize, usize, Vec<HandlerCode>)> {
        if handlers.is_empty() {
            return Ok((0, 0, Vec::new()));
        }
        self.scopes.push(None);
        let state = self.scopes.declare("sqlstate", DataType::Text, true)?;
        let message = self.scopes.declare("sqlerrm", DataType::Text, true)?;
        self.handling += 1;
        let mut codes = Vec::with_capacity(handlers.len());
        let mut ends = self.scopes.assignments.end_path();
        self.scopes.assignments.widen(start);
        let failed = self.scopes.assignments.start();
        for handler in handlers {
            self.scopes.assignments.restart(&failed);
            codes.push(HandlerCode {
                conditions: handler.conditions.clone(),
                body: self.statements(&handler.body)?,
            });
            ends.join(self.scopes.assignments.end_path());
        }
        self.scopes.assignments.join(ends);
        self.handling -= 1;
        self.scopes.pop();
        Ok((state, message, codes))
    }
}

/// Turns the first default of a record into an assignment, and all that follows into an inner block.
/// Later declarations can then depend on the record's shape.
fn without_record_default(block: &Block) -> Option<Block> {
    let mut declarations = block.declarations.iter().enumerate();
    let (at, value) = declarations.find_map(|(at, declaration)| match &declaration.kind {
        DeclarationKind::Variable {
            of: TypeName::Record,
            constant: false,
            not_null: false,
            default: Some(value),
        } => Some((at, value.clone())),
        _ => None,
    })?;
    // The default must not see the variable.
    let hidden = format!("\0{}", block.declarations[at].name);
    let mut inner = block.clone();
    let mut declarations = Vec::from_iter(inner.declarations.drain(..at));
    inner.declarations[0].kind = DeclarationKind::Alias(vec![hidden.clone()]);
    declarations.push(Declaration {
        name: hidden.clone(),
        kind: DeclarationKind::Variable {
            of: TypeName::Record,
            constant: false,
            not_null: false,
            default: None,
        },
    });
    let target = vec![hidden];
    let body = [
        StatementKind::Assign { target, value },
        StatementKind::Block(inner),
    ];
    Some(Block {
        label: block.label.clone(),
        columns_win: block.columns_win,
        is_dynamic: block.is_dynamic,
        declarations,
        body: body.map(|kind| Statement { kind, span: 0..0 }).into(),
        handlers: Vec::new(),
    })
}
