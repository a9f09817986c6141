//! The catalogue's record of the number of partitions.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Catalog;
use super::{AUDIT, FIRST_TABLE_ID};

/// A field of the default database. A cluster has it from its first repartitioning on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The number of partitions that the cluster was created with.
    pub first: u32,
    /// A row's partition is its slot modulo this number.
    pub partitions: u32,
    /// The repartitioning that is under way.
    pub growth: Option<Growth>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    pub partitions: u32,
    /// The first of the storage ids that are reserved for the copies of the tables.
    pub first_id: u32,
    /// The percentage of the time in which the copy works.
    pub pace: u32,
}

impl Catalog {
    /// This is no dependency of a plan: a change of the number invalidates all plans anyway.
    #[inline]
    pub fn layout(&self) -> Option<Layout> {
        self.layout
    }

    pub fn growth(&self) -> Option<Growth> {
        self.layout?.growth
    }

    /// The layout, if the cluster has more partitions than it was created with.
    pub fn grown(&self) -> Option<Layout> {
        self.layout.filter(|own| own.partitions != own.first)
    }

    /// True if a row has the same partition in both catalogues.
    pub fn routes_like(&self, other: &Self) -> bool {
        let partitions = |catalog: &Self| catalog.grown().map(|own| own.partitions);
        partitions(self) == partitions(other)
    }
}

/// The storage ids that a repartitioning reserves. A table that is created meanwhile needs one too.
pub const COPY_IDS: u32 = 1 << 17;

impl Growth {
    /// The storage ids whose keys are copied. The audit table stays in partition 0.
    pub fn sources(&self) -> Vec<Range<u32>> {
        let ranges = [
            FIRST_TABLE_ID..self.first_id,
            self.first_id + COPY_IDS..AUDIT.id,
        ];
        ranges.into_iter().filter(|ids| !ids.is_empty()).collect()
    }
}
