//! EXPLAIN and its options.

use sqlparser::ast::{self, Statement};

use super::Binder;
use crate::explain::{self, Explain, Options, Refresh};
use crate::plan::{Plan, Routing};
use crate::prepare::{Column, Kind, Prepared};
use crate::{DataType, Value, text};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;

impl Binder<'_> {
    pub(super) fn explain(
        self,
        statement: &Statement,
        analyze: bool,
        list: &[ast::UtilityOption],
    ) -> Result<Prepared> {
        if kernel_sql_syntax::ddl::is_ddl(statement) {
            return Err(Error::unsupported("EXPLAIN of DDL"));
        }
        let options = self.explain_options(analyze, list)?;
        let mut prepared = self.statement(statement, "")?;
        if !matches!(
            prepared.kind,
            Kind::Select | Kind::Insert | Kind::Update | Kind::Delete
        ) {
            let message = "EXPLAIN takes SELECT, INSERT, UPDATE or DELETE";
            return Err(Error::syntax(message));
        }
        prepared.plan = Plan::Explain(Box::new(Explain {
            plan: std::mem::replace(&mut prepared.plan, Plan::Nothing),
            partitions: explain::partitions(&prepared.routing, prepared.writes),
            writes: prepared.writes,
            options,
        }));
        prepared.columns = vec![Column {
            name: "QUERY PLAN".to_string(),
            data_type: if options.json {
                DataType::Json
            } else {
                DataType::Text
            },
        }];
        if options.analyze {
            // It is routed and may write like its statement, and it returns rows.
            prepared.kind = Kind::Select;
        } else {
            prepared.kind = Kind::Explain;
            prepared.routing = Routing::Nothing;
            (prepared.writes, prepared.is_plain_read) = (false, false);
        }
        Ok(prepared)
    }

    fn explain_options(&self, analyze: bool, list: &[ast::UtilityOption]) -> Result<Options> {
        let (mut analyze, mut json, mut summary, mut needs_analyze) = (analyze, false, None, None);
        let mut statistics = Refresh::None;
        for option in list {
            let name = ident(&option.name);
            let value = option.arg.as_ref().map(ToString::to_string);
            let value = value.map_or("true".to_string(), |v| v.trim_matches('\'').to_lowercase());
            let refused = |error| Err(self.at(error, option.name.span));
            let flag = || match text::from_text(&value, DataType::Bool) {
                Ok(flag) => Ok(flag == Value::Bool(true)),
                Err(_) => Err(Error::syntax(format!("{name} requires a Boolean value"))),
            };
            match (name.as_str(), value.as_str()) {
                ("analyze" | "analyse", _) => analyze = flag()?,
                ("summary", _) => summary = Some(flag()?),
                ("statistics", "all") => statistics = Refresh::All,
                ("statistics", _) if flag()? => statistics = Refresh::Own,
                ("statistics", _) => statistics = Refresh::None,
                ("timing" | "wal", _) => needs_analyze = flag()?.then(|| name.to_uppercase()),
                // The plan has none of the figures that these add.
                ("verbose" | "costs" | "buffers" | "settings", _) => _ = flag()?,
                ("format", "text" | "json") => json = value == "json",
                ("format", "xml" | "yaml") => {
                    return refused(Error::unsupported(format!("EXPLAIN (FORMAT {value})")));
                }
                ("format", _) => {
                    let message =
                        format!("unrecognized value for EXPLAIN option \"format\": \"{value}\"");
                    return refused(Error::invalid_parameter(message));
                }
                _ => {
                    let message = format!("unrecognized EXPLAIN option \"{name}\"");
                    return refused(Error::syntax(message));
                }
            }
        }
        if let Some(name) = needs_analyze.filter(|_| !analyze) {
            let message = format!("EXPLAIN option {name} requires ANALYZE");
            return Err(Error::invalid_parameter(message));
        }
        Ok(Options {
            analyze,
            summary: summary.unwrap_or(analyze),
            json,
            statistics,
        })
    }
}
