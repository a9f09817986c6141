//! The GROUP BY clause: plain keys, ROLLUP, CUBE and GROUPING SETS; and the function GROUPING.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};

use super::aggregate::has_aggregate;
use super::call::{Call, call_name};
use super::rows::unnested;
use super::select::{Selected, ordinal};
use super::stored_names::{has_current_name, without_current_name};
use super::{Binder, Typed};
use crate::DataType;
use crate::plan::{Expr, GroupingSet};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;

/// Until a query is planned, the result of its n-th GROUPING call is this place plus n.
pub(super) const GROUPING_PLACES: usize = usize::MAX / 3;

// PostgreSQL's limits.
const SETS_MAX: usize = 4096;
const CUBE_ELEMENTS_MAX: usize = 12;
const GROUPING_ARGUMENTS_MAX: usize = 31;

/// Grouping sets, each a list of indexes of keys.
type Sets = Vec<Vec<usize>>;

#[derive(Default)]
pub(super) struct GroupBy {
    /// The distinct keys of all sets.
    pub keys: Vec<Expr>,
    /// For each key, the entry of the select list that it stands for.
    entries: Vec<Option<usize>>,
    /// None without GROUP BY.
    sets: Sets,
}

impl GroupBy {
    pub fn is_empty(&self) -> bool {
        self.sets.is_empty()
    }

    /// The entries of the select list that a set may leave out or that are volatile, each with the
    /// index of its key. Comparing expressions does not find them: an entry may be a constant, or
    /// equal to another.
    pub fn fixed_entries(&self) -> Vec<(usize, usize)> {
        let entries = self.entries.iter().enumerate();
        let entries =
            entries.filter(|(key, _)| self.sets.len() > 1 || self.keys[*key].calls_volatile());
        entries
            .filter_map(|(key, entry)| entry.map(|entry| (entry, key)))
            .collect()
    }

    /// The keys that are in every set.
    pub fn common_keys(&self) -> Vec<Expr> {
        let common = (0..self.keys.len()).filter(|key| self.sets.iter().all(|s| s.contains(key)));
        common.map(|key| self.keys[key].clone()).collect()
    }

    /// The sets with their results of the GROUPING calls. Keys from the index `written` on depend on
    /// the common keys, and belong to every set.
    pub fn planned_sets(&self, written: usize, calls: &[Vec<Expr>]) -> Result<Vec<GroupingSet>> {
        let mut arguments: Sets = Vec::with_capacity(calls.len());
        for call in calls {
            let keys = call.iter().map(|arg| position(&self.keys[..written], arg));
            arguments.push(keys.collect::<Option<_>>().ok_or_else(|| {
                let message = "arguments to GROUPING must be grouping expressions of the associated query level";
                Error::new(sqlstate::GROUPING_ERROR, message)
            })?);
        }
        let planned = |set: &Vec<usize>| {
            let has = |key: usize| key >= written || set.contains(&key);
            let bit = |mask: i32, key: &usize| mask << 1 | i32::from(!has(*key));
            GroupingSet {
                has_key: (0..self.keys.len()).map(has).collect(),
                masks: arguments.iter().map(|a| a.iter().fold(0, bit)).collect(),
            }
        };
        Ok(match self.sets.is_empty() {
            true => vec![planned(&Vec::new())],
            false => self.sets.iter().map(planned).collect(),
        })
    }
}

fn position(keys: &[Expr], key: &Expr) -> Option<usize> {
    keys.iter().position(|other| other == key)
}

/// The keys of one GROUP BY clause while it is bound.
struct Keys<'s> {
    selected: &'s Selected,
    list: Vec<Expr>,
    entries: Vec<Option<usize>>,
}

impl Keys<'_> {
    /// The index of a key, which is added if it is new. As in PostgreSQL, two entries of the select
    /// list are different keys even if their expressions are equal.
    fn index_of(&mut self, key: Expr, entry: Option<usize>) -> usize {
        let found = match entry {
            Some(_) => self.entries.iter().position(|other| *other == entry),
            None => position(&self.list, &key),
        };
        found.unwrap_or_else(|| {
            self.list.push(key);
            self.entries.push(entry);
            self.list.len() - 1
        })
    }
}

