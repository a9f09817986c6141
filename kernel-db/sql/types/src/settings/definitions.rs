//! The list of settings.

use super::checks::{
    any, boolean, encoding, float_digits, integer, isolation, kilobytes, milliseconds,
    min_messages, one_of, only, positive_real, real_in, search_path, seconds, synchronous_commit,
};
use super::path::DEFAULT_PATH;
use super::{AS_OF, Check, Definition, SERVER_VERSION, as_of};
use crate::text_search::{CONFIG_SETTING, config_setting};
use crate::time::style::{date_style_setting, interval_style_setting, time_zone_setting};

/// The usual `statement_timeout_ms` of a node. A connection shows another one in its context.
const STATEMENT_TIMEOUT_MS: &str = "30000";

const fn fixed(name: &'static str, default: &'static str, kind: &'static str) -> Definition {
    Definition {
        name,
        default,
        kind,
        unit: None,
        reported: false,
        check: None,
    }
}

pub(super) const fn free(
    name: &'static str,
    default: &'static str,
    kind: &'static str,
    check: Check,
) -> Definition {
    Definition {
        check: Some(check),
        ..fixed(name, default, kind)
    }
}

pub(super) const fn flag(name: &'static str, default: &'static str) -> Definition {
    free(name, default, "bool", |v| boolean(v, None))
}

const fn always_on(name: &'static str) -> Definition {
    free(name, "on", "bool", |v| boolean(v, Some(true)))
}

const fn always_off(name: &'static str) -> Definition {
    free(name, "off", "bool", |v| boolean(v, Some(false)))
}

const fn time(name: &'static str, default: &'static str) -> Definition {
    Definition {
        unit: Some("ms"),
        ..free(name, default, "integer", milliseconds)
    }
}

const fn time_in_seconds(name: &'static str, default: &'static str) -> Definition {
    Definition {
        unit: Some("s"),
        ..free(name, default, "integer", seconds)
    }
}

const fn memory(name: &'static str, default: &'static str) -> Definition {
    Definition {
        unit: Some("kB"),
        ..free(name, default, "integer", kilobytes)
    }
}

const fn fraction(name: &'static str, default: &'static str) -> Definition {
    free(name, default, "real", |v| real_in(v, 0.0..=1.0))
}

const fn locale(name: &'static str) -> Definition {
    free(name, "C", "string", |v| only(v, &["C", "POSIX", "C.UTF-8"]))
}

const fn reported(definition: Definition) -> Definition {
    Definition {
        reported: true,
        ..definition
    }
}

