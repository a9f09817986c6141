//! The list of subject files, and an index of their overloads by name.

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use super::overload::Overload;

static SUBJECTS: &[&[Overload]] = &[
    super::array::FUNCTIONS,
    super::bits::FUNCTIONS,
    super::bytes::FUNCTIONS,
    super::datetime::FUNCTIONS,
    super::datetime::clocks::FUNCTIONS,
    super::datetime::operators::FUNCTIONS,
    super::encoding::FUNCTIONS,
    super::format::FUNCTIONS,
    super::hashes::FUNCTIONS,
    super::json::FUNCTIONS,
    super::json::build::FUNCTIONS,
    super::regex::letters::FUNCTIONS,
    super::math::FUNCTIONS,
    super::misc::FUNCTIONS,
    super::network::FUNCTIONS,
    super::number_template::FUNCTIONS,
    super::operators::FUNCTIONS,
    super::records::FUNCTIONS,
    super::regex::FUNCTIONS,
    super::sizes::FUNCTIONS,
    super::split::FUNCTIONS,
    super::statistics::FUNCTIONS,
    super::statistics::SPREADS,
    super::string::FUNCTIONS,
    super::text_search::FUNCTIONS,
    super::trigonometry::FUNCTIONS,
    super::type_io::FUNCTIONS,
    super::wal::FUNCTIONS,
];

type Index = HashMap<&'static str, Vec<&'static Overload>>;

static OWN: LazyLock<Index> = LazyLock::new(|| index(&[]));
static WITH_REGISTERED: OnceLock<Index> = OnceLock::new();

fn index(registered: &[&'static [Overload]]) -> Index {
    let mut index = Index::new();
    for overload in SUBJECTS.iter().chain(registered).copied().flatten() {
        index.entry(overload.name).or_default().push(overload);
    }
    index
}

/// Adds the functions of other crates. Only the first call has an effect.
pub fn register(subjects: &[&'static [Overload]]) {
    WITH_REGISTERED.get_or_init(|| index(subjects));
}

/// The overloads of a function's name or an operator's symbol.
pub(super) fn named(name: &str) -> &'static [&'static Overload] {
    let index = WITH_REGISTERED.get().unwrap_or_else(|| &OWN);
    index.get(name).map_or(&[], Vec::as_slice)
}
