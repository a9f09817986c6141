//! Functions of enums. They take the enum from the type of their arguments, which may be NULL.

use super::FnCtx;
use super::catalog_of;
use super::overload::{ANY_ARRAY, ANY_ENUM, Overload, f};
use crate::catalog::EnumLabel;
use crate::{Value, array};
use kernel_base::error::{Error, Result};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("enum_first", &[ANY_ENUM], ANY_ENUM, |_, context| end(context, <[_]>::first))
        .stable().accepts_null(),
    f("enum_last", &[ANY_ENUM], ANY_ENUM, |_, context| end(context, <[_]>::last))
        .stable().accepts_null(),
    f("enum_range", &[ANY_ENUM], ANY_ARRAY, |_, context| range(&[], context))
        .stable().accepts_null(),
    f("enum_range", &[ANY_ENUM, ANY_ENUM], ANY_ARRAY, range).stable().accepts_null(),
];

fn end(context: &FnCtx<'_>, pick: fn(&[EnumLabel]) -> Option<&EnumLabel>) -> Result<Value> {
    let def = catalog_of(context).enum_of(context.ret)?;
    let empty = || {
        Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("enum {} contains no values", def.name),
        )
    };
    pick(&def.labels)
        .map(|label| def.value(label))
        .ok_or_else(empty)
}

/// The labels between two bounds. A missing or NULL bound leaves that side open.
fn range(bounds: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let def = catalog_of(context).enum_of(context.ret)?;
    let rank = |at: usize, open: i64| match bounds.get(at) {
        Some(Value::Enum { rank, .. }) => *rank,
        _ => open,
    };
    let ranks = rank(0, i64::MIN)..=rank(1, i64::MAX);
    let labels = def
        .labels
        .iter()
        .filter(|label| ranks.contains(&label.rank));
    array::value(
        def.data_type(),
        labels.map(|label| def.value(label)).collect::<Vec<_>>(),
    )
}
