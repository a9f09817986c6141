//! From the arguments of a call to the parameters of a function: named and mixed notation,
//! defaults, and VARIADIC.

use std::sync::Arc;

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use super::call::Call;
use super::{Binder, Typed};
use crate::catalog::{self, ArgMode, Catalog, FunctionDef};
use crate::functions::{Binding, choose_own, unknown_function};
use crate::plan::Expr;
use crate::{DataType, Value, array};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::variadic_array;
use kernel_sql_syntax::ident;
use kernel_sql_types::types::Polymorphic;

/// Built-in functions whose parameters have names. `name=text` gives a default.
const BUILT_IN: &[(&str, &str)] = &[
    (
        "jsonb_insert",
        "jsonb_in path replacement insert_after=false",
    ),
    (
        "jsonb_set",
        "jsonb_in path replacement create_if_missing=true",
    ),
    ("make_date", "year month day"),
    (
        "make_interval",
        "years=0 months=0 weeks=0 days=0 hours=0 mins=0 secs=0",
    ),
    ("make_time", "hour min sec"),
    ("make_timestamp", "year month mday hour min sec"),
    ("make_timestamptz", "year month mday hour min sec"),
    ("make_timestamptz", "year month mday hour min sec timezone"),
    ("parse_ident", "str strict=true"),
];

/// Built-in functions whose last parameter is VARIADIC.
const VARIADIC_BUILT_IN: &str = "concat concat_ws format num_nulls num_nonnulls \
    json_build_array json_build_object json_extract_path json_extract_path_text \
    jsonb_build_array jsonb_build_object jsonb_delete jsonb_extract_path jsonb_extract_path_text";

impl<'a> Call<'a> {
    pub(super) fn add_argument(&mut self, arg: &'a FunctionArg) -> Result<()> {
        let syntax = |message: &str| Err(Error::syntax(message));
        if self.variadic {
            return syntax("VARIADIC must be the last argument");
        }
        let value = match arg {
            FunctionArg::Unnamed(_) if !self.names.is_empty() => {
                return syntax("positional argument cannot follow named argument");
            }
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => value,
            FunctionArg::Unnamed(FunctionArgExpr::Wildcard) => {
                self.star = true;
                return Ok(());
            }
            FunctionArg::Named {
                name,
                arg: FunctionArgExpr::Expr(value),
                operator:
                    ast::FunctionArgOperator::RightArrow | ast::FunctionArgOperator::Assignment,
            } => {
                let name = ident(name);
                if self.names.contains(&name) {
                    return syntax(&format!("argument name \"{name}\" used more than once"));
                }
                self.names.push(name);
                value
            }
            other => return Err(Error::unsupported(format!("argument {other}"))),
        };
        let array = variadic_array(value);
        self.variadic |= array.is_some();
        self.args.push(array.unwrap_or(value));
        Ok(())
    }

    /// Whether all arguments are positional, and none is VARIADIC.
    pub(super) fn is_positional(&self) -> bool {
        self.names.is_empty() && !self.variadic
    }

    /// The index of the parameter for each of `count` arguments. `parameters` are names, each with
    /// whether it has a default. None if the call does not fit.
    pub(super) fn positions(
        &self,
        count: usize,
        parameters: &[(&str, bool)],
    ) -> Option<Vec<usize>> {
        let positional = count.checked_sub(self.names.len())?;
        let mut positions: Vec<usize> = (0..positional).collect();
        for name in &self.names {
            let found = parameters.iter().position(|(known, _)| known == name);
            positions.push(found.filter(|at| *at >= positional)?);
        }
        let mut all = parameters.iter().enumerate();
        let complete = all.all(|(at, (_, default))| *default || positions.contains(&at));
        (complete && count <= parameters.len()).then_some(positions)
    }
}

