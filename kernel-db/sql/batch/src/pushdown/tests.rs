//! Counts of the work that bounds save, on a replica in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use kernel_base::column_cache::{Found, Opaque, RowGroup, TableCache, TableVersion};
use kernel_base::error::Result;
use kernel_base::pushdown::{Replica, RowBatch};
use kernel_base::transaction::Budget;
use kernel_sql_columns::{Column, Places, ROW_GROUP_ROWS, TableReader};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::resolve_function;
use kernel_sql_engine::plan::{CompareOp, Expr};
use kernel_sql_types::codec::row;
use kernel_sql_types::{DataType, Value};

use super::fragment::{Fragment, Output, Reader, Top};
use super::slice::{Input, Limits, run};
use crate::selection::Selection;
use crate::threads::Surroundings;

const GROUP_ROWS: usize = 500;
const GROUPS: usize = 40;
const ROWS: i64 = (GROUP_ROWS * GROUPS) as i64;
/// The columns: the row's number, a number in no order, one of three words, and the same number.
const RISING: usize = 0;
const MIXED: usize = 1;
const WORD: usize = 2;
const SAME: usize = 3;

#[derive(Clone, Default)]
struct Cache(Arc<Mutex<BTreeMap<Bytes, Arc<RowGroup>>>>);

impl TableCache for Cache {
    fn find(&self, key: &[u8]) -> Found {
        let groups = self.0.lock().unwrap();
        let mut all = groups.values();
        match all.find(|group| group.from[..] <= *key && *key < group.to[..]) {
            Some(group) => Found::Group {
                group: Arc::clone(group),
                changed: Vec::new(),
            },
            None => Found::Gap { to: None },
        }
    }

    fn admits(&self, _: &[u8], _: &[u8]) -> bool {
        true
    }

    fn keep(&self, group: RowGroup) {
        let mut groups = self.0.lock().unwrap();
        groups.insert(group.from.clone(), Arc::new(group));
    }

    fn version(&self) -> TableVersion {
        let epoch = 0;
        TableVersion { epoch, changes: 0 }
    }

    fn statistics(&self) -> Option<Opaque> {
        None
    }

    fn keep_statistics(&self, _: Opaque) {}
}

struct Table {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    cache: Cache,
    /// The stored rows that it has returned.
    fetched: AtomicUsize,
}

impl Replica for Table {
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        _: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        batch.clear();
        let mut rows = self.rows.range(from.to_vec()..to.to_vec());
        for (key, row) in rows.by_ref().take(GROUP_ROWS) {
            self.fetched.fetch_add(1, Ordering::Relaxed);
            batch.push(key, row);
        }
        Ok(rows.next().map(|(key, _)| key.clone()))
    }

    fn get(&self, key: &[u8], _: bool) -> Result<Option<Bytes>> {
        self.fetched.fetch_add(1, Ordering::Relaxed);
        Ok(self.rows.get(key).map(|row| row.clone().into()))
    }

    fn cache(&self, _: u32) -> Result<Option<Box<dyn TableCache>>> {
        Ok(Some(Box::new(self.cache.clone())))
    }

    fn cached_rows(&self, _: u32) -> u64 {
        ROWS as u64
    }

    fn stored_bytes(&self, _: u32) -> u64 {
        0
    }
}

fn key(number: i64) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn columns() -> Vec<Column> {
    let types = [
        DataType::Int8,
        DataType::Int8,
        DataType::Text,
        DataType::Int8,
    ];
    let column = |(field, data_type)| Column {
        field,
        place: field,
        data_type,
        missing: Value::Null,
    };
    types.into_iter().enumerate().map(column).collect()
}

