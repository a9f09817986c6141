//! The values of an expression for all rows of a batch.
//!
//! An expression here reads only places of the batch and constants. AND, OR, CASE and COALESCE evaluate an
//! operand only for the rows that reach it, so no row fails that would not fail alone. What has no kernel is
//! evaluated by the row executor, once for each distinct input. If all its inputs are constants, so is
//! an expression's value.

use kernel_base::error::{Error, Result};
use kernel_sql_columns::{
    Batch, BooleanArray, BooleanBuffer, BooleanBufferBuilder, Builder, Inserted, KeyTable, Kind,
    NullBuffer, Places, Vector, kernels, selected,
};
use kernel_sql_engine::exec::eval::eval;
use kernel_sql_engine::exec::truth::holds;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::plan::{CompareOp, Expr};
use kernel_sql_types::{Value, array};

use super::patterns;

/// The bound of one computed vector. A larger one fails with 54000, and its batch is then halved.
const VECTOR_BYTES_MAX: usize = 64 << 20;
/// A longer list of constants is searched, and not compared one by one.
const COMPARED_MAX: usize = 8;
/// Bounds the recursion over the operands of COALESCE.
const COALESCED_MAX: usize = 8;
/// A simple condition is evaluated for all rows if more than one of so many needs it.
const SPARSE: usize = 8;
/// So many pairs of adjacent rows show whether inputs repeat, in a batch of many more rows.
const SAMPLED_PAIRS: usize = 256;

/// A vector for some rows of a batch, or for all.
pub type Part = (Option<Vec<u32>>, Vector);

pub fn places_of<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Places {
    let mut places = Places::new();
    for expr in exprs {
        expr.columns(&mut |place| places.extend([place]));
    }
    places
}

/// True if the evaluation may succeed for each half of the batch.
pub fn is_too_large(error: &Error, batch: &Batch) -> bool {
    batch.rows > 1 && error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED
}

pub fn values(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
    match expr {
        Expr::Const(value) => Ok(Vector::Constant(value.clone())),
        Expr::Column(place) => Ok(batch.column(*place)?.clone()),
        _ if batch.rows > 1 && reads_only_constants(expr, batch) => {
            let one = each_row(expr, &batch.only(&places_of([expr])).slice(0, 1), ctx)?;
            Ok(Vector::Constant(one.get(0)))
        }
        // The kernels of the enclosing expression may need an array.
        _ => computed(expr, batch, ctx)?.expanded(batch.rows),
    }
}

fn reads_only_constants(expr: &Expr, batch: &Batch) -> bool {
    let mut is_constant = true;
    expr.columns(&mut |place| {
        is_constant = is_constant && matches!(batch.find(place), Some(Vector::Constant(_)));
    });
    is_constant
}

fn computed(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
    let computed = match expr {
        Expr::Function { function, args } => match (function.name, &args[..]) {
            (symbol @ ("+" | "-" | "*" | "/" | "%"), [left, right]) => {
                let (left, right) = (values(left, batch, ctx)?, values(right, batch, ctx)?);
                kernels::arithmetic((symbol, function.ret), (&left, &right), batch.rows)
            }
            ("starts_with", [text, Expr::Const(Value::Text(prefix))]) => {
                kernels::starts_with(&values(text, batch, ctx)?, prefix).map(Vector::from)
            }
            _ => None,
        },
        Expr::Extreme { greatest, args } => {
            kernels::extreme(*greatest, &all_values(args, batch, ctx)?, batch.rows)
        }
        Expr::Coalesce(list) if list.len() <= COALESCED_MAX => Some(coalesce(list, batch, ctx)?),
        Expr::Cast {
            expr,
            to,
            max_len: None,
            ..
        } => kernels::cast(&values(expr, batch, ctx)?, *to),
        Expr::Case { .. } => Some(in_row_order(parts(expr, batch, ctx)?, batch.rows)?),
        _ => by_kernel(expr, batch, ctx)?.map(Vector::from),
    };
    computed.map_or_else(|| row_by_row(expr, batch, ctx), Ok)
}