/// A user's function, and where a call's arguments go.
pub(super) struct Chosen {
    pub def: Arc<FunctionDef>,
    /// The parameter of each argument.
    pub positions: Vec<usize>,
    /// The VARIADIC parameter, if its arguments are the elements of its array.
    packed: Option<usize>,
    /// As [`Call::lists_outputs`].
    lists_outputs: bool,
}

/// The parameters that a call has arguments for.
fn listed(def: &FunctionDef, lists_outputs: bool) -> Vec<&catalog::FunctionArg> {
    if lists_outputs {
        def.args.iter().collect()
    } else {
        def.inputs().collect()
    }
}

impl Chosen {
    pub fn of(def: &Arc<FunctionDef>, call: &Call<'_>, count: usize) -> Option<Self> {
        let listed = listed(def, call.lists_outputs);
        let packs = def.options.variadic && call.is_positional() && count >= listed.len();
        let last_input = listed
            .iter()
            .rposition(|arg| matches!(arg.mode, ArgMode::In | ArgMode::InOut));
        let packed = last_input.filter(|_| packs);
        let positions = match packed {
            Some(array) => (0..listed.len())
                .chain(std::iter::repeat(array))
                .take(count)
                .collect(),
            None => {
                let parameters = listed
                    .iter()
                    .map(|a| (a.name.as_str(), a.default.is_some()));
                call.positions(count, &Vec::from_iter(parameters))?
            }
        };
        Some(Self {
            def: Arc::clone(def),
            positions,
            packed,
            lists_outputs: call.lists_outputs,
        })
    }

    /// The type that each argument is cast to.
    fn types(&self) -> Vec<DataType> {
        let listed = listed(&self.def, self.lists_outputs);
        let of = |at: &usize| match listed[*at].data_type {
            array if self.packed == Some(*at) => array.variadic_element(),
            declared => declared,
        };
        self.positions.iter().map(of).collect()
    }

    /// Replaces a polymorphic function by its instance for arguments of these declared types.
    pub fn instantiate(mut self, declared: &[DataType], catalog: &Catalog) -> Result<Self> {
        if !self.def.is_polymorphic() {
            return Ok(self);
        }
        let types = Vec::from_iter(declared.iter().map(|of| catalog.base_type(*of)));
        let binding = Binding::of(&self.types(), &types);
        let binding = binding.ok_or_else(|| unknown_function(&self.def.name, &types))?;
        let is_element = |of: DataType| {
            matches!(
                of,
                DataType::Any(Polymorphic::Element | Polymorphic::NonArray)
            )
        };
        let pairs = self.types().into_iter().zip(declared.iter().copied());
        let mut given = pairs
            .filter(|(to, of)| is_element(*to) && *of != DataType::Unknown)
            .map(|(_, of)| of);
        let first = given.next().filter(|of| matches!(of, DataType::Domain(_)));
        let domain = first.filter(|first| given.all(|other| other == *first));
        let args = self.def.args.iter();
        let domains = Vec::from_iter(args.map(|arg| domain.filter(|_| is_element(arg.data_type))));
        self.def = self.def.instance(binding, &domains, catalog)?;
        Ok(self)
    }
}

/// The function among `named` that a call means. None if it means a built-in one, or none fits.
pub(super) fn choose(
    named: &[Arc<FunctionDef>],
    call: &Call<'_>,
    types: &[DataType],
) -> Result<Option<Chosen>> {
    let fitting = named
        .iter()
        .filter_map(|def| Chosen::of(def, call, types.len()));
    let mut fitting: Vec<Chosen> = fitting.collect();
    // A function that takes the same types without VARIADIC comes first.
    let fixed = fitting.iter().filter(|chosen| chosen.packed.is_none());
    let fixed: Vec<_> = fixed.map(Chosen::types).collect();
    fitting.retain(|chosen| chosen.packed.is_none() || !fixed.contains(&chosen.types()));
    if fitting.is_empty() {
        return Ok(None);
    }
    let signatures: Vec<_> = fitting.iter().map(Chosen::types).collect();
    let at = choose_own(&call.name, &signatures, types)?;
    Ok(at.map(|at| fitting.swap_remove(at)))
}