/// In the order of their names. Settings that only tune PostgreSQL's planner, memory or logging are
/// stored and have no effect.
pub(super) static GENERAL: &[Definition] = &[
    reported(free("application_name", "", "string", any)),
    always_on("array_nulls"),
    fixed("block_size", "8192", "integer"),
    free("bytea_output", "hex", "enum", |v| {
        only(v, &["hex", "escape"])
    }),
    flag("check_function_bodies", "on"),
    reported(free("client_encoding", "UTF8", "string", encoding)),
    free("client_min_messages", "notice", "enum", min_messages),
    reported(free("DateStyle", "ISO, MDY", "string", date_style_setting)),
    free(AS_OF, "", "string", as_of::check),
    free(super::BATCHES, "auto", "enum", |v| {
        one_of(v, &["auto", "on", "off"])
    }),
    fixed(kernel_base::branch::BRANCH, "", "string"),
    fixed(kernel_base::branch::BRANCH_STAMP, "", "string"),
    fixed(kernel_base::context::CONFINED, "", "string"),
    free(super::HELD_BEFORE, "", "string", positive_real),
    free("dbos.job", "", "string", any),
    free(super::LAYOUT, "auto", "enum", |v| {
        one_of(v, &["auto", "home", "spread"])
    }),
    fixed(kernel_base::context::LOGIN_JOB, "", "string"),
    free("dbos.mount", "", "string", any),
    fixed(kernel_base::context::PAST_STAMP, "", "string"),
    free("dbos.pipeline_flush", "each", "enum", |v| {
        only(v, &["each", "last"])
    }),
    free("dbos.pipeline_order", "connection", "enum", |v| {
        only(v, &["connection", "partition"])
    }),
    free(crate::settings::PURPOSE, "", "string", any),
    flag(super::SIDE_EFFECTS, "on"),
    flag(super::VERBATIM, "off"),
    free("dbos.workflow", "", "string", any),
    free("default_statistics_target", "100", "integer", integer),
    free("default_table_access_method", "heap", "string", |v| {
        only(v, &["heap"])
    }),
    free("default_tablespace", "", "string", |v| {
        only(v, &["", "pg_default"])
    }),
    free(
        CONFIG_SETTING,
        "pg_catalog.english",
        "string",
        config_setting,
    ),
    free("default_toast_compression", "pglz", "enum", |v| {
        one_of(v, &["pglz", "lz4"])
    }),
    flag("default_transaction_deferrable", "off"),
    free(
        "default_transaction_isolation",
        "serializable",
        "enum",
        isolation,
    ),
    reported(flag("default_transaction_read_only", "off")),
    always_off("default_with_oids"),
    flag("enable_bitmapscan", "on"),
    flag("enable_hashagg", "on"),
    flag("enable_hashjoin", "on"),
    flag("enable_indexonlyscan", "on"),
    flag("enable_indexscan", "on"),
    flag("enable_mergejoin", "on"),
    flag("enable_nestloop", "on"),
    flag("enable_seqscan", "on"),
    flag("enable_sort", "on"),
    flag("escape_string_warning", "on"),
    free("extra_float_digits", "1", "integer", float_digits),
    time("idle_in_transaction_session_timeout", "0"),
    time("idle_session_timeout", "0"),
    reported(fixed("in_hot_standby", "off", "bool")),
    reported(fixed("integer_datetimes", "on", "bool")),
    reported(free(
        "IntervalStyle",
        "postgres",
        "enum",
        interval_style_setting,
    )),
    reported(fixed("is_superuser", "on", "bool")),
    flag("jit", "off"),
    fixed("lc_collate", "C", "string"),
    fixed("lc_ctype", "C.UTF-8", "string"),
    locale("lc_messages"),
    locale("lc_monetary"),
    locale("lc_numeric"),
    locale("lc_time"),
    time("lock_timeout", "0"),
    memory("maintenance_work_mem", "65536"),
    fixed("max_connections", "100", "integer"),
    fixed("max_function_args", "100", "integer"),
    fixed("max_identifier_length", "63", "integer"),
    fixed("max_index_keys", "32", "integer"),
    free("max_parallel_workers_per_gather", "0", "integer", integer),
    fixed("max_prepared_transactions", "0", "integer"),
    free("password_encryption", "scram-sha-256", "enum", |v| {
        one_of(v, &["md5", "scram-sha-256"])
    }),
    fraction("pg_trgm.similarity_threshold", "0.3"),
    fraction("pg_trgm.strict_word_similarity_threshold", "0.5"),
    fraction("pg_trgm.word_similarity_threshold", "0.6"),
    free("plan_cache_mode", "auto", "enum", |v| {
        one_of(v, &["auto", "force_generic_plan", "force_custom_plan"])
    }),
    free(
        super::EXTRA_ERRORS,
        "none",
        "string",
        super::checks::extra_checks,
    ),
    free(
        super::EXTRA_WARNINGS,
        "none",
        "string",
        super::checks::extra_checks,
    ),
    always_off("quote_all_identifiers"),
    free("random_page_cost", "4", "real", positive_real),
    free("role", "none", "string", any),
    flag("row_security", "on"),
    free("search_path", DEFAULT_PATH, "string", search_path),
    reported(fixed("server_encoding", "UTF8", "string")),
    reported(fixed("server_version", SERVER_VERSION, "string")),
    fixed("server_version_num", "150000", "integer"),
    free("session_authorization", "dbos", "string", any),
    free("session_replication_role", "origin", "enum", |v| {
        one_of(v, &["origin", "replica", "local"])
    }),
    fixed("ssl", "off", "bool"),
    reported(always_on("standard_conforming_strings")),
    time("statement_timeout", STATEMENT_TIMEOUT_MS),
    flag("synchronize_seqscans", "on"),
    free("synchronous_commit", "on", "enum", synchronous_commit),
    free("tcp_keepalives_count", "6", "integer", integer),
    time_in_seconds("tcp_keepalives_idle", "60"),
    time_in_seconds("tcp_keepalives_interval", "10"),
    time("tcp_user_timeout", "0"),
    memory("temp_buffers", "8192"),
    reported(free("TimeZone", "UTC", "string", time_zone_setting)),
    flag("transaction_deferrable", "off"),
    fixed("transaction_isolation", "serializable", "enum"),
    fixed("transaction_read_only", "off", "bool"),
    always_off("transform_null_equals"),
    memory("work_mem", "4096"),
    free("xmlbinary", "base64", "enum", |v| {
        one_of(v, &["base64", "hex"])
    }),
    free("xmloption", "content", "enum", |v| {
        one_of(v, &["content", "document"])
    }),
];
