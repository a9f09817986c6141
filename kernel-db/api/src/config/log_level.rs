//! The setting `log_level`.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use super::NodeConfig;
use kernel_base::error::{Error, Result};

/// The modules of the facade `kernel_db`, with the targets under which their code logs.
const FACADE_TARGETS: [(&str, &str); 9] = [
    ("kernel_db::error", "kernel_base::error"),
    ("kernel_db::storage", "kernel_storage"),
    ("kernel_db::raft", "kernel_replication::raft"),
    ("kernel_db::partition", "kernel_replication::partition"),
    ("kernel_db::txn", "kernel_replication::txn"),
    ("kernel_db::sql", "kernel_sql"),
    ("kernel_db::wire::pg", "kernel_pg_server"),
    ("kernel_db::wire::peer", "kernel_api::protocol"),
    ("kernel_db::node", "kernel_node"),
];

/// The crates outside the kernel that log in a node's process.
const OTHER_CRATES: [&str; 6] = [
    "dbos",
    "raft_engine",
    "pgwire",
    "sqlparser",
    "tokio_util",
    "mio",
];

impl NodeConfig {
    /// Parses the setting `log_level`.
    pub fn log_filter(&self) -> Result<EnvFilter> {
        filter(&self.log_level)
    }
}

/// `EnvFilter` takes any unknown word for the name of a crate, so a misspelled level would turn
/// the log off. Such a word is refused, unless another directive sets the default level.
fn filter(log_level: &str) -> Result<EnvFilter> {
    let invalid = |cause: String| {
        Error::new(
            sqlstate::CONFIG_FILE_ERROR,
            format!("log_level = {log_level:?}: {cause}"),
        )
        .hint(
            "use off, error, warn, info, debug or trace, or a filter such as \
             `info,kernel_node::peers=debug`",
        )
    };
    let directives = log_level.split(',').map(str::trim);
    let directives: Vec<&str> = directives.filter(|d| !d.is_empty()).collect();
    let has_level = directives.iter().any(|d| d.parse::<LevelFilter>().is_ok());
    if !has_level && let Some(word) = directives.iter().find(|d| !names_a_target(d)) {
        return Err(invalid(format!("{word:?} is not a log level")));
    }
    let translated = directives.iter().flat_map(|d| translate(d));
    let translated: Vec<String> = translated.flat_map(with_host).collect();
    EnvFilter::try_new(translated.join(",")).map_err(|e| invalid(e.to_string()))
}

/// Targets match by prefix, so the start of a crate's name is a valid directive too.
fn names_a_target(directive: &str) -> bool {
    directive.contains(['=', '['])
        || directive.contains("::")
        || directive.starts_with("kernel")
        || OTHER_CRATES.iter().any(|name| name.starts_with(directive))
}

/// The directives that select the code which `directive` names by its path in `kernel_db`.
fn translate(directive: &str) -> Vec<String> {
    let end = directive.find(['=', '[']).unwrap_or(directive.len());
    let (target, rest) = directive.split_at(end);
    match target {
        "kernel_db" | "kernel_db::" => return vec![format!("kernel_{rest}")],
        _ if !target.starts_with("kernel_db::") => return vec![directive.to_owned()],
        _ => {}
    }
    let translated = FACADE_TARGETS.iter().filter_map(|(facade, actual)| {
        let below = target.strip_prefix(facade);
        let below = below.or_else(|| facade.starts_with(target).then_some(""))?;
        Some(format!("{actual}{below}{rest}"))
    });
    translated.chain([directive.to_owned()]).collect()
}

/// A directive for the node also selects the same modules of the crate below it.
fn with_host(directive: String) -> impl Iterator<Item = String> {
    let below = directive.strip_prefix("kernel_node");
    let host = below.map(|rest| format!("kernel_host{rest}"));
    host.into_iter().chain([directive])
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    /// Whether the filter enables warnings of the node, and debug messages of the SQL server.
    fn enabled(log_level: &str) -> [bool; 2] {
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter(log_level).unwrap());
        tracing::subscriber::with_default(subscriber.with_writer(std::io::sink).finish(), || {
            [
                tracing::enabled!(target: "kernel_node::run", Level::WARN),
                tracing::enabled!(target: "kernel_pg_server::server", Level::DEBUG),
            ]
        })
    }

    #[test]
    fn a_directive_for_the_node_covers_both_of_its_crates() {
        for log_level in ["kernel_node::peers=debug", "kernel_db::node::peers=debug"] {
            let filter = filter(log_level).unwrap().to_string();
            assert!(filter.contains("kernel_host::peers=debug"), "{filter}");
            assert!(filter.contains("kernel_node::peers=debug"), "{filter}");
        }
    }

    #[test]
    fn a_misspelled_level_is_refused() {
        for level in [
            "warning",
            "verbose",
            "none",
            "warning,raft=debug",
            "raft=loud",
        ] {
            let error = filter(level).unwrap_err();
            assert!(error.message().contains(level), "{error}");
        }
    }

    #[test]
    fn filters_select_what_they_name() {
        for (log_level, expected) in [
            ("info", [true, false]),
            ("DEBUG ", [true, true]),
            ("off", [false, false]),
            ("raft", [false, false]),
            ("info,hyper", [true, false]),
            ("kernel_db", [true, true]),
            ("kernel_db::node=warn", [true, false]),
            ("error, kernel_db::wire=debug", [false, true]),
            ("kernel_db::wire::pg::server=debug", [false, true]),
            ("kernel_db=debug,kernel_db::wire::pg=info", [true, false]),
            ("kernel_pg_server", [false, true]),
        ] {
            assert_eq!(enabled(log_level), expected, "{log_level}");
        }
    }
}
