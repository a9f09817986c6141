//! How much is measured: a test of the program, the default report, or everything in long runs.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scale {
    /// One short run of a few points. Tests this program and says nothing about speed
    Smoke,
    /// Five runs of each point. Without --only, the paper's nine results, within 30 minutes on two
    /// cores
    Default,
    /// Every figure, in longer runs and on larger data. About seven hours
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

    /// `smoke` for a smoke test, and `otherwise` at the other scales.
    pub fn one_of<T>(self, smoke: T, otherwise: T) -> T {
        if self == Self::Smoke {
            smoke
        } else {
            otherwise
        }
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
