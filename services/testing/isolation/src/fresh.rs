//! Freshness: what was known when a transaction began is seen by it. For what only grows, a number says how much of it was
//! there, and these numbers must agree with real time.

use std::collections::BTreeMap;

use super::{Lists, Outcome, Transaction};

/// How much of something was there within an interval of time.
#[derive(Clone, Debug)]
pub struct Seen {
    pub value: u64,
    /// The operation itself made it that much.
    pub add: bool,
    /// As errors name the operation.
    pub id: u64,
    pub begun_us: u64,
    pub ended_us: u64,
}

/// Every transaction sees, of each list that it reads or adds to, what any client knew of before it began.
pub fn fresh(transactions: &[Transaction], end: &Lists) -> Result<(), String> {
    let mut places: BTreeMap<u64, u64> = BTreeMap::new();
    for elements in end.values() {
        places.extend(elements.iter().copied().zip(1..));
    }
    let mut lists: BTreeMap<u64, Vec<Seen>> = BTreeMap::new();
    for transaction in transactions
        .iter()
        .filter(|t| t.outcome != Outcome::Unknown)
    {
        let seen = |value, add| Seen {
            value,
            add,
            id: transaction.id,
            begun_us: transaction.begun_us,
            ended_us: transaction.ended_us,
        };
        for (list, found) in transaction.found()? {
            lists
                .entry(list)
                .or_default()
                .push(seen(found.len() as u64, false));
        }
        if transaction.outcome == Outcome::Acknowledged {
            for (list, element) in transaction.appended() {
                if let Some(place) = places.get(&element) {
                    lists.entry(list).or_default().push(seen(*place, true));
                }
            }
        }
    }
    lists
        .into_iter()
        .try_for_each(|(list, seen)| in_time(seen).map_err(|error| format!("list {list}: {error}")))
}

/// No operation saw less than what was known before it began; additions made something new.
pub fn in_time(mut by_begin: Vec<Seen>) -> Result<(), String> {
    by_begin.sort_by_key(|seen| seen.begun_us);
    let mut adds: Vec<u64> = by_begin.iter().filter(|s| s.add).map(|s| s.value).collect();
    adds.sort_unstable();
    if let Some(twice) = adds.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("two additions made it {}", twice[0]));
    }
    let mut by_end: Vec<&Seen> = by_begin.iter().collect();
    by_end.sort_by_key(|seen| seen.ended_us);
    let mut ended = by_end.into_iter().peekable();
    let (mut newest, mut by) = (0, 0);
    for seen in &by_begin {
        while let Some(before) = ended.next_if(|before| before.ended_us < seen.begun_us) {
            if before.value > newest {
                (newest, by) = (before.value, before.id);
            }
        }
        if seen.value < newest || (seen.add && seen.value == newest) {
            return Err(format!(
                "operation {} saw {} in {}..{} us, but {newest} was known before, by operation {by}",
                seen.id, seen.value, seen.begun_us, seen.ended_us
            ));
        }
    }
    Ok(())
}
