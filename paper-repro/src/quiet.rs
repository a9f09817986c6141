//! Waits until the machine's processors have little to do: what the system before left behind, such as compaction, is not measured with the next.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use bench::Ticks;

/// An idle machine with all systems of an experiment up is busy for less of its time.
const QUIET: f64 = 0.1;
const STEP: Duration = Duration::from_millis(50);
/// So many quiet steps one after the other: what a node still writes pauses for shorter.
const STEPS: u32 = 4;
/// The default report must end within a fixed time.
const LONGEST: Duration = Duration::from_secs(2);

pub struct Quiet {
    longest: Duration,
}

impl Quiet {
    pub fn new() -> Self {
        Self { longest: LONGEST }
    }

    /// Goes on at last: a machine that others keep busy is waited for half as long each time.
    pub fn wait(&mut self) {
        self.wait_while(busy);
    }

    fn wait_while(&mut self, mut busy: impl FnMut() -> f64) {
        let start = Instant::now();
        let mut quiet = 0;
        while quiet < STEPS {
            quiet = if busy() > QUIET { 0 } else { quiet + 1 };
            if quiet == 0 && start.elapsed() >= self.longest {
                self.longest /= 2;
                return;
            }
        }
        self.longest = LONGEST;
    }
}

/// Writes the dirty pages of `folder`'s file system, and waits up to `longest` for a quiet machine.
pub fn settle(folder: &Path, longest: Duration) -> std::io::Result<()> {
    rustix::fs::syncfs(File::open(folder)?)?;
    Quiet { longest }.wait();
    Ok(())
}

/// The part of all processors' time that was used during a step; 0 where the system does not tell.
fn busy() -> f64 {
    let before = Ticks::now();
    std::thread::sleep(STEP);
    Ticks::now().busy_since(before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_not_the_end() {
        let mut steps = [0.6, 0.0, 0.0, 0.5, 0.02, 0.02, 0.02, 0.02, 0.7].into_iter();
        Quiet::new().wait_while(|| steps.next().unwrap());
        assert_eq!(steps.next(), Some(0.7));
    }
}
