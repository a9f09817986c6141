//! The correct results of the queries, computed without a database.

use std::cmp::Reverse;
use std::collections::BTreeMap;

const CUSTOMERS: u64 = 10_000;

/// For each query by name, its rows. The values of a row are joined by `|`.
pub(super) fn results(orders: u32) -> BTreeMap<&'static str, Vec<String>> {
    let (mut products, mut regions) = (BTreeMap::new(), BTreeMap::new());
    let mut top_paid = Vec::new();
    let mut top_of_customer = vec![Vec::new(); CUSTOMERS as usize];
    for id in 1..=u64::from(orders) {
        let (customer, amount) = (id * 7919 % CUSTOMERS, id * 104_729 % 100_003);
        for (groups, key) in [
            (&mut products, id * 31 % 1000),
            (&mut regions, 10 + customer % 20),
        ] {
            let (count, sum) = groups.entry(key).or_insert((0_u64, 0_u64));
            *count += 1;
            *sum += amount;
        }
        if id % 5 == 1 {
            keep_least(&mut top_paid, (Reverse(amount), id), 10);
        }
        // No ranks are tied: a customer's amounts repeat only after a billion orders.
        keep_least(&mut top_of_customer[customer as usize], Reverse(amount), 3);
    }
    let grouped = |prefix: &str, groups: BTreeMap<u64, (u64, u64)>| {
        let row = |(key, (count, sum))| format!("{prefix}{key}|{count}|{sum}");
        groups.into_iter().map(row).collect()
    };
    let top = top_paid.iter();
    let top = top.map(|(Reverse(amount), id)| format!("{id}|{amount}"));
    let ranked = top_of_customer.concat();
    let ranked_sum: u64 = ranked.iter().map(|Reverse(amount)| amount).sum();
    BTreeMap::from([
        ("count", vec![orders.to_string()]),
        ("group-by", grouped("", products)),
        ("join", grouped("region ", regions)),
        ("top-10", top.collect()),
        ("window", vec![format!("{}|{ranked_sum}", ranked.len())]),
    ])
}

/// Adds `item` to a sorted list of the `count` least items.
fn keep_least<T: Ord>(least: &mut Vec<T>, item: T, count: usize) {
    let at = least.partition_point(|kept| *kept < item);
    if at < count {
        least.insert(at, item);
        least.truncate(count);
    }
}
