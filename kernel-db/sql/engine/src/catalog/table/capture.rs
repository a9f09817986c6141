//! Which provenance events a table records.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use super::Table;
use crate::provenance::Shape;

/// Each level includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CaptureLevel {
    Writes,
    WriteData,
    Reads,
    ReadData,
}

impl CaptureLevel {
    pub const ALL: [Self; 4] = [Self::Writes, Self::WriteData, Self::Reads, Self::ReadData];

    pub fn name(self) -> &'static str {
        match self {
            Self::Writes => "writes",
            Self::WriteData => "write_data",
            Self::Reads => "reads",
            Self::ReadData => "read_data",
        }
    }
}

/// From when a table's events are complete, in microseconds since the epoch. 0 stands for always.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedSince {
    pub writes_us: i64,
    /// It means nothing below the level `reads`.
    pub reads_us: i64,
    /// Since then, the table has had its columns, and no statement has rewritten its rows.
    pub layout_us: i64,
}

impl CapturedSince {
    /// Stands for the time of the transaction's commit.
    pub const COMMIT: i64 = i64::MAX;

    /// Puts `now_us` in the place of [`Self::COMMIT`].
    pub fn stamp(&mut self, now_us: i64) {
        for time in [&mut self.writes_us, &mut self.reads_us, &mut self.layout_us] {
            if *time == Self::COMMIT {
                *time = now_us;
            }
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Capture {
    pub level: CaptureLevel,
    /// The numbers of the columns that events leave out.
    pub omitted: Vec<u16>,
    /// It is no part of the setting, so equality ignores it.
    #[serde(default)]
    pub since: CapturedSince,
    #[serde(skip)]
    shape: OnceLock<Shape>,
}

impl Capture {
    pub fn new(level: CaptureLevel, omitted: Vec<u16>) -> Self {
        Self {
            level,
            omitted,
            since: CapturedSince::default(),
            shape: OnceLock::new(),
        }
    }

    /// `table` is the one that holds this value.
    pub(crate) fn shape(&self, table: &Table) -> &Shape {
        self.shape.get_or_init(|| Shape::of(table, &self.omitted))
    }
}

/// A table is cloned in order to change it, so the clone computes its shape again.
impl Clone for Capture {
    fn clone(&self) -> Self {
        Self {
            since: self.since,
            ..Self::new(self.level, self.omitted.clone())
        }
    }
}

impl PartialEq for Capture {
    fn eq(&self, other: &Self) -> bool {
        (self.level, &self.omitted) == (other.level, &other.omitted)
    }
}

impl Eq for Capture {}

impl Table {
    #[inline]
    pub fn captures(&self, level: CaptureLevel) -> bool {
        self.capture.as_ref().is_some_and(|own| own.level >= level)
    }

    /// True if its events leave out a column.
    pub(crate) fn omits_columns(&self) -> bool {
        let mut omitted = self.capture.iter().flat_map(|own| &own.omitted);
        omitted.any(|number| self.position_of(*number).is_some())
    }

    /// True if the events of `level`, which has data, need the column at `position`.
    pub(crate) fn captures_value_of(&self, level: CaptureLevel, position: usize) -> bool {
        let capture = self.capture.as_ref().filter(|own| own.level >= level);
        capture.is_some_and(|own| own.shape(self).positions.contains(&position))
    }

    /// True if the event of a read needs the column at `position`.
    pub fn captures_read_of(&self, position: usize) -> bool {
        self.captures_value_of(CaptureLevel::ReadData, position)
            || self.captures(CaptureLevel::Reads) && self.primary_key.contains(&position)
    }
}
