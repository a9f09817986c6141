//! Joins with a view that expands: one whose FROM calls a set-returning function for each row.
//!
//! Such a view may have any number of rows, so hashing all of them has no bound. If the other table
//! has a condition and is joined by its whole primary key, it is read first, and the view runs for each
//! of its rows with that key. No row of the view is then expanded twice. All steps here are unplanned.

use super::candidates::from_outside;
use super::choose::compatible;
use super::join::{Reads, equality_sides};
use super::pushdown::unplanned_of;
use super::{Expr, JoinKind, QueryBody, Source, Step};
use crate::DataType;

/// The places of the view that are plain columns of its first table, with their types. Empty unless
/// the view expands.
fn columns_before_expansion(view: &Step) -> Vec<(usize, DataType)> {
    let Source::Query(query) = &view.source else {
        return Vec::new();
    };
    let (Some(inner), QueryBody::Select { project, .. }) = (unplanned_of(query), &query.body)
    else {
        return Vec::new();
    };
    let expands =
        |s: &Step| matches!(s.source, Source::Functions { .. }) && Reads::of_source(s).prefix;
    let first = inner.steps.first().filter(|first| {
        matches!(first.source, Source::Table { .. }) && inner.steps.iter().any(expands)
    });
    let width = first.map_or(0, |first| first.width);
    let places = (view.offset..view.offset + view.width).zip(project);
    let plain = places.filter_map(|(place, expr)| match expr {
        Expr::Column(own) if *own < width => Some((place, inner.types[*own])),
        _ => None,
    });
    plain.collect()
}

/// The places that a condition compares with a value from outside of the row.
fn fixed(conditions: &[Expr]) -> Vec<usize> {
    let sides = conditions.iter().flat_map(equality_sides);
    let places = sides.filter_map(|sides| match sides {
        (Expr::Column(place), value) if value.max_column().is_none() && from_outside(value) => {
            Some(*place)
        }
        _ => None,
    });
    places.collect()
}

/// The pairs of equal places of the view and the table by which the table drives the view. Empty if
/// it must not.
pub(super) fn links(table: &Step, view: &Step, conditions: &[Expr]) -> Vec<(usize, usize)> {
    let columns = columns_before_expansion(view);
    let (Source::Table { table: stored, .. }, false) = (&table.source, columns.is_empty()) else {
        return Vec::new();
    };
    let own = table.offset..table.offset + table.width;
    let type_of = |place: usize| Some(stored.columns.get(place.checked_sub(own.start)?)?.data_type);
    let link = |sides: (&Expr, &Expr)| {
        let (Expr::Column(inner), Expr::Column(outer)) = sides else {
            return None;
        };
        let (_, data_type) = columns.iter().find(|(place, _)| place == inner)?;
        compatible(*data_type, type_of(*outer)?).then_some((*inner, *outer))
    };
    let sides = conditions.iter().flat_map(equality_sides);
    let (links, fixed) = (Vec::from_iter(sides.filter_map(link)), fixed(conditions));
    let is_bound = |place: usize| fixed.contains(&place) || links.iter().any(|own| own.1 == place);
    let has_key = stored.primary_key.iter().all(|at| is_bound(own.start + at));
    let is_filter = |condition: &Expr| {
        let mut is_own = condition.max_column().is_some();
        condition.columns(&mut |place| is_own &= own.contains(&place));
        is_own
    };
    // A view that is narrowed by another column may have far fewer rows than the table.
    let is_narrowed = columns
        .iter()
        .any(|(place, _)| fixed.contains(place) && links.iter().all(|own| own.0 != *place));
    let drives = has_key
        && !is_narrowed
        && table.kind == JoinKind::Inner
        && conditions.iter().any(is_filter);
    if drives { links } else { Vec::new() }
}
