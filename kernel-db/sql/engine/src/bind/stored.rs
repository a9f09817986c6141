//! SQL text that the catalogue stores: defaults, checks, index expressions and views.
//!
//! Stored text names every user-defined object with its schema, so it means the same under any
//! search path. It is rewritten when such an object is renamed or moved. Function bodies are not
//! treated this way: as in PostgreSQL, they are resolved when they are called.

use std::cell::RefCell;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Ident, ObjectName, SelectItem, TableFactor, VisitMut, VisitorMut};

use super::names::column_name;
use crate::catalog::{Catalog, PG_CATALOG, PG_TEMP, Relation};
use crate::functions::is_function;
use crate::{DataType, Value, array, text};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::{self, parse_query};
use kernel_sql_syntax::print::query_text;
use kernel_sql_syntax::{ident, object_name, walk};
use kernel_sql_types::quote::{identifier_list, quoted_identifier};

/// The text to store for an expression, and the oids of the objects that it names.
pub fn qualify(catalog: &Catalog, expr: &ast::Expr) -> (String, Vec<u32>) {
    // Cloning the tree would recurse as deep as a chain of operators is long.
    renamed(catalog, catalog, &expr.to_string())
}

/// Qualifies the names in a query. `called` are the functions that the binder chose for it.
pub(super) fn qualify_query(catalog: &Catalog, query: &mut ast::Query, called: &[u32]) -> Vec<u32> {
    let mut renamer = Renamer::new(catalog, catalog);
    renamer.called = Some(called);
    // The text does not name the extension of an operator.
    renamer.named.extend(
        called
            .iter()
            .filter_map(|oid| Some(catalog.object(*oid)?.as_extension()?.meta.oid)),
    );
    renamer.run(query)
}

/// Resolves the names of stored text in `old`, and writes them as they are in `new`. Returns the
/// text and the oids of the objects that it names.
pub fn renamed(old: &Catalog, new: &Catalog, text: &str) -> (String, Vec<u32>) {
    Renamer::new(old, new).text(text)
}

/// The schema, if given, and the name in a string such as `'app."My Table"'`.
pub fn name_in_text(text: &str) -> Result<(Option<String>, String)> {
    let mut parts = identifier_list(text, '.').unwrap_or_default();
    match parts.pop() {
        Some(name) => Ok((parts.pop(), name)),
        None => Err(Error::new(sqlstate::INVALID_NAME, "invalid name syntax")),
    }
}

pub(super) fn is_regclass(data_type: &ast::DataType) -> bool {
    let written = data_type.to_string().to_lowercase();
    written.trim_start_matches("pg_catalog.") == "regclass"
}

fn is_regclass_array(data_type: &ast::DataType) -> bool {
    use ast::{ArrayElemTypeDef::SquareBracket, DataType::Array};
    matches!(data_type, Array(SquareBracket(element, _)) if is_regclass(element))
}

/// An identifier that is quoted only if it has to be.
pub fn identifier(name: &str) -> Ident {
    match quoted_identifier(name) == name {
        true => Ident::new(name),
        false => Ident::with_quote('"', name),
    }
}

pub(super) fn table_alias(name: &str) -> ast::TableAlias {
    ast::TableAlias {
        explicit: false,
        name: identifier(name),
        columns: Vec::new(),
        at: None,
    }
}

/// Keeps the output names of SELECTs while a visitor edits their expressions.
#[derive(Default)]
pub(super) struct OutputNames(Vec<Vec<Option<String>>>);

impl OutputNames {
    pub fn enter(&mut self, select: &ast::Select) {
        let name = |item: &SelectItem| match item {
            SelectItem::UnnamedExpr(expr) => Some(column_name(expr)),
            _ => None,
        };
        self.0.push(select.projection.iter().map(name).collect());
    }

    pub fn leave(&mut self, select: &mut ast::Select) {
        let names = self.0.pop().unwrap_or_default();
        for (item, name) in select.projection.iter_mut().zip(names) {
            if let (SelectItem::UnnamedExpr(expr), Some(name)) = (&*item, name)
                && column_name(expr) != name
            {
                let (expr, alias) = (expr.clone(), identifier(&name));
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
    }
}

/// Resolves each name in one catalogue and writes the name that the object has in another.
struct Renamer<'a> {
    old: &'a Catalog,
    new: &'a Catalog,
    called: Option<&'a [u32]>,
    named: Vec<u32>,
    /// The name of a built-in type was qualified.
    has_built_in: bool,
    /// The names of the WITH queries in scope, which hide relations.
    ctes: Vec<String>,
    /// For each enclosing query: its visited WITH clause, and the length of `ctes` outside of it.
    withs: Vec<(Option<ast::With>, usize)>,
    outputs: OutputNames,
}

impl<'a> Renamer<'a> {
    fn new(old: &'a Catalog, new: &'a Catalog) -> Self {
        Self {
            old,
            new,
            called: None,
            named: Vec::new(),
            has_built_in: false,
            ctes: Vec::new(),
            withs: Vec::new(),
            outputs: OutputNames::default(),
        }
    }

