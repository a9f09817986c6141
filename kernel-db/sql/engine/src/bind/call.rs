//! Calls: operators, built-in functions, special forms, functions of the user's.

mod extension;
mod letters;
pub(super) mod namesakes;
mod patterns;
mod sequences;
mod user_aggregate;

use std::sync::Arc;

use sqlparser::ast::{self, BinaryOperator, FunctionArguments, UnaryOperator};

use super::arguments::{self, Chosen};
use super::coerce::{cast_expr, with_fields};
use super::inline::inlined;
use super::names::column_parts;
use super::set_function::returns_rows;
use super::stored::name_in_text;
use super::table_function::expression_call;
use super::window::check_has_over;
use super::{Binder, Typed};
use crate::aggregate::is_aggregate;
use crate::cast::{CastContext, cannot_cast};
use crate::catalog::{Flag, Privileges, no_schema};
use crate::functions::{
    Function, is_function, is_ordered_set, resolve_function, resolve_unary, unknown_function,
    unknown_overload,
};
use crate::plan::{Expr, RoutineCall};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::{name_span, object_name, parser};
use kernel_sql_types::errors::no_relation;
use kernel_sql_types::letters::Mode;

/// The parts of a call that matter here.
pub struct Call<'a> {
    pub name: String,
    /// Of the name.
    pub span: sqlparser::tokenizer::Span,
    /// The schema, if one is given, and the name without it.
    pub written: (Option<String>, String),
    pub args: Vec<&'a ast::Expr>,
    /// The names of the last arguments.
    pub names: Vec<String>,
    /// The last argument is marked VARIADIC.
    pub variadic: bool,
    /// OUT parameters have arguments too, as in CALL.
    pub lists_outputs: bool,
    pub star: bool,
    pub distinct: bool,
    pub order: &'a [ast::OrderByExpr],
    pub filter: Option<&'a ast::Expr>,
}

pub(super) fn parts(call: &ast::Function) -> Result<Call<'_>> {
    let written = object_name(&call.name)?;
    let (schema, name) = written.clone();
    let name = match schema.as_deref() {
        None | Some("public" | "pg_catalog") => name,
        Some(schema) => format!("{schema}.{name}"),
    };
    let mut parts = Call {
        name,
        span: name_span(&call.name),
        written,
        args: Vec::new(),
        names: Vec::new(),
        variadic: false,
        lists_outputs: false,
        star: false,
        distinct: false,
        order: &[],
        filter: call.filter.as_deref(),
    };
    let FunctionArguments::List(list) = &call.args else {
        return match &call.args {
            FunctionArguments::None => Ok(parts),
            _ => Err(Error::syntax(
                "a subquery as an argument needs its own parentheses",
            )),
        };
    };
    parts.distinct = matches!(
        list.duplicate_treatment,
        Some(ast::DuplicateTreatment::Distinct)
    );
    for arg in &list.args {
        parts.add_argument(arg)?;
    }
    for clause in &list.clauses {
        match clause {
            ast::FunctionArgumentClause::OrderBy(order) => parts.order = order,
            ast::FunctionArgumentClause::Where(_) => {
                let error = Error::syntax("syntax error at or near \"WHERE\"");
                return Err(error.hint("write FILTER (WHERE ...) after the call"));
            }
            other => return Err(Error::unsupported(format!("clause {other}"))),
        }
    }
    within_group(call, &mut parts)?;
    Ok(parts)
}

/// An ordered-set aggregate takes the expression of WITHIN GROUP as its last argument.
fn within_group<'a>(call: &'a ast::Function, parts: &mut Call<'a>) -> Result<()> {
    let name = &parts.name;
    let wrong = |message: String| Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    match (is_ordered_set(name), call.within_group.is_empty()) {
        (false, true) => Ok(()),
        (false, false) if is_aggregate(name) => wrong(format!(
            "{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP"
        )),
        (false, false) => Err(Error::unsupported(format!("{name} WITHIN GROUP"))),
        (true, true) => wrong(format!(
            "WITHIN GROUP is required for ordered-set aggregate {name}"
        )),
        _ if call.over.is_some() => Err(Error::unsupported(format!("OVER for {name}"))),
        _ if parts.distinct || !parts.order.is_empty() => Err(Error::syntax(
            "cannot use DISTINCT or ORDER BY with WITHIN GROUP",
        )),
        (true, false) => {
            parts
                .args
                .extend(call.within_group.iter().map(|key| &key.expr));
            parts.order = &call.within_group;
            Ok(())
        }
    }
}

