//! The conditions of a step that its table's inverted indexes serve.
//!
//! A search is no access path of its own. It lets a range skip rows that cannot pass the step's
//! filter, which keeps all its conditions. An executor may therefore ignore it.

use super::candidates::reads_prefix_only;
use super::computed::shifted;
use super::implication::implies;
use super::join::Reads;
use super::{Access, Each, Expr, HashKeys, Source, Step};
use crate::DataType;
use crate::functions::inverted::{Class, Filter, Operator};

#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    pub tests: Vec<Test>,
    pub shape: Shape,
}

/// One condition on a key of an index.
#[derive(Clone, Debug, PartialEq)]
pub struct Test {
    /// `Index::id`, and the position of the key in the index.
    pub key: (u16, u8),
    pub operator: Operator,
    pub operand: Expr,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    /// A position in `Search::tests`.
    Test(usize),
    And(Vec<Shape>),
    Or(Vec<Shape>),
}

/// Gives a search to each range of a planned step. Without `has_prefix`, the step is read before
/// the earlier ones.
pub(super) fn attach(
    step: &mut Step,
    hash: Option<&mut HashKeys>,
    conditions: &[Expr],
    has_prefix: bool,
) {
    let is_known = |operand: &Expr| {
        // A hash table is built once.
        let reads = Reads::of(operand, step.offset);
        reads_prefix_only(operand, step.offset)
            && (has_prefix && hash.is_none() || !reads.prefix && !reads.outer)
    };
    let (Some(search), Source::Table { table, access, .. }) =
        (find(step, conditions, &is_known), &mut step.source)
    else {
        return;
    };
    let other = match &mut step.each {
        Some(Each::Joined { scan, .. }) => Some(&mut **scan),
        _ => hash.and_then(|hash| hash.scan.as_mut()),
    };
    for access in other.into_iter().chain([access]) {
        // The executor sorts candidates by columns only.
        let has_columns = |at: usize| {
            table.indexes[at]
                .columns
                .iter()
                .all(|key| key.expression.is_none())
        };
        if let Access::Range(range) = access
            && range.index.is_none_or(has_columns)
        {
            range.search = Some(Box::new(search.clone()));
        }
    }
}

/// True if the function or query `source` computes what `table` is searched for.
pub(super) fn supplies(source: &Step, table: &Step, conditions: &[Expr]) -> bool {
    let is_own = |operand: &Expr| {
        Reads::of(operand, source.offset).is_own()
            && reads_prefix_only(operand, source.offset + source.width)
    };
    !matches!(source.source, Source::Table { .. }) && find(table, conditions, &is_own).is_some()
}

fn find(step: &Step, conditions: &[Expr], is_known: &dyn Fn(&Expr) -> bool) -> Option<Search> {
    // As in PostgreSQL: the cost of a search would reveal the terms of rows that a policy hides.
    let Source::Table {
        table,
        computed,
        guard: None,
        ..
    } = &step.source
    else {
        return None;
    };
    let mut keys = Vec::new();
    for index in table.indexes.iter().filter(|index| index.is_inverted()) {
        let is_implied = |predicate| implies(conditions, &shifted(predicate, step.offset));
        let usable = computed
            .iter()
            .filter(|own| own.id == index.id && own.predicate.as_ref().is_none_or(is_implied));
        for ((position, column), (expr, data_type)) in (0..)
            .zip(&index.columns)
            .zip(usable.flat_map(|own| &own.keys))
        {
            let class = Class::of(column.operator_class.as_deref(), *data_type)?;
            keys.push(((index.id, position), class, shifted(expr, step.offset)));
        }
    }
    keys.first()?;
    let test = |condition: &Expr| {
        keys.iter().find_map(|(key, class, expr)| {
            let (operator, operand) = test_of(condition, *class, expr).filter(|(_, own)| is_known(own))?;
            let is_useless = matches!(operand, Expr::Const(value) if operator.filter(value, None).ok()? == Filter::EVERYTHING);
            (!is_useless).then(|| Test { key: *key, operator, operand: operand.clone() })
        })
    };
    let mut tests = Vec::new();
    conjunction(conditions, &test, &mut tests).map(|shape| Search { tests, shape })
}

fn conjunction(
    conditions: &[Expr],
    test: &dyn Fn(&Expr) -> Option<Test>,
    tests: &mut Vec<Test>,
) -> Option<Shape> {
    let shape = |condition: &Expr| {
        let before = tests.len();
        let found = match condition {
            Expr::And(parts) => conjunction(parts, test, tests),
            Expr::Or(parts) => parts
                .chunks(1)
                .map(|part| conjunction(part, test, tests))
                .collect::<Option<_>>()
                .map(Shape::Or),
            _ => {
                tests.push(test(condition)?);
                Some(Shape::Test(before))
            }
        };
        if found.is_none() {
            tests.truncate(before);
        }
        found
    };
    let parts = Vec::from_iter(conditions.iter().filter_map(shape));
    (!parts.is_empty()).then_some(Shape::And(parts))
}

/// The operator and the operand with which `condition` tests the index's `key`.
fn test_of<'c>(condition: &'c Expr, class: Class, key: &Expr) -> Option<(Operator, &'c Expr)> {
    let is_key = |expr: &Expr| match expr {
        Expr::Cast {
            expr: inner,
            to: DataType::Text,
            max_len: None,
            ..
        } if class == Class::Trigram && **inner == *key => true,
        _ => expr == key,
    };
    match condition {
        Expr::Like {
            expr,
            pattern,
            escape,
            negated: false,
            ..
        } if class == Class::Trigram && is_key(expr) => {
            Some((Operator::Like { escape: *escape }, pattern))
        }
        Expr::Function { function, args } if args.len() == 2 => (0..2).find_map(|side| {
            let operator = Operator::of(class, function.name, side == 0)?;
            is_key(&args[side]).then(|| (operator, &args[1 - side]))
        }),
        _ => None,
    }
}