    fn run(&mut self, node: &mut impl VisitMut) -> Vec<u32> {
        let _ = walk::edit(node, self);
        self.named.sort_unstable();
        self.named.dedup();
        std::mem::take(&mut self.named)
    }

    /// Text that names nothing, or cannot be parsed, is returned as it is.
    fn text(mut self, text: &str) -> (String, Vec<u32>) {
        let (named, written) = if let Ok(mut query) = parse_query(text) {
            (self.run(&mut query), query_text(query.to_string()))
        } else if let Ok(mut expr) = parser::parse_expression(text) {
            (self.run(&mut expr), expr.to_string())
        } else {
            (Vec::new(), String::new())
        };
        if named.is_empty() && !self.has_built_in {
            return (text.to_string(), named);
        }
        (written, named)
    }

    /// The name to write for an object.
    fn name_of(&mut self, oid: u32) -> Option<ObjectName> {
        self.named.push(oid);
        let object = self.new.object(oid)?;
        let name = identifier(object.name());
        let schema = self.new.schema_name(object.meta());
        let schema = match schema.starts_with("pg_temp_") {
            true => PG_TEMP,
            false => schema,
        };
        Some(ObjectName::from(vec![identifier(schema), name]))
    }

    /// The name to write for a function or a type of an extension.
    fn member_of(&mut self, extension: u32, name: &str) -> Option<ObjectName> {
        self.named.push(extension);
        let schema = self
            .new
            .extension_schema(self.new.object(extension)?.as_extension()?);
        Some(ObjectName::from(vec![identifier(schema), identifier(name)]))
    }

    fn relation(&mut self, schema: Option<&str>, name: &str) -> Option<ObjectName> {
        match self.old.readable_relation(schema, name)? {
            Relation::Table(table) if table.is_system => {
                let parts = vec![identifier(&table.schema), identifier(&table.name)];
                Some(ObjectName::from(parts))
            }
            stored => self.name_of(stored.oid()?),
        }
    }

    /// Without the binder's choice, a name that a built-in function also has is left unqualified.
    fn function(&mut self, name: &ObjectName, args: usize) -> Option<ObjectName> {
        let (schema, plain) = object_name(name).ok()?;
        let mut overloads = self.old.functions_in(schema.as_deref(), &plain);
        overloads.retain(|def| {
            let required = def.inputs().filter(|a| a.default.is_none()).count();
            (required..=def.inputs().count()).contains(&args)
                && self.called.is_none_or(|called| called.contains(&def.id))
        });
        if schema.is_none() {
            // Only the binder knows which calls mean these. `constants::rewrite` qualifies them.
            let namesakes = overloads.extract_if(.., |def| def.options.follows_built_in);
            let namesakes = Vec::from_iter(namesakes.map(|def| def.id));
            self.named
                .extend(namesakes.into_iter().filter(|_| self.called.is_some()));
        }
        if let Some(extension) = self.old.function_extension(schema.as_deref(), &plain)
            && overloads.iter().all(|def| {
                self.called.is_none() && self.old.extension_precedes(extension, &def.meta)
            })
        {
            return self.member_of(extension.meta.oid, &plain);
        }
        if schema.is_none() && self.called.is_none() && is_function(&plain) {
            return None;
        }
        let first = overloads.first()?;
        self.named.extend(overloads.iter().map(|def| def.id));
        // Overloads from several schemas cannot share one qualified name.
        let is_beside = |parent| parent == first.meta.parent;
        let together = overloads.iter().all(|def| is_beside(def.meta.parent));
        self.name_of(first.id).filter(|_| together)
    }

    fn data_type(&mut self, data_type: &mut ast::DataType) {
        match data_type {
            ast::DataType::Custom(name, _) => {
                let declared = self
                    .old
                    .column_of_type("", &ast::DataType::Custom(name.clone(), Vec::new()));
                let Ok(found) = declared.map(|own| own.declared_type()) else {
                    return;
                };
                let written = match self.old.type_extension(found) {
                    Some(own) => self.member_of(own.meta.oid, found.internal_name()),
                    // An enum could hide the type later.
                    None if found.scalar().is_packed() => {
                        self.has_built_in = true;
                        Some(ObjectName::from(vec![
                            identifier(PG_CATALOG),
                            identifier(found.internal_name()),
                        ]))
                    }
                    None => found.user_id().and_then(|oid| self.name_of(oid)),
                };
                if let Some(written) = written {
                    *name = written;
                }
            }
            ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(element, _)) => {
                self.data_type(element);
            }
            _ => {}
        }
    }

