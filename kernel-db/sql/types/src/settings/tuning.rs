//! Settings that tune PostgreSQL's planner, storage, statistics or log, and cannot change a result.
//!
//! Applications and scripts set them. They are checked against PostgreSQL 15's ranges and stored,
//! and have no effect.

use super::Definition;
use super::checks::{integer_in, one_of, real_in};
use super::definitions::{flag, free};

macro_rules! whole {
    ($name:literal, $default:literal, $unit:expr, $min:expr, $max:expr) => {
        Definition {
            unit: $unit,
            ..free($name, $default, "integer", |v| {
                integer_in(v, $unit, $min..=$max)
            })
        }
    };
}

macro_rules! real {
    ($name:literal, $default:literal, $min:expr, $max:expr) => {
        free($name, $default, "real", |v| real_in(v, $min..=$max))
    };
}

macro_rules! choice {
    ($name:literal, $default:literal, $values:expr) => {
        free($name, $default, "enum", |v| {
            one_of(v, &Vec::from_iter($values.split(' ')))
        })
    };
}

const LEVELS: &str = "debug5 debug4 debug3 debug2 debug1 info notice warning error log fatal panic";

#[rustfmt::skip]
pub(super) static TUNING: &[Definition] = &[
    whole!("backend_flush_after", "0", Some("8kB"), 0, 256),
    whole!("commit_delay", "0", None, 0, 100_000),
    whole!("commit_siblings", "5", None, 0, 1000),
    choice!("compute_query_id", "auto", "auto regress on off"),
    choice!("constraint_exclusion", "partition", "partition on off"),
    real!("cpu_index_tuple_cost", "0.005", 0.0, f64::MAX),
    real!("cpu_operator_cost", "0.0025", 0.0, f64::MAX),
    real!("cpu_tuple_cost", "0.01", 0.0, f64::MAX),
    real!("cursor_tuple_fraction", "0.1", 0.0, 1.0),
    whole!("deadlock_timeout", "1000", Some("ms"), 1, i32::MAX),
    flag("debug_pretty_print", "on"),
    flag("debug_print_parse", "off"),
    flag("debug_print_plan", "off"),
    flag("debug_print_rewritten", "off"),
    whole!("effective_cache_size", "524288", Some("8kB"), 1, i32::MAX),
    whole!("effective_io_concurrency", "1", None, 0, 1000),
    flag("enable_async_append", "on"),
    flag("enable_gathermerge", "on"),
    flag("enable_incremental_sort", "on"),
    flag("enable_material", "on"),
    flag("enable_memoize", "on"),
    flag("enable_parallel_append", "on"),
    flag("enable_parallel_hash", "on"),
    flag("enable_partition_pruning", "on"),
    flag("enable_partitionwise_aggregate", "off"),
    flag("enable_partitionwise_join", "off"),
    flag("enable_tidscan", "on"),
    choice!("force_parallel_mode", "off", "off on regress"),
    whole!("from_collapse_limit", "8", None, 1, i32::MAX),
    flag("geqo", "on"),
    whole!("geqo_effort", "5", None, 1, 10),
    whole!("geqo_generations", "0", None, 0, i32::MAX),
    whole!("geqo_pool_size", "0", None, 0, i32::MAX),
    real!("geqo_seed", "0", 0.0, 1.0),
    real!("geqo_selection_bias", "2", 1.5, 2.0),
    whole!("geqo_threshold", "12", None, 2, i32::MAX),
    whole!("gin_pending_list_limit", "4096", Some("kB"), 64, i32::MAX),
    real!("hash_mem_multiplier", "2", 1.0, 1000.0),
    real!("jit_above_cost", "100000", -1.0, f64::MAX),
    flag("jit_dump_bitcode", "off"),
    flag("jit_expressions", "on"),
    real!("jit_inline_above_cost", "500000", -1.0, f64::MAX),
    real!("jit_optimize_above_cost", "500000", -1.0, f64::MAX),
    flag("jit_tuple_deforming", "on"),
    whole!("join_collapse_limit", "8", None, 1, i32::MAX),
    flag("log_duration", "off"),
    choice!("log_error_verbosity", "default", "terse default verbose"),
    flag("log_executor_stats", "off"),
    flag("log_lock_waits", "off"),
    whole!("log_min_duration_sample", "-1", Some("ms"), -1, i32::MAX),
    whole!("log_min_duration_statement", "-1", Some("ms"), -1, i32::MAX),
    choice!("log_min_error_statement", "error", LEVELS),
    choice!("log_min_messages", "warning", LEVELS),
    flag("log_parser_stats", "off"),
    flag("log_planner_stats", "off"),
    flag("log_replication_commands", "off"),
    choice!("log_statement", "none", "none ddl mod all"),
    real!("log_statement_sample_rate", "1", 0.0, 1.0),
    flag("log_statement_stats", "off"),
    whole!("log_temp_files", "-1", Some("kB"), -1, i32::MAX),
    real!("log_transaction_sample_rate", "0", 0.0, 1.0),
    whole!("logical_decoding_work_mem", "65536", Some("kB"), 64, i32::MAX),
    whole!("maintenance_io_concurrency", "10", None, 0, 1000),
    whole!("max_parallel_maintenance_workers", "2", None, 0, 1024),
    whole!("max_parallel_workers", "8", None, 0, 1024),
    whole!("min_parallel_index_scan_size", "64", Some("8kB"), 0, 715_827_882),
    whole!("min_parallel_table_scan_size", "1024", Some("8kB"), 0, 715_827_882),
    flag("parallel_leader_participation", "on"),
    real!("parallel_setup_cost", "1000", 0.0, f64::MAX),
    real!("parallel_tuple_cost", "0.1", 0.0, f64::MAX),
    real!("recursive_worktable_factor", "10", 0.001, 1000000.0),
    real!("seq_page_cost", "1", 0.0, f64::MAX),
    choice!("stats_fetch_consistency", "cache", "none cache snapshot"),
    flag("trace_notify", "off"),
    flag("trace_sort", "off"),
    flag("track_activities", "on"),
    flag("track_counts", "on"),
    choice!("track_functions", "none", "none pl all"),
    flag("track_io_timing", "off"),
    flag("track_wal_io_timing", "off"),
    flag("update_process_title", "on"),
    whole!("vacuum_cost_limit", "200", None, 1, 10_000),
    whole!("vacuum_cost_page_dirty", "20", None, 0, 10_000),
    whole!("vacuum_cost_page_hit", "1", None, 0, 10_000),
    whole!("vacuum_cost_page_miss", "2", None, 0, 10_000),
    whole!("vacuum_failsafe_age", "1600000000", None, 0, 2_100_000_000),
    whole!("vacuum_freeze_min_age", "50000000", None, 0, 1_000_000_000),
    whole!("vacuum_freeze_table_age", "150000000", None, 0, 2_000_000_000),
    whole!("vacuum_multixact_failsafe_age", "1600000000", None, 0, 2_100_000_000),
    whole!("vacuum_multixact_freeze_min_age", "5000000", None, 0, 1_000_000_000),
    whole!("vacuum_multixact_freeze_table_age", "150000000", None, 0, 2_000_000_000),
    choice!("wal_compression", "off", "pglz lz4 zstd on off"),
    flag("wal_init_zero", "on"),
    flag("wal_recycle", "on"),
    whole!("wal_sender_timeout", "60000", Some("ms"), 0, i32::MAX),
    whole!("wal_skip_threshold", "2048", Some("kB"), 0, i32::MAX),
];