impl Binder<'_> {
    /// One value for each input parameter of the chosen function.
    pub(super) fn routine_arguments(
        &mut self,
        chosen: &Chosen,
        args: Vec<Typed>,
    ) -> Result<Vec<Expr>> {
        let inputs: Vec<_> = chosen.def.inputs().collect();
        let mut given: Vec<Vec<Expr>> = vec![Vec::new(); inputs.len()];
        for ((arg, at), to) in args.into_iter().zip(&chosen.positions).zip(chosen.types()) {
            let domain = inputs[*at].domain.and_then(|of| self.catalog.domain_of(of));
            let arg =
                super::coerce::with_fields(arg, to, domain.and_then(|def| def.value.max_len))?;
            given[*at].push(self.assign(arg, to, None)?);
        }
        let mut values = Vec::with_capacity(inputs.len());
        for (input, mut items) in inputs.iter().zip(given) {
            let is_packed = chosen.packed == Some(values.len());
            values.push(match input.data_type.element().filter(|_| is_packed) {
                Some(element) => Expr::Array { element, items },
                None if !items.is_empty() => items.swap_remove(0),
                None => {
                    let text = input.default.as_deref().unwrap_or("NULL");
                    self.default_value(text, input.data_type, None)?
                }
            });
        }
        Ok(values)
    }
}

/// The arguments of a built-in function in positional order, with defaults filled in and a
/// VARIADIC array spread.
pub(super) fn positional(call: &Call<'_>, mut args: Vec<Typed>) -> Result<Vec<Typed>> {
    let types: Vec<DataType> = args.iter().map(|arg| arg.data_type).collect();
    if call.variadic && VARIADIC_BUILT_IN.split(' ').any(|name| name == call.name) {
        let elements = args.pop().map(spread).transpose()?;
        args.extend(elements.into_iter().flatten());
        if args.is_empty() && !call.name.starts_with("json") {
            return Err(Error::unsupported(
                "an empty array as the only VARIADIC argument",
            ));
        }
        return Ok(args);
    }
    for (_, list) in BUILT_IN.iter().filter(|(name, _)| *name == call.name) {
        let split = |parameter: &'static str| parameter.split_once('=').unwrap_or((parameter, ""));
        let (names, defaults): (Vec<&str>, Vec<&str>) = list.split(' ').map(split).unzip();
        let optional = defaults.iter().map(|default| !default.is_empty());
        let parameters: Vec<_> = names.into_iter().zip(optional).collect();
        let Some(positions) = call.positions(args.len(), &parameters) else {
            continue;
        };
        let literal = |text| Typed::new(Expr::Const(Value::text(text)), DataType::Unknown);
        let mut ordered: Vec<Typed> = defaults.into_iter().map(literal).collect();
        for (arg, at) in args.into_iter().zip(positions) {
            ordered[at] = arg;
        }
        return Ok(ordered);
    }
    if call.names.is_empty() {
        return Ok(args);
    }
    Err(unknown_function(&call.name, &types))
}

fn spread(array: Typed) -> Result<Vec<Typed>> {
    let Some(element) = array.data_type.element() else {
        return Err(Error::new(
            sqlstate::DATATYPE_MISMATCH,
            "VARIADIC argument must be an array",
        ));
    };
    let items = match array.expr {
        Expr::Array {
            element: own,
            items,
        } if own == element => Some(items),
        Expr::Const(value) => {
            array::items(&value).map(|items| items.iter().cloned().map(Expr::Const).collect())
        }
        _ => None,
    };
    let items = items.ok_or_else(|| {
        Error::unsupported("a computed array as the VARIADIC argument of a built-in function")
    })?;
    Ok(items.into_iter().map(|e| Typed::new(e, element)).collect())
}
