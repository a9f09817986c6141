//! The locks of one kind on one file, with the rules of `fs.set_lock`.

use dbfs::posix::{Conflict, Lock};

/// The ranges of one owner do not overlap. Those of one mode do not touch either.
pub(super) struct LockTable(pub Vec<Lock>);

impl LockTable {
    /// Another owner's lock that excludes `wanted`.
    pub fn conflict(&self, wanted: &Lock) -> Option<Conflict> {
        let wants_exclusive = wanted.exclusive?;
        let excludes = |held: &&Lock| {
            held.owner != wanted.owner
                && (wants_exclusive || held.exclusive == Some(true))
                && held.first <= wanted.last
                && held.last >= wanted.first
        };
        self.0.iter().find(excludes).map(|held| Conflict {
            first: held.first,
            last: held.last,
            exclusive: held.exclusive == Some(true),
            pid: held.pid,
        })
    }

    /// Takes, changes or releases a lock that has no conflict. Returns whether the owner now holds any.
    pub fn set(&mut self, wanted: &Lock) -> bool {
        let touches = |held: &mut Lock| {
            held.owner == wanted.owner
                && held.first - 1 <= wanted.last
                && held.last >= wanted.first - 1
        };
        let touched = Vec::from_iter(self.0.extract_if(.., touches));
        let mut merged = *wanted;
        for held in touched {
            if held.exclusive == wanted.exclusive {
                merged.first = merged.first.min(held.first);
                merged.last = merged.last.max(held.last);
                continue;
            }
            if held.first < wanted.first {
                let last = wanted.first - 1;
                self.0.push(Lock { last, ..held });
            }
            if held.last > wanted.last {
                let first = wanted.last + 1;
                self.0.push(Lock { first, ..held });
            }
        }
        self.0.extend(wanted.exclusive.map(|_| merged));
        self.0.iter().any(|held| held.owner == wanted.owner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 4;

    fn requests() -> Vec<Lock> {
        let mut all = Vec::new();
        for owner in 0..2 {
            for exclusive in [None, Some(false), Some(true)] {
                for first in 0..BYTES as i64 {
                    all.extend((first..BYTES as i64).map(|last| Lock {
                        inode: 1,
                        is_flock: false,
                        mount: 1,
                        owner,
                        first,
                        last,
                        exclusive,
                        pid: 1,
                    }));
                }
            }
        }
        all
    }

    /// Compares the table with the mode that each owner has on each byte.
    fn check(sequence: [&Lock; 3]) {
        let mut table = LockTable(Vec::new());
        let mut model = [[None; BYTES]; 2];
        for wanted in sequence {
            let bytes = wanted.first as usize..=wanted.last as usize;
            let owner = wanted.owner as usize;
            let excludes =
                |held: &Option<bool>| held.zip(wanted.exclusive).is_some_and(|(a, b)| a || b);
            let conflicts = model[1 - owner][bytes.clone()].iter().any(excludes);
            assert_eq!(table.conflict(wanted).is_some(), conflicts, "{sequence:?}");
            if !conflicts {
                model[owner][bytes].fill(wanted.exclusive);
                assert_eq!(table.set(wanted), model[owner] != [None; BYTES]);
            }
        }
        let mut found = [[None; BYTES]; 2];
        for held in &table.0 {
            for byte in held.first..=held.last {
                let mode = &mut found[held.owner as usize][byte as usize];
                assert_eq!(
                    std::mem::replace(mode, held.exclusive),
                    None,
                    "{sequence:?}"
                );
            }
        }
        assert_eq!(found, model, "{sequence:?}");
    }

    #[test]
    fn every_three_requests_agree_with_a_model_of_single_bytes() {
        let all = requests();
        for first in &all {
            for second in &all {
                all.iter().for_each(|third| check([first, second, third]));
            }
        }
    }
}