impl Binder<'_> {
    pub(super) fn group_by(
        &mut self,
        select: &ast::Select,
        selected: &Selected,
    ) -> Result<GroupBy> {
        let items = match &select.group_by {
            ast::GroupByExpr::Expressions(list, modifiers) if modifiers.is_empty() => list,
            _ => return Err(Error::unsupported("this form of GROUP BY")),
        };
        if items.is_empty() {
            return Ok(GroupBy::default());
        }
        let mut keys = Keys {
            selected,
            list: Vec::new(),
            entries: Vec::new(),
        };
        let mut sets = vec![Vec::new()];
        for item in items {
            let own = self.grouping_item(item, &mut keys)?;
            check_sets(sets.len() * own.len())?;
            let product = |set: &Vec<usize>| {
                own.iter()
                    .map(|own| [&set[..], own].concat())
                    .collect::<Sets>()
            };
            sets = sets.iter().flat_map(product).collect();
        }
        Ok(GroupBy {
            keys: keys.list,
            entries: keys.entries,
            sets,
        })
    }

    fn grouping_item(&mut self, item: &ast::Expr, keys: &mut Keys<'_>) -> Result<Sets> {
        let (is_cube, elements) = match item {
            ast::Expr::Rollup(elements) => (false, elements.clone()),
            ast::Expr::Cube(elements) => (true, elements.clone()),
            ast::Expr::GroupingSets(elements) => {
                let mut sets = Vec::new();
                for element in elements {
                    match element.as_slice() {
                        [one] => sets.extend(self.grouping_item(one, keys)?),
                        several => sets.push(self.group_keys(several, keys)?),
                    }
                    check_sets(sets.len())?;
                }
                return Ok(sets);
            }
            other => match nested_item(other) {
                Some(nested) => nested,
                None => return Ok(vec![self.group_keys(std::slice::from_ref(other), keys)?]),
            },
        };
        let mut units: Sets = Vec::with_capacity(elements.len());
        for element in &elements {
            units.push(self.group_keys(element, keys)?);
        }
        if !is_cube {
            check_sets(units.len() + 1)?;
            return Ok((0..=units.len())
                .rev()
                .map(|n| units[..n].concat())
                .collect());
        }
        if units.len() > CUBE_ELEMENTS_MAX {
            let message = format!("CUBE is limited to {CUBE_ELEMENTS_MAX} elements");
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
        let subset = |bits: usize| {
            let chosen = units.iter().enumerate().filter(|(i, _)| bits >> i & 1 == 0);
            chosen.flat_map(|(_, unit)| unit.clone()).collect()
        };
        Ok((0..1 << units.len()).map(subset).collect())
    }

    /// Indexes of the keys in `list`. Parentheses around several keys only group them.
    fn group_keys(&mut self, list: &[ast::Expr], keys: &mut Keys<'_>) -> Result<Vec<usize>> {
        let mut indexes = Vec::with_capacity(list.len());
        for e in list {
            if let ast::Expr::Tuple(inner) = unnested(e) {
                indexes.extend(self.group_keys(inner, keys)?);
                continue;
            }
            let (key, entry) = self.group_key(e, keys.selected)?;
            check_key(&key)?;
            let entry = entry.filter(|_| !has_current_name(&key));
            indexes.push(keys.index_of(without_current_name(key), entry));
        }
        Ok(indexes)
    }

    /// A position in the select list, a column, the name of an output column, or an expression.
    /// Returns the key and its entry in the select list.
    fn group_key(&mut self, e: &ast::Expr, selected: &Selected) -> Result<(Expr, Option<usize>)> {
        let e = unnested(e);
        let position = ordinal(e, selected.columns.len()).map_err(|_| {
            let message = format!("GROUP BY position {e} is not in select list");
            self.at(
                Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message),
                ast::Spanned::span(e),
            )
        })?;
        if let Some(position) = position {
            selected.check_comparable(position)?;
            return Ok((selected.project[position].clone(), Some(position)));
        }
        if let ast::Expr::Identifier(id) = e {
            let name = ident(id);
            let is_column = self.scope()?.columns.iter().any(|c| c.name == name);
            let alias = selected.columns.iter().position(|c| c.name == name);
            if let (false, Some(position)) = (is_column, alias) {
                selected.check_comparable(position)?;
                return Ok((selected.project[position].clone(), Some(position)));
            }
        }
        let bound = self.expr(e)?;
        let key = self.key(bound)?;
        let entry = self::position(&selected.project, &key);
        Ok((key, entry))
    }

    /// `GROUPING(a, b)`: a bit for each argument, set if the row's grouping set lacks it.
    pub(super) fn grouping_call(&mut self, call: &Call<'_>) -> Result<Typed> {
        if call.args.is_empty() {
            return Err(Error::syntax("GROUPING needs arguments"));
        }
        if call.args.len() > GROUPING_ARGUMENTS_MAX {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(Error::new(sqlstate::TOO_MANY_ARGUMENTS, message));
        }
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            let bound = self.expr(arg)?;
            args.push(without_current_name(self.settle(bound)?.expr));
        }
        if args.iter().any(|arg| matches!(arg, Expr::Outer { .. })) {
            return Err(Error::unsupported("GROUPING of an outer query's column"));
        }
        let Some(level) = self.aggregates.last_mut().filter(|l| l.forbidden.is_none()) else {
            let message = "grouping operations are not allowed here";
            return Err(Error::new(sqlstate::GROUPING_ERROR, message));
        };
        let calls = &mut level.groupings;
        let same = calls.iter().position(|other| *other == args);
        let index = same.unwrap_or_else(|| {
            calls.push(args);
            calls.len() - 1
        });
        Ok(Typed::new(
            Expr::Column(GROUPING_PLACES + index),
            DataType::Int4,
        ))
    }
}

/// Inside GROUPING SETS the parser reads ROLLUP and CUBE as calls. True for CUBE.
fn nested_item(e: &ast::Expr) -> Option<(bool, Vec<Vec<ast::Expr>>)> {
    let ast::Expr::Function(call) = e else {
        return None;
    };
    let (name, FunctionArguments::List(list)) = (call_name(call), &call.args) else {
        return None;
    };
    if call.name.0.len() > 1
        || !list.clauses.is_empty()
        || !["cube", "rollup"].contains(&name.as_str())
    {
        return None;
    }
    let elements = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => Some(vec![e.clone()]),
        _ => None,
    });
    Some((name == "cube", elements.collect::<Option<_>>()?))
}

fn check_sets(sets: usize) -> Result<()> {
    if sets > SETS_MAX {
        let message = format!("too many grouping sets present (maximum {SETS_MAX})");
        return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
    }
    Ok(())
}

fn check_key(key: &Expr) -> Result<()> {
    let mut window = false;
    key.walk(&mut |e| window |= matches!(e, Expr::Window(_)));
    if window {
        let message = "window functions are not allowed in GROUP BY";
        return Err(Error::new(sqlstate::WINDOWING_ERROR, message));
    }
    if has_aggregate(key) || key.max_column() >= Some(GROUPING_PLACES) {
        let message = "aggregate functions are not allowed in GROUP BY";
        return Err(Error::new(sqlstate::GROUPING_ERROR, message));
    }
    Ok(())
}