/// Name a column gets from a call.
pub fn call_name(call: &ast::Function) -> String {
    object_name(&call.name).map_or_else(|_| "?column?".to_string(), |(_, n)| n)
}

impl Binder<'_> {
    pub(super) fn function(&mut self, call: &ast::Function) -> Result<Typed> {
        if let FunctionArguments::Subquery(query) = &call.args
            && call_name(call) == "array"
        {
            return self.array_subquery(query);
        }
        if let Some(parts) = column_parts(call) {
            return self.qualified_name(&parts);
        }
        if let Some(call) = super::composites::with_whole_rows(call) {
            return self.function(&call);
        }
        let mut call_parts = parts(call)?;
        self.keep_to_schema(&mut call_parts);
        if let Some(folded) = self.user_aggregate(&call_parts, call.over.as_ref())? {
            return Ok(folded);
        }
        let is_special = call.over.is_some() || is_aggregate(&call_parts.name);
        let bound = match &call.over {
            _ if is_special && !call_parts.is_positional() => Err(self.unknown_call(&call_parts)?),
            Some(over) => self.window(&call_parts, over),
            None => self.call(call_parts),
        };
        bound.map_err(|e| self.at(e, name_span(&call.name)))
    }

    fn call(&mut self, call: Call<'_>) -> Result<Typed> {
        if is_aggregate(&call.name) && !self.means_plain_function(&call)? {
            return self.aggregate(&call);
        }
        if call.star || call.distinct || call.filter.is_some() || !call.order.is_empty() {
            return Err(self.no_aggregate(&call)?);
        }
        match call.name.as_str() {
            _ if !call.is_positional() => {}
            "grouping" => return self.grouping_call(&call),
            "coalesce" => return self.without_set_call(|b| b.coalesce(&call)),
            "greatest" | "least" => return self.extreme(&call),
            "nullif" => return self.null_if(&call),
            "nextval" | "currval" | "lastval" => {
                if let Some(bound) = self.sequence_call(&call.name, &call.args)? {
                    return Ok(bound);
                }
            }
            "dbos.partition_of" => return self.partition_of(&call),
            "row" => return self.row(call.args.iter().copied()),
            _ => {}
        }
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            let arg = self.expr(arg)?;
            // JDBC's `{? = call f(?)}` sends a parameter for the result, which is no argument.
            if arg.data_type != DataType::Void || !matches!(arg.expr, Expr::Param(_)) {
                args.push(arg);
            }
        }
        if let Some(function) = self.extension_function(&call, &args)? {
            return self.apply(function, args);
        }
        if let Some(chosen) = self.overload(&call, &args)? {
            self.check_procedure(&chosen.def, &call)?;
            self.note_namesake(&chosen.def, call.span.start);
            let made = self.routine(&chosen, args)?;
            let made = if chosen.def.returns.set {
                self.set_call(expression_call(&chosen.def.name, made.expr, made.data_type))?
            } else {
                made
            };
            let declared = chosen.def.returns.declared_type();
            return Ok(match self.catalog.type_object(declared) {
                Some(crate::catalog::Object::Composite(_))
                    if made.data_type == DataType::Record =>
                {
                    Typed::new(
                        super::cast_expr(made.expr, declared, false, None)?,
                        declared,
                    )
                }
                _ => made,
            });
        }
        let args = arguments::positional(&call, args)?;
        self.built_in_call(&call, args)
    }

    /// A call that no stored function answers: a built-in function or a cast.
    fn built_in_call(&mut self, call: &Call<'_>, args: Vec<Typed>) -> Result<Typed> {
        if matches!(
            call.name.split_once('_'),
            Some(("json" | "jsonb", "populate_record" | "populate_recordset"))
        ) {
            return self.populate(&call.name, args);
        }
        if returns_rows(&call.name) {
            let rows = self.built_in_rows(&call.name, args)?;
            return self.set_call(rows);
        }
        if let Some(lookup) = super::system::lookup(&call.name, &args)? {
            return self.lookup_call(lookup, args);
        }
        let types: Vec<DataType> = args.iter().map(|a| a.data_type).collect();
        if let ("pg_typeof", [of]) = (call.name.as_str(), &args[..]) {
            return self.type_of(self.declared_type(of), args);
        }
        let literal = args.first().and_then(|arg| match &arg.expr {
            Expr::Const(value) => value.as_str(),
            _ => None,
        });
        if literal == Some(crate::settings::HELD_BEFORE) {
            // The lookup makes the plan depend on the stored value.
            self.catalog.held_before();
        }
        if crate::functions::uses_session(&call.name, literal) {
            Flag::SESSION.note();
            // The later statements of a procedure must be planned under the new path or role.
            let may_change_scope = literal.is_none_or(|name| {
                name.eq_ignore_ascii_case("search_path")
                    || name.eq_ignore_ascii_case(crate::settings::PURPOSE)
                    || crate::settings::is_identity(name)
                    || crate::time::style::OUTPUT
                        .iter()
                        .any(|own| name.eq_ignore_ascii_case(own.0))
            });
            if call.name == "set_config" && may_change_scope && !self.growable {
                Flag::DYNAMIC.note();
            }
        }
        if matches!(
            call.name.as_str(),
            "wait_for_change" | "wait_in_line" | "lease_recalls"
        ) {
            Flag::WAITS.note();
        }
        if call.name.starts_with("pg_get_")
            || [
                "_is_visible",
                "_description",
                "_updatable",
                "_has_property",
                "format_type",
            ]
            .iter()
            .any(|end| call.name.ends_with(end))
        {
            Flag::DESCRIBES.note();
        }
        check_has_over(&call.name)?;
        if !is_function(&call.name) {
            self.refuse_other_as_call(&call.name, &args)?;
            // A type's name, called with one argument, is a cast.
            if let (Some(to), Ok([arg])) = (
                DataType::from_internal_name(&call.name).filter(|to| {
                    to.scalar() != DataType::Citext || self.catalog.type_extension(*to).is_some()
                }),
                <[_; 1]>::try_from(args),
            ) {
                let cast = self.coerce(arg, to, CastContext::Explicit)?;
                return Ok(Typed::new(
                    cast.ok_or_else(|| unknown_overload(&call.name, &types))?,
                    to,
                ));
            }
            return Err(unknown_function(&call.name, &types));
        }
        let function = resolve_function(&call.name, &types)?;
        self.apply(function, args)
    }

    fn type_of(&mut self, of: DataType, mut args: Vec<Typed>) -> Result<Typed> {
        let kind = DataType::Regtype;
        let known = Value::Reg {
            kind,
            oid: of.oid(),
            name: crate::extensions::system()?
                .type_name(self.catalog, of)
                .into(),
        };
        args.push(Typed::new(Expr::Const(known), kind));
        self.apply(crate::functions::type_of(), args)
    }

    /// The error for `*`, DISTINCT, ORDER BY or FILTER in a call of what is not a known aggregate.
    fn no_aggregate(&mut self, call: &Call<'_>) -> Result<Error> {
        let name = &call.name;
        if self.is_plain_function(name) {
            let message = format!("{name} is not an aggregate function");
            return Ok(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        check_has_over(name)?;
        self.unknown_call(call)
    }

    /// Whether a function of this name exists that is neither an aggregate nor a window function.
    pub(super) fn is_plain_function(&self, name: &str) -> bool {
        returns_rows(name) || is_function(name) || !self.catalog.functions_named(name).is_empty()
    }

    /// The error for a call of a function that does not exist here.
    pub(super) fn unknown_call(&mut self, call: &Call<'_>) -> Result<Error> {
        let mut types = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            types.push(self.expr(arg)?.data_type);
        }
        Ok(unknown_function(&call.name, &types))
    }

    /// A built-in function or operator over arguments cast to its types.
    fn apply(&mut self, function: Function, args: Vec<Typed>) -> Result<Typed> {
        let variant = crate::functions::regex::letters::unicode_variant(&function);
        let function = variant
            .filter(|_| self.letter_mode(DataType::Text) == Mode::Unicode)
            .unwrap_or(function);
        let args = self.mark_regex(function.name, &function.args, args)?;
        let mut cast = Vec::with_capacity(args.len());
        for (arg, to) in args.into_iter().zip(function.args.clone()) {
            let arg = if to == DataType::Unknown {
                self.settle(arg)?
            } else {
                super::rows::with_result_names(arg)
            };
            let (expr, from) = (arg.expr.clone(), arg.data_type);
            cast.push(match self.coerce(arg, to, CastContext::Explicit)? {
                Some(expr) => expr,
                // "Any": taken as it is.
                None if matches!(to, DataType::Unknown | DataType::Record) => expr,
                None => return Err(cannot_cast(from, to)),
            });
        }
        let ret = function.ret;
        Ok(Typed::new(
            Expr::Function {
                function: Arc::new(function),
                args: cast,
            },
            ret,
        ))
    }

    pub(super) fn operator(
        &mut self,
        op: &BinaryOperator,
        mut left: Typed,
        right: Typed,
    ) -> Result<Typed> {
        let function = self.operator_function(op, left.data_type, right.data_type)?;
        if left.data_type == DataType::Bpchar && matches!(function.name, "~" | "~*" | "!~" | "!~*")
        {
            // A pattern sees the padding, which a cast would remove.
            left.data_type = DataType::Text;
            Flag::RETYPED.note();
        }
        self.apply(function, vec![left, right])
    }

    pub(super) fn unary_operator(&mut self, op: UnaryOperator, operand: Typed) -> Result<Typed> {
        let function = resolve_unary(&op, operand.data_type)?;
        self.apply(function, vec![operand])
    }

    pub(super) fn builtin(&mut self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        let types: Vec<DataType> = args.iter().map(|a| a.data_type).collect();
        let function = resolve_function(name, &types)?;
        self.apply(function, args)
    }

    /// Syntax of its own that means a function.
    pub(super) fn special_form(&mut self, e: &ast::Expr) -> Result<Typed> {
        use ast::Expr as E;
        let (name, list): (&str, Vec<&ast::Expr>) = match e {
            E::Extract { field, expr, .. } => {
                let field = match field {
                    ast::DateTimeField::Custom(name) => name.value.to_lowercase(),
                    other => other.to_string().to_lowercase(),
                };
                let field = Typed::new(Expr::Const(Value::text(field)), DataType::Text);
                let from = self.expr(expr)?;
                return self.builtin("extract", vec![field, from]);
            }
            E::AtTimeZone {
                timestamp,
                time_zone,
            } => ("timezone", vec![time_zone, timestamp]),
            E::Ceil { expr, .. } => ("ceil", vec![expr]),
            E::Floor { expr, .. } => ("floor", vec![expr]),
            E::Position { expr, r#in } => ("strpos", vec![r#in, expr]),
            E::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters,
            } => {
                let name = match trim_where {
                    Some(ast::TrimWhereField::Leading) => "ltrim",
                    Some(ast::TrimWhereField::Trailing) => "rtrim",
                    _ => "btrim",
                };
                let mut list: Vec<&ast::Expr> = vec![expr];
                list.extend(trim_what.as_deref());
                list.extend(trim_characters.iter().flatten());
                (name, list)
            }
            other => {
                let unsupported = || Error::unsupported(format!("expression {other}"));
                return self.pattern_form(other)?.ok_or_else(unsupported);
            }
        };
        let mut args = Vec::with_capacity(list.len());
        for arg in list {
            args.push(self.expr(arg)?);
        }
        // Bit strings have no `strpos`, and that of `citext` ignores case.
        let is_position = name == "strpos" && args.iter().any(|arg| arg.data_type.is_packed());
        self.builtin(if is_position { "position" } else { name }, args)
    }

    fn all_args(&mut self, call: &Call<'_>, least: usize) -> Result<(Vec<Expr>, DataType)> {
        if call.args.len() < least {
            return Err(Error::syntax(format!("{} needs arguments", call.name)));
        }
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            args.push(self.expr(arg)?);
        }
        self.unify(args, &call.name.to_uppercase())
    }

    fn coalesce(&mut self, call: &Call<'_>) -> Result<Typed> {
        let (args, data_type) = self.all_args(call, 1)?;
        Ok(Typed::new(Expr::Coalesce(args), data_type))
    }

    fn extreme(&mut self, call: &Call<'_>) -> Result<Typed> {
        let (args, data_type) = self.all_args(call, 1)?;
        Ok(Typed::new(
            Expr::Extreme {
                greatest: call.name == "greatest",
                args,
            },
            data_type,
        ))
    }

    /// dbos.partition_of('table', key): the partition that holds the key's rows.
    fn partition_of(&mut self, call: &Call<'_>) -> Result<Typed> {
        let [table, key] = call.args.as_slice() else {
            return Err(Error::new(
                sqlstate::UNDEFINED_FUNCTION,
                "dbos.partition_of takes the name of a table and a key",
            ));
        };
        let table = self.expr(table)?;
        let Expr::Const(Value::Text(name)) = table.expr else {
            return Err(Error::unsupported("a computed table name"));
        };
        let qualified = || {
            let (schema, plain) = name_in_text(&name).ok()?;
            self.catalog.table(schema.as_deref(), &plain)
        };
        let found = self.catalog.table(None, &name).or_else(qualified).cloned();
        let table = found.ok_or_else(|| no_relation(&name))?;
        if let Some(home) = table.home {
            let key = Box::new(Expr::Const(Value::Int8(home.into())));
            return Ok(Typed::new(Expr::PartitionOf(key), DataType::Int4));
        }
        let Some(column) = table.partition_column() else {
            return Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                format!("\"{name}\" has no partition key"),
            ));
        };
        let key = self.expr(key)?;
        let key = self.assign(
            key,
            table.columns[column].data_type,
            Some(&table.columns[column].name),
        )?;
        Ok(Typed::new(Expr::PartitionOf(Box::new(key)), DataType::Int4))
    }

    /// The overload of the user's that a call means, if it means one.
    pub(super) fn overload(&self, call: &Call<'_>, args: &[Typed]) -> Result<Option<Chosen>> {
        if let Some(def) = self.called_procedure(call) {
            return Ok(Chosen::of(def, call, args.len()));
        }
        let name = call.name.as_str();
        let (schema, plain) = (call.written.0.as_deref(), &call.written.1);
        if let Some(schema) = schema.filter(|schema| !self.catalog.has_schema(schema)) {
            return Err(no_schema(schema));
        }
        let mut named = if self.may_filter() {
            self.catalog.lending_rows().functions_in(schema, plain)
        } else {
            self.catalog.functions_in(schema, plain)
        };
        let declared = Vec::from_iter(args.iter().map(|arg| self.declared_type(arg)));
        let types = Vec::from_iter(declared.iter().map(|of| self.catalog.base_type(*of)));
        if schema.is_none() && !named.is_empty() {
            self.drop_hidden(&mut named, call, &types)?;
        }
        if named.is_empty() {
            return Ok(None);
        }
        match arguments::choose(&named, call, &types)? {
            None if !namesakes::is_built_in_name(name) => Err(unknown_function(name, &types)),
            chosen => chosen
                .map(|it| it.instantiate(&declared, self.catalog))
                .transpose(),
        }
    }

    fn routine(&mut self, chosen: &Chosen, args: Vec<Typed>) -> Result<Typed> {
        let def = &chosen.def;
        if def.options.is_trigger {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "trigger functions can only be called as triggers",
            ));
        }
        self.require_use(def.secured(), Privileges::EXECUTE)?;
        self.uses.push(def.id);
        let cast = self.routine_arguments(chosen, args)?;
        let data_type = def.returns.data_type;
        let body = inlined(def, self.catalog, &cast);
        self.inlined_call = body.is_some().then_some(def.id);
        if let Some(body) = body {
            return self
                .assign(body, data_type, None)
                .map(|e| Typed::new(e, data_type));
        }
        let call = RoutineCall {
            def: Arc::clone(def),
            args: cast,
        };
        Ok(Typed::new(Expr::Routine(Box::new(call)), data_type))
    }

    /// SQL text of the catalogue as a value of a type: column defaults, argument defaults.
    pub(super) fn default_value(
        &mut self,
        text: &str,
        to: DataType,
        max_len: Option<u32>,
    ) -> Result<Expr> {
        let parsed = parser::parse_expression(text)?;
        let before = (self.text.take(), self.nodes_left);
        let bound = self.as_stored(|binder| {
            let value = with_fields(binder.expr(&parsed)?, to, max_len)?;
            binder.assign(value, to, None)
        });
        // What stands in the catalogue is not in the text: each row of an INSERT may have it.
        (self.text, self.nodes_left) = before;
        let expr = bound?;
        match max_len {
            Some(_) => cast_expr(expr, to, false, max_len),
            None => Ok(expr),
        }
    }
}
