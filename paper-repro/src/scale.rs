//! How much is measured: a test of the program, what suits this machine, or the papers' own parameters as far as a day allows.

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scale {
    /// One short run of a few points. Tests this program and says nothing about speed
    Smoke,
    /// The figures, with five runs of each point. At most 30 minutes on two cores
    Default,
    /// The figures in longer runs, and all sweeps in runs of 15 s. About a day and 40 GB of disk. `fs-clients`,
    /// `fs-sizes` and `fs-parallel` use smaller files, and `ipc-batch-sizes` only n = 20
    Full,
}

impl Scale {
    pub fn name(self) -> &'static str {
        match self {
            Self::Smoke => "smoke",
            Self::Default => "default",
            Self::Full => "full",
        }
    }

    /// Runs of each point.
    pub fn repeats(self) -> u32 {
        match self {
            Self::Smoke => 1,
            Self::Default | Self::Full => 5,
        }
    }

    /// Partitions of a cluster.
    pub fn partitions(self) -> u32 {
        match self {
            Self::Smoke | Self::Default => 4,
            Self::Full => 40,
        }
    }

    /// Measured time of one run; a fifth of it is the warm-up before.
    pub fn duration(self) -> Duration {
        match self {
            Self::Smoke => Duration::from_millis(200),
            Self::Default => Duration::from_millis(500),
            Self::Full => Duration::from_secs(15),
        }
    }

    /// Measured time of a run whose rate is compared first: seconds, so that no burst decides.
    pub fn duration_compared(self) -> Duration {
        match self {
            Self::Default => Duration::from_secs(3),
            Self::Smoke | Self::Full => self.duration(),
        }
    }

    /// Measured time of a run whose operations each read so many rows: of many, few end in the usual time.
    pub fn duration_reading(self, rows: i32) -> Duration {
        match rows > 10_000 {
            true => self.duration().max(Duration::from_secs(2)),
            false => self.duration(),
        }
    }

    /// Whether all systems are measured at a value of a sweep: at its ends, and everywhere at full scale. Between them a few show
    /// the line's shape.
    pub fn has_all<T: PartialEq>(self, swept: &[T], at: &T) -> bool {
        self == Self::Full || swept.first() == Some(at) || swept.last() == Some(at)
    }

    /// The values of a sweep at this scale.
    pub fn pick<T: Copy>(self, smoke: &[T], default: &[T], full: &[T]) -> Vec<T> {
        match self {
            Self::Smoke => smoke.to_vec(),
            Self::Default => default.to_vec(),
            Self::Full => full.to_vec(),
        }
    }
}
