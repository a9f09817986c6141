//! Restarts nodes through `dbos_restart_node`, and follows them in `dbos.node_health`.
//!
//! The node at the other end of the connection restarts too, so any request may get no response.

use std::time::{Duration, Instant, SystemTime};

use dbos_operation::{Failure, Progress, Result, TRY_AGAIN, UNKNOWN, db};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

use super::{Report, Restarted};
use crate::Target;

const HEALTH: &str = "SELECT node_id, started_at, problem FROM dbos.node_health ORDER BY node_id";
const CHECK: &str = "SELECT dbos_check_restart($1)";
const RESTART: &str = "SELECT dbos_restart_node($1)";

/// For the node to respond and the other nodes to be healthy.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// For the node to stop, start and catch up.
const RETURN_TIMEOUT: Duration = Duration::from_secs(180);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(200);

/// Restarts one node, or all in turn. No node stops unless all of them could start again.
pub async fn restart(target: &Target, node: Option<u16>, report: Report<'_>) -> Result<()> {
    let client = Some(db::connect_to(target).await?);
    let mut session = Session { target, client };
    let nodes = match node {
        Some(node) => vec![i32::from(node)],
        None => session.health().await?.iter().map(|h| h.node).collect(),
    };
    for node in &nodes {
        session.check(*node).await?;
    }
    for (done, node) in nodes.into_iter().enumerate() {
        let began = Instant::now();
        session.restart(node).await.map_err(|failure| match done {
            0 => failure,
            _ => failure.behind_changes(),
        })?;
        report(Restarted::since(node, began));
    }
    Ok(())
}

struct Health {
    node: i32,
    /// `None` if the node does not respond.
    started: Option<SystemTime>,
    problem: Option<String>,
}

impl Health {
    fn complaint(&self) -> Option<String> {
        Some(format!("node {} {}", self.node, self.problem.as_ref()?))
    }
}

/// How far the restart of one node is.
#[derive(Default)]
struct Restart {
    /// The start of the process that is to end.
    old_start: Option<SystemTime>,
    /// The time of the first request that the node may have accepted.
    asked: Option<Instant>,
}

struct Session<'a> {
    target: &'a Target,
    client: Option<Client>,
}

fn is_transient(failure: &Failure) -> bool {
    matches!(failure.code, TRY_AGAIN | UNKNOWN)
}

fn not_yet(cause: String) -> Failure {
    Failure::with_code(TRY_AGAIN, cause)
}

impl Session<'_> {
    /// Makes one attempt, on a new connection if the last one has failed.
    async fn query(&mut self, sql: &str, params: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>> {
        let client = match self.client.take().filter(|client| !client.is_closed()) {
            Some(client) => client,
            None => (db::connect_to(self.target).await).map_err(|f| not_yet(f.message))?,
        };
        let lost = || Failure::with_code(UNKNOWN, "the connection to the cluster was lost");
        let result = tokio::time::timeout(REQUEST_TIMEOUT, client.query(sql, params)).await;
        let result = result.map_err(|_| lost())?;
        self.client = Some(client);
        result.map_err(|error| {
            let Some(error) = error.as_db_error() else {
                return lost();
            };
            let code = match error.code().code() {
                sqlstate::ADMIN_SHUTDOWN | sqlstate::QUERY_CANCELED => return lost(),
                sqlstate::UNDEFINED_TABLE | sqlstate::UNDEFINED_FUNCTION => {
                    return Failure::new("the server cannot restart nodes over SQL");
                }
                sqlstate::UNDEFINED_OBJECT => return Failure::not_found(error.message()),
                code => dbos_operation::code_of(code),
            };
            Failure {
                hint: error.hint().map(str::to_owned),
                ..Failure::with_code(code, error.message())
            }
        })
    }

    async fn health(&mut self) -> Result<Vec<Health>> {
        let health = |row: &Row| {
            Ok(Health {
                node: row.try_get(0)?,
                started: row.try_get(1)?,
                problem: row.try_get(2)?,
            })
        };
        self.query(HEALTH, &[]).await?.iter().map(health).collect()
    }

    async fn check(&mut self, node: i32) -> Result<()> {
        let (progress, began) = (
            Progress::start(format!("checking node {node}")),
            Instant::now(),
        );
        loop {
            match self.query(CHECK, &[&node]).await {
                Err(failure) if is_transient(&failure) && began.elapsed() < READY_TIMEOUT => {
                    progress.update(format!("waiting: {}", failure.message));
                }
                Err(failure) if is_transient(&failure) => {
                    return Err(Failure {
                        code: TRY_AGAIN,
                        message: format!("no node was restarted: {}", failure.message),
                        ..failure
                    });
                }
                result => return result.map(drop),
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Returns when the node has restarted and caught up.
    async fn restart(&mut self, node: i32) -> Result<()> {
        let (bar, began) = (
            Progress::start(format!("restarting node {node}")),
            Instant::now(),
        );
        let mut progress = Restart::default();
        loop {
            let cause = match self.advance(node, &mut progress).await {
                Err(failure) if is_transient(&failure) => failure.message,
                result => return result,
            };
            match progress.asked {
                None if began.elapsed() > READY_TIMEOUT => {
                    return Err(
                        not_yet(format!("node {node} was not restarted: {cause}")).hint(format!(
                            "a node restarts only while all others are healthy. To force it, run \
                             `dbos cluster kill {node}` and then `dbos cluster up` on its machine"
                        )),
                    );
                }
                Some(asked) if asked.elapsed() > RETURN_TIMEOUT => {
                    let late = format!("node {node} is not back after {RETURN_TIMEOUT:?}: {cause}");
                    return Err(Failure::with_code(UNKNOWN, late).hint(format!(
                        "`dbos cluster logs {node}` on its machine shows why"
                    )));
                }
                _ => bar.update(format!("restarting node {node}: {cause}")),
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Takes the next step. A transient failure says what the restart waits for.
    async fn advance(&mut self, node: i32, progress: &mut Restart) -> Result<()> {
        let mut others = self.health().await?;
        let Some(index) = others.iter().position(|health| health.node == node) else {
            return Err(Failure::not_found(format!("there is no node {node}")));
        };
        let own = others.remove(index);
        progress.old_start = progress.old_start.or(own.started);
        if own.started.is_none() || own.started != progress.old_start {
            return own.complaint().map_or(Ok(()), |cause| Err(not_yet(cause)));
        }
        if let Some(cause) = others.iter().find_map(Health::complaint) {
            return Err(not_yet(cause));
        }
        // A node that has accepted a request ignores further ones.
        let asked = self.query(RESTART, &[&node]).await;
        if asked.as_ref().err().is_none_or(|f| f.code == UNKNOWN) {
            progress.asked.get_or_insert_with(Instant::now);
        }
        asked.and_then(|_| Err(not_yet(format!("node {node} is stopping"))))
    }
}
