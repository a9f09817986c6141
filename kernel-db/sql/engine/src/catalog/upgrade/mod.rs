//! What the catalogues of earlier releases mean today, with one file for each release.
//!
//! An old object can return at any time, with a snapshot, a rollback or a backup. Nothing here
//! therefore rewrites stored data. A shape that has a present equivalent is converted as it is
//! decoded. Rows that an earlier release has computed cannot be converted that way. Their object
//! has marks, which only this module reads:
//!
//! | Marks | The rest of the engine asks |
//! |---|---|
//! | [`IndexBuild`] | [`Index::is_written`] and [`Index::is_read`] |
//! | [`Stripes`] | where a sequence without a row starts |
//! | [`Flag::RETYPED`](super::Flag::RETYPED) | whether a stored definition keeps its declared types |
//! | [`Flag::REMATCHED`](super::Flag::REMATCHED) | whether stored results of a regular expression are current |
//!
//! Left out: literals that were stored unfixed. Some have no value without a session, so
//! `bind/constants.rs` reads them.

mod release_26a52e5f;
mod release_46ffae7;
mod release_e5c75c87;
mod release_ee1f47e2;

use serde::{Deserialize, Serialize};

use super::{Dependencies, Index, IndexMethod};
use crate::bind::Printing;
use kernel_base::format::Format;
use kernel_sql_functions::regex::released;
pub use release_26a52e5f::{has_retyped_columns, keeps_type, returns_as};
pub use release_46ffae7::Stripes;
pub(super) use release_46ffae7::convert_maps;
pub(crate) use release_e5c75c87::is_added_by_upgrade;
pub(super) use release_e5c75c87::is_irreversible;
pub use release_e5c75c87::{has_rematched_pattern, keep_released_locale};
pub(crate) use release_ee1f47e2::unnamed_output;
pub(super) use release_ee1f47e2::{is_cluster_local, is_cluster_local_schema, opt_outs};

/// The rules by which an index's entries are computed. An index lacks the marks that are newer than
/// its last build, until `REINDEX`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IndexBuild {
    /// A GIN index has entries. Release ee1f47e2 wrote none.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_terms: bool,
    /// Its expressions print intervals in the default style. Release ee1f47e2 used the writer's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_default_style: bool,
    /// Its expressions have today's types. Release 26a52e5f gave some of them others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_current_types: bool,
    /// Its regular expressions have PostgreSQL's groups. Release e5c75c87 chose Perl's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_posix_groups: bool,
}

impl IndexBuild {
    /// The marks of `index` if it is built now.
    pub fn current(index: &Index) -> Self {
        Self {
            has_terms: index.method == IndexMethod::Gin,
            has_default_style: !index.is_plain(),
            has_current_types: !index.is_plain(),
            has_posix_groups: !index.is_plain() && Format::PosixGroups.is_active(),
        }
    }
}

impl Index {
    /// True if a change of a row changes the index's entries.
    pub fn is_written(&self) -> bool {
        matches!(self.method, IndexMethod::Btree | IndexMethod::Hash) || self.build.has_terms
    }

    /// True if its entries are `[table][id][position of the key][term][primary key]`.
    #[inline]
    pub fn is_inverted(&self) -> bool {
        self.build.has_terms
    }

    /// True if its entries have the values that its expressions give today. `read` and `printing`
    /// come from binding those.
    pub(crate) fn is_read(&self, read: &Dependencies, printing: &Printing) -> bool {
        let has_other_style = printing.intervals && !self.build.has_default_style;
        self.is_written() && !has_other_style && !self.is_outdated(read)
    }

    /// True if an earlier release may have computed other entries. `read` comes from binding its
    /// expressions.
    pub fn is_outdated(&self, read: &Dependencies) -> bool {
        self.has_other_types(read) || has_rematched_pattern(read) && !self.build.has_posix_groups
    }

    /// Applies the output settings and the rules of matching under which its entries are computed.
    #[inline]
    pub(crate) fn enter_build_rules(&self) -> impl Sized {
        let style = crate::time::style::enter_default_output(self.build.has_default_style);
        let matching = (!self.build.has_posix_groups).then(released::Scope::enter);
        (style, matching)
    }
}
