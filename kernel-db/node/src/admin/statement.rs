//! The description and the result of an administrative statement, which returns one row.

use std::any::Any;
use std::cell::Cell;
use std::sync::Arc;

use crate::cluster::Cluster;
use kernel_base::error::Result;
use kernel_pg_server::{self as pg, Effect, Failed, Outcome};
use kernel_sql::{DataType, Value};

/// `handle` identifies the statement when the client runs it.
pub(super) fn description(
    handle: impl Any + Send + Sync,
    params: Vec<DataType>,
    columns: &[(&str, DataType)],
) -> pg::Statement {
    let column = |&(name, data_type): &(&str, DataType)| pg::Column {
        name: name.to_string(),
        data_type,
        origin: None,
    };
    pg::Statement {
        params,
        columns: Some(columns.iter().map(column).collect()),
        // Like a read of the past, it takes no part in the connection's transactions.
        effect: Effect::Past,
        numbered: false,
        uses_session: false,
        effects: Default::default(),
        may_reshape: Cell::default(),
        handle: Arc::new(handle),
    }
}

pub(super) fn one_row(cluster: &Cluster, row: Vec<Value>) -> Result<Vec<Outcome>, Failed> {
    let mut done = vec![Outcome {
        rows: vec![row],
        tag: "SELECT 1".to_string(),
        ..Outcome::default()
    }];
    Outcome::hold(&mut done, &cluster.peers.unsent)?;
    Ok(done)
}
