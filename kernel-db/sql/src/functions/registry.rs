//! The list of subject files, and an index of their overloads by name.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::overload::Overload;

static SUBJECTS: &[&[Overload]] = &[
    super::array::FUNCTIONS,
    super::bytes::FUNCTIONS,
    super::datetime::FUNCTIONS,
    super::datetime::clocks::FUNCTIONS,
    super::datetime::operators::FUNCTIONS,
    super::encoding::FUNCTIONS,
    super::enums::FUNCTIONS,
    super::format::FUNCTIONS,
    super::hashes::FUNCTIONS,
    super::json::FUNCTIONS,
    super::json::build::FUNCTIONS,
    super::math::FUNCTIONS,
    super::misc::FUNCTIONS,
    super::number_template::FUNCTIONS,
    super::operators::FUNCTIONS,
    super::regex::FUNCTIONS,
    super::sizes::FUNCTIONS,
    super::split::FUNCTIONS,
    super::statistics::FUNCTIONS,
    super::statistics::SPREADS,
    super::session::FUNCTIONS,
    super::string::FUNCTIONS,
    super::trigonometry::FUNCTIONS,
    crate::introspect::functions::FUNCTIONS,
    crate::introspect::privileges::FUNCTIONS,
];

static BY_NAME: LazyLock<HashMap<&str, Vec<&Overload>>> = LazyLock::new(|| {
    let mut index: HashMap<_, Vec<_>> = HashMap::new();
    for overload in SUBJECTS.iter().copied().flatten() {
        index.entry(overload.name).or_default().push(overload);
    }
    index
});

/// The overloads of a function's name or an operator's symbol.
pub(super) fn named(name: &str) -> &'static [&'static Overload] {
    BY_NAME.get(name).map_or(&[], Vec::as_slice)
}