fn enter<T>(run: impl FnOnce(&mut ExecCtx<'_>) -> T) -> T {
    let surroundings = Surroundings {
        context: None,
        wall_us: 0,
        budget: Budget::until(Arc::default()),
    };
    surroundings.enter(run)
}

fn compare(place: usize, op: CompareOp, value: impl Into<Value>) -> Expr {
    Expr::Compare {
        op,
        left: Box::new(Expr::Column(place)),
        right: Box::new(Expr::Const(value.into())),
    }
}

fn top(count: usize, keys: &[(usize, bool)], checks: Vec<Expr>) -> Output {
    let key = |(place, desc): &(usize, bool)| (Expr::Column(*place), *desc, *desc);
    let keys = keys.iter().map(key).collect();
    Output::Top(Top {
        count,
        keys,
        checks,
    })
}

/// What the slices of a scan have sent, and what that took.
struct Scanned {
    numbers: Vec<i64>,
    slices: usize,
    groups_read: usize,
    fetched: usize,
}

impl Table {
    /// All its rows are in the cache.
    fn new() -> Self {
        let stored = |n: i64| {
            let word = Value::text(["ant", "bee", "cat"][n as usize % 3].repeat(20));
            let values = [n.into(), (n * 7919 % ROWS).into(), word, 7_i64.into()];
            (key(n), row::encode(&values).unwrap())
        };
        let table = Self {
            rows: (0..ROWS).map(stored).collect(),
            cache: Cache::default(),
            fetched: AtomicUsize::new(0),
        };
        let columns = columns();
        let mut reader = TableReader::new(&table, &columns, 0)
            .cached(&key(0))
            .unwrap();
        let mut next = Some(Bytes::from(key(0)));
        while let Some(from) = next {
            next = reader.read(&from, &key(ROWS), ROW_GROUP_ROWS).unwrap().1;
        }
        drop(reader);
        table
    }

    fn scan(&self, filter: Option<Expr>, output: Output) -> Scanned {
        let fragment = Fragment {
            context: None,
            wall_us: 0,
            width: SAME + 1,
            columns: columns(),
            filter,
            output,
        };
        let limits = Limits {
            rows: 1 << 20,
            output_bytes: 1 << 20,
        };
        self.fetched.store(0, Ordering::Relaxed);
        let mut numbers = Vec::new();
        let mut slices = 0;
        let mut next = Some(Bytes::from(key(0)));
        let steps = enter(|ctx| {
            while let Some(from) = next.take() {
                let input = Input {
                    replica: self,
                    range: (&from, &key(ROWS)),
                    is_due: &|| false,
                };
                let slice = run(&fragment, input, limits, ctx).unwrap();
                let mut reader = Reader::new(&slice.output);
                while let Some((key, _)) = reader.bytes().zip(reader.bytes()) {
                    numbers.push(i64::from_be_bytes(key.try_into().unwrap()));
                }
                slices += 1;
                next = slice.resume;
            }
            ctx.env.budget.used()
        });
        Scanned {
            numbers,
            slices,
            // Each row that is read takes a step, and so does its sort.
            groups_read: steps as usize / GROUP_ROWS,
            fetched: self.fetched.load(Ordering::Relaxed),
        }
    }
}

#[test]
fn a_top_n_reads_one_row_group_and_fetches_only_its_result() {
    let table = Table::new();
    let cases = [
        (&[(RISING, true)][..], ROWS - 10..ROWS),
        (&[(RISING, false)], 0..10),
        (&[(SAME, false), (RISING, true)], ROWS - 10..ROWS),
        // The first rows win a tie.
        (&[(SAME, true)], 0..10),
    ];
    for (keys, expected) in cases {
        let scanned = table.scan(None, top(10, keys, Vec::new()));
        assert_eq!(scanned.numbers, Vec::from_iter(expected));
        assert_eq!(scanned.groups_read, 1);
        assert_eq!(scanned.fetched, 10);
    }
    let earlier = compare(RISING, CompareOp::Lt, 1003_i64);
    let scanned = table.scan(Some(earlier), top(10, &[(RISING, true)], Vec::new()));
    assert_eq!(scanned.numbers, Vec::from_iter(993..1003));
    assert_eq!(scanned.groups_read, 2);
    let scanned = table.scan(None, top(10, &[(MIXED, true)], Vec::new()));
    assert!(scanned.groups_read <= 11, "{}", scanned.groups_read);
    assert_eq!(scanned.fetched, 10);
}

#[test]
fn a_top_n_reads_the_row_groups_in_which_its_select_list_may_fail() {
    let table = Table::new();
    let call = |name: &str, args: [Expr; 2]| Expr::Function {
        function: Arc::new(resolve_function(name, &[DataType::Int8; 2]).unwrap()),
        args: args.into(),
    };
    let distance = call("-", [Expr::Column(RISING), Expr::Const(700_i64.into())]);
    let failing = call("/", [Expr::Column(SAME), distance]);
    let scanned = table.scan(None, top(3, &[(RISING, true)], vec![failing]));
    assert_eq!(scanned.numbers, [700, ROWS - 2, ROWS - 1]);
    assert!(scanned.groups_read <= 3, "{}", scanned.groups_read);
}

#[test]
fn a_top_n_of_many_bytes_continues_in_further_slices() {
    let scanned = Table::new().scan(None, top(2000, &[(RISING, true)], Vec::new()));
    assert_eq!(scanned.numbers, Vec::from_iter(ROWS - 2000..ROWS));
    assert!(scanned.slices > 1);
}

#[test]
fn a_filter_reads_only_the_row_groups_within_its_bounds() {
    let from = compare(RISING, CompareOp::Ge, 1495_i64);
    let to = compare(RISING, CompareOp::Le, 1500_i64);
    let scanned = Table::new().scan(Some(Expr::And(vec![from, to])), Output::Rows);
    assert_eq!(scanned.numbers, Vec::from_iter(1495..=1500));
    assert_eq!(scanned.groups_read, 2);
    assert_eq!(scanned.fetched, 6);
}

#[test]
fn a_filter_unpacks_no_column_that_bounds_or_a_dictionary_decide() {
    let table = Table::new();
    let columns = columns();
    let mut reader = TableReader::new(&table, &columns, 0)
        .cached(&key(0))
        .unwrap();
    let (group, _) = reader.read(&key(100), &key(400), ROW_GROUP_ROWS).unwrap();
    let conditions = [
        compare(MIXED, CompareOp::Ge, 0_i64),
        compare(WORD, CompareOp::Eq, "bee".repeat(20)),
        compare(RISING, CompareOp::Lt, 105_i64),
    ];
    let selection = enter(|ctx| Selection::new(&group, &Vec::new(), &conditions, ctx)).unwrap();
    assert_eq!(selection.unpacked_places(), [RISING]);
    let batch = selection.rows(&Places::from([MIXED])).unwrap();
    let values = Vec::from_iter((0..batch.rows).map(|row| batch.columns[0].1.get(row)));
    assert_eq!(values, [100, 103].map(|n| Value::Int8(n * 7919 % ROWS)));
}

#[test]
fn a_short_slice_takes_its_rows_from_the_cache_and_keeps_its_limit() {
    let table = Table::new();
    let fragment = Fragment {
        context: None,
        wall_us: 0,
        width: SAME + 1,
        columns: columns(),
        filter: Some(compare(RISING, CompareOp::Eq, 510_i64)),
        output: Output::Rows,
    };
    let input = Input {
        replica: &table,
        range: (&key(400), &key(ROWS)),
        is_due: &|| false,
    };
    let limits = Limits {
        rows: 128,
        output_bytes: 1 << 20,
    };
    table.fetched.store(0, Ordering::Relaxed);
    let slice = enter(|ctx| run(&fragment, input, limits, ctx)).unwrap();
    assert_eq!(slice.scanned, 128);
    assert_eq!(slice.resume, Some(key(528).into()));
    assert_eq!(table.fetched.load(Ordering::Relaxed), 1);
}