pub fn all_values(exprs: &[Expr], batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vec<Vector>> {
    exprs.iter().map(|expr| values(expr, batch, ctx)).collect()
}

/// As [`values`], with a part for each branch of a CASE. The branches may be of different kinds.
pub fn parts(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vec<Part>> {
    let Expr::Case { whens, otherwise } = expr else {
        return Ok(vec![(None, values(expr, batch, ctx)?)]);
    };
    let (mut open, mut parts) = (BooleanBuffer::new_set(batch.rows), Vec::new());
    let mut add = |expr: &Expr, rows: &BooleanBuffer, ctx: &mut ExecCtx<'_>| -> Result<()> {
        let count = rows.count_set_bits();
        if count > 0 && count == batch.rows {
            parts.push((None, values(expr, batch, ctx)?));
        } else if count > 0 {
            let rows = selected(rows);
            let vector = values(expr, &narrowed(expr, batch, &rows)?, ctx)?;
            parts.push((Some(rows), vector));
        }
        Ok(())
    };
    for (when, then) in whens {
        let taken = passing(std::slice::from_ref(when), batch, open.clone(), ctx)?;
        open = &open & &!&taken;
        add(then, &taken, ctx)?;
    }
    let null = Expr::Const(Value::Null);
    add(otherwise.as_deref().unwrap_or(&null), &open, ctx)?;
    Ok(parts)
}

fn in_row_order(parts: Vec<Part>, rows: usize) -> Result<Vector> {
    let (mut order, mut next, mut vectors) = (vec![0; rows], 0, Vec::new());
    for (positions, vector) in parts {
        let Some(positions) = positions else {
            return Ok(vector);
        };
        for row in &positions {
            order[*row as usize] = next;
            next += 1;
        }
        vectors.push((vector, positions.len()));
    }
    Vector::concat(&vectors)?.take(&order)
}

fn coalesce(list: &[Expr], batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
    let Some((first, rest)) = list.split_first() else {
        return Ok(Vector::Constant(Value::Null));
    };
    let head = values(first, batch, ctx)?;
    if rest.is_empty() || !head.may_have_nulls() {
        return Ok(head);
    }
    if matches!(head, Vector::Constant(Value::Null)) {
        return coalesce(rest, batch, ctx);
    }
    let rows = 0..batch.rows as u32;
    let missing = match kernels::not_null(&head, batch.rows) {
        Some(has_value) => selected(&!&has_value),
        None => Vec::from_iter(rows.clone().filter(|row| head.is_null(*row as usize))),
    };
    if missing.is_empty() {
        return Ok(head);
    }
    if missing.len() == batch.rows {
        return coalesce(rest, batch, ctx);
    }
    let others = coalesce(rest, &batch.only(&places_of(rest)).take(&missing)?, ctx)?;
    let mut order = Vec::from_iter(rows.clone());
    for (row, other) in missing.iter().zip(rows.end..) {
        order[*row as usize] = other;
    }
    Vector::concat(&[(head, batch.rows), (others, missing.len())])?.take(&order)
}

fn narrowed(expr: &Expr, batch: &Batch, rows: &[u32]) -> Result<Batch> {
    batch.only(&places_of([expr])).take(rows)
}

/// The rows of `open` for which all conditions are true.
pub fn passing(
    conditions: &[Expr],
    batch: &Batch,
    mut open: BooleanBuffer,
    ctx: &mut ExecCtx<'_>,
) -> Result<BooleanBuffer> {
    for condition in conditions {
        let truths = truths_within(condition, batch, &open, ctx)?;
        open = &open & &kernels::rows_where(&truths, true);
    }
    Ok(open)
}

fn truths(condition: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<BooleanArray> {
    let truths = kernels::truths(&values(condition, batch, ctx)?, batch.rows);
    truths.ok_or_else(|| Error::internal("a condition is not boolean"))
}

/// The other rows than those of `open` may have any value.
fn truths_within(
    condition: &Expr,
    batch: &Batch,
    open: &BooleanBuffer,
    ctx: &mut ExecCtx<'_>,
) -> Result<BooleanArray> {
    let count = open.count_set_bits();
    if count == 0 {
        return Ok(BooleanArray::new_null(batch.rows));
    }
    if count == batch.rows || count * SPARSE > batch.rows && is_simple(condition) {
        return truths(condition, batch, ctx);
    }
    let rows = selected(open);
    let found = truths(condition, &narrowed(condition, batch, &rows)?, ctx)?;
    let spread = |bits: &BooleanBuffer| {
        let mut all = BooleanBufferBuilder::new(batch.rows);
        all.append_n(batch.rows, false);
        bits.set_indices()
            .for_each(|at| all.set_bit(rows[at] as usize, true));
        all.finish()
    };
    let nulls = known_rows(&found).map(|valid| NullBuffer::new(spread(&valid)));
    Ok(BooleanArray::new(spread(found.values()), nulls))
}

/// None if no row is unknown.
fn known_rows(truths: &BooleanArray) -> Option<BooleanBuffer> {
    let (_, nulls) = truths.clone().into_parts();
    nulls.map(NullBuffer::into_inner)
}

/// True if the condition cannot fail, and only compares.
fn is_simple(condition: &Expr) -> bool {
    let mut simple = true;
    condition.walk(&mut |e| {
        simple &= matches!(
            e,
            Expr::Const(_)
                | Expr::Column(_)
                | Expr::Compare { .. }
                | Expr::Distinct { .. }
                | Expr::IsNull { .. }
                | Expr::And(_)
                | Expr::Or(_)
                | Expr::Not(_)
        );
    });
    simple
}

/// None if the expression is no condition, or no kernel takes its operands.
fn by_kernel(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Option<BooleanArray>> {
    let rows = batch.rows;
    Ok(match expr {
        Expr::Compare { op, left, right } => {
            let (left, right) = (values(left, batch, ctx)?, values(right, batch, ctx)?);
            kernels::compare(|order| holds(*op, order), (&left, &right), rows)
        }
        Expr::Distinct {
            left,
            right,
            negated: not,
        } => {
            let left = values(left, batch, ctx)?;
            let right = values(right, batch, ctx)?;
            kernels::distinct(&left, &right, rows).map(|found| negated(found, *not))
        }
        Expr::And(list) => Some(connective(list, false, batch, ctx)?),
        Expr::Or(list) => Some(connective(list, true, batch, ctx)?),
        Expr::Not(operand) => Some(negated(truths(operand, batch, ctx)?, true)),
        Expr::IsNull { expr, negated: not } => kernels::not_null(&values(expr, batch, ctx)?, rows)
            .map(|has_value| negated(BooleanArray::new(has_value, None), !not)),
        Expr::In(list) => {
            let constant = |item: &Expr| match item {
                Expr::Const(value) => Some(value.clone()),
                _ => None,
            };
            let items = list.list.iter().take(COMPARED_MAX + 1).map(constant);
            match items.collect::<Option<Vec<Value>>>() {
                Some(items) => among(&list.expr, &items, batch, ctx)?,
                None => None,
            }
            .map(|found| negated(found, list.negated))
        }
        Expr::Any(any) if any.op == CompareOp::Eq && !any.all => match &any.array {
            Expr::Const(list) => match array::items(list) {
                Some(items) => among(&any.expr, items, batch, ctx)?,
                None => None,
            },
            _ => None,
        },
        Expr::Like {
            expr,
            pattern,
            escape,
            insensitive: false,
            negated: not,
        } => match &**pattern {
            Expr::Const(Value::Text(pattern)) => {
                kernels::like(&values(expr, batch, ctx)?, pattern, *escape)
                    .map(|found| negated(found, *not))
            }
            _ => None,
        },
        _ => None,
    })
}

fn negated(truths: BooleanArray, is_negated: bool) -> BooleanArray {
    let (values, nulls) = truths.into_parts();
    BooleanArray::new(if is_negated { !&values } else { values }, nulls)
}

/// AND and OR over their operands' values. `decisive` is the value that ends the evaluation of a row.
struct Connective {
    decisive: bool,
    open: BooleanBuffer,
    unknown: BooleanBuffer,
}

impl Connective {
    fn new(decisive: bool, rows: usize) -> Self {
        Self {
            decisive,
            open: BooleanBuffer::new_set(rows),
            unknown: BooleanBuffer::new_unset(rows),
        }
    }

    fn add(&mut self, truths: &BooleanArray) {
        if let Some(known) = known_rows(truths) {
            self.unknown = &self.unknown | &!&known;
        }
        self.open = &self.open & &!&kernels::rows_where(truths, self.decisive);
    }

    fn finish(self) -> BooleanArray {
        let known = NullBuffer::new(!&(&self.unknown & &self.open));
        let nulls = Some(known).filter(|known| known.null_count() > 0);
        negated(BooleanArray::new(self.open, nulls), self.decisive)
    }
}

fn connective(
    list: &[Expr],
    decisive: bool,
    batch: &Batch,
    ctx: &mut ExecCtx<'_>,
) -> Result<BooleanArray> {
    let mut all = Connective::new(decisive, batch.rows);
    for operand in list {
        all.add(&truths_within(operand, batch, &all.open, ctx)?);
    }
    Ok(all.finish())
}

fn among(
    expr: &Expr,
    items: &[Value],
    batch: &Batch,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<BooleanArray>> {
    if items.len() > COMPARED_MAX {
        return Ok(None);
    }
    let (wanted, mut any) = (values(expr, batch, ctx)?, Connective::new(true, batch.rows));
    for item in items {
        let pair = (&wanted, &Vector::Constant(item.clone()));
        match kernels::compare(std::cmp::Ordering::is_eq, pair, batch.rows) {
            Some(truths) => any.add(&truths),
            None => return Ok(None),
        }
    }
    Ok(Some(any.finish()))
}

/// Evaluates the whole expression in the row executor.
fn row_by_row(expr: &Expr, batch: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
    let inputs = batch.only(&places_of([expr]));
    // Equal floats and numerics of different scales may still print differently.
    let is_exact = |(_, vector): &(usize, Vector)| match vector {
        Vector::Array(kind, _) => *kind != Kind::Float8,
        Vector::Constant(_) => true,
        Vector::Values(_) => false,
    };
    if !inputs.columns.iter().all(is_exact) || !may_repeat(&inputs)? {
        return each_row(expr, &inputs, ctx);
    }
    let distinct = distinct_rows(&inputs);
    each_row(expr, &inputs.take(&distinct.new)?, ctx)?.take(&distinct.keys)
}

fn distinct_rows(batch: &Batch) -> Inserted {
    let vectors = Vec::from_iter(batch.columns.iter().map(|(_, vector)| vector.clone()));
    KeyTable::for_groups(vectors.len()).insert(&vectors, batch.rows)
}

/// False if a sample has no equal rows. It very likely has some if most rows occur twice or more.
fn may_repeat(batch: &Batch) -> Result<bool> {
    let stride = batch.rows / SAMPLED_PAIRS;
    if stride < SPARSE {
        return Ok(true);
    }
    // Irregular distances keep the sample from missing values that repeat with a period.
    let first = |pair: usize| (pair * stride + pair * pair % 251 % (stride - 1)) as u32;
    let rows = (0..SAMPLED_PAIRS).flat_map(|pair| [first(pair), first(pair) + 1]);
    let sample = batch.take(&Vec::from_iter(rows))?;
    Ok(distinct_rows(&sample).new.len() < sample.rows)
}

fn each_row(expr: &Expr, inputs: &Batch, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
    if inputs.rows > 1
        && let Some(found) = patterns::search(expr, inputs, ctx)?
    {
        return Ok(found);
    }
    let mut row = vec![Value::Null; expr.max_column().map_or(0, |last| last + 1)];
    let mut results = Builder::default();
    for at in 0..inputs.rows {
        ctx.step()?;
        for (place, vector) in &inputs.columns {
            row[*place] = vector.get(at);
        }
        results.push(eval(expr, &Frame::new(&[]).with_row(&row), ctx)?);
        if at > 0 && results.bytes() > VECTOR_BYTES_MAX {
            let message = format!("a computed column has more than {VECTOR_BYTES_MAX} bytes");
            return Err(Error::limit_exceeded(message));
        }
    }
    Ok(results.finish())
}