    /// The literal in `'name'::regclass`.
    fn regclass(&mut self, literal: &mut ast::Expr) -> Option<()> {
        let text = string_of(literal)?;
        *text = self.relation_in_text(text)?;
        Some(())
    }

    fn regclass_array(&mut self, literal: &mut ast::Expr) -> Option<()> {
        let literal = string_of(literal)?;
        let names = text::from_text(literal, DataType::Text.array().ok()?).ok()?;
        let renamer = RefCell::new(self);
        let renamed = array::map(&names, DataType::Text, |old| {
            let new =
                text::to_text(old).and_then(|old| renamer.borrow_mut().relation_in_text(&old));
            Ok(new.map_or_else(|| old.clone(), |new| Value::Text(new.into())))
        });
        *literal = text::to_text(&renamed.ok()?)?;
        Some(())
    }

    fn relation_in_text(&mut self, text: &str) -> Option<String> {
        let (schema, name) = name_in_text(text).ok()?;
        Some(self.relation(schema.as_deref(), &name)?.to_string())
    }

    fn call(&mut self, call: &mut ast::Function) {
        let ast::FunctionArguments::List(list) = &mut call.args else {
            return;
        };
        if let Some(written) = self.function(&call.name, list.args.len()) {
            call.name = written;
            return;
        }
        let name = object_name(&call.name).map(|(_, name)| name);
        if matches!(name.as_deref(), Ok("nextval" | "currval" | "setval"))
            && let Some(ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(first))) =
                list.args.first_mut()
            && string_of(first).is_some()
            && let Ok(cast) = parser::parse_expression(&format!("{first}::regclass"))
        {
            *first = cast;
        }
    }
}

fn string_of(expr: &mut ast::Expr) -> Option<&mut String> {
    match expr {
        ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::SingleQuotedString(text),
            ..
        }) => Some(text),
        _ => None,
    }
}

impl VisitorMut for Renamer<'_> {
    type Break = ();

    /// Visits the WITH queries by hand, because each sees only those before it.
    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        let (mut with, outside) = (query.with.take(), self.ctes.len());
        if let Some(with) = &mut with {
            if with.recursive {
                let names = with.cte_tables.iter().map(|cte| ident(&cte.alias.name));
                self.ctes.extend(names);
            }
            for cte in &mut with.cte_tables {
                walk::edit(&mut cte.query, self)?;
                self.ctes.push(ident(&cte.alias.name));
            }
        }
        self.withs.push((with, outside));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        if let Some((with, outside)) = self.withs.pop() {
            query.with = with;
            self.ctes.truncate(outside);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        self.outputs.enter(select);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        self.outputs.leave(select);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let (name, alias, args) = match factor {
            TableFactor::Table {
                name, alias, args, ..
            } => (name, alias, args.as_ref().map(|list| list.args.len())),
            TableFactor::Function {
                name, alias, args, ..
            } => (name, alias, Some(args.len())),
            _ => return ControlFlow::Continue(()),
        };
        let columns = alias.iter_mut().flat_map(|alias| &mut alias.columns);
        columns
            .filter_map(|column| column.data_type.as_mut())
            .for_each(|own| self.data_type(own));
        let Ok((schema, plain)) = object_name(name) else {
            return ControlFlow::Continue(());
        };
        let written = match args {
            Some(args) => self.function(name, args),
            None if schema.is_none() && self.ctes.contains(&plain) => None,
            None => self.relation(schema.as_deref(), &plain),
        };
        if let Some(written) = written {
            // Column references keep using the old name.
            if alias.is_none() && object_name(&written).is_ok_and(|(_, new)| new != plain) {
                *alias = Some(table_alias(&plain));
            }
            *name = written;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        match expr {
            ast::Expr::Function(call) => self.call(call),
            ast::Expr::Cast {
                expr, data_type, ..
            } => {
                if is_regclass(data_type) {
                    let lower_case = ObjectName::from(vec![Ident::new("regclass")]);
                    *data_type = ast::DataType::Custom(lower_case, Vec::new());
                    self.regclass(expr);
                } else if is_regclass_array(data_type) {
                    self.regclass_array(expr);
                } else {
                    self.data_type(data_type);
                }
            }
            ast::Expr::TypedString(typed) => self.data_type(&mut typed.data_type),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
