//! Runs SQL for the owners of services and jobs. `sql/jobs/duties.sql` explains why a worker does that.
//!
//! All workers take part, so none has to survive. Each pauses longer in a large pool, which keeps the
//! total work the same.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::io::{self, Error};
use std::time::Duration;

use dbos_client::{Login, Params, first_field};
use dbos_operation::db::describe;
use serde::Deserialize;
use serde_json::Value;
use tokio_postgres::Client;

use super::attempt::Context;
use super::sandbox::{Endpoint, Identity};

const PAUSE_PER_WORKER: Duration = Duration::from_millis(500);
/// Bounds a login, and a statement whose server does not respond.
const TIMEOUT: Duration = Duration::from_secs(10);
const BEGIN: &str = "BEGIN READ ONLY; SET LOCAL statement_timeout = '2s'";
const PUBLISH: &str = "SELECT mq.publish($1, convert_to($2, 'UTF8'), NULL, NULL, $3)";
const REPORT: &str = "SELECT sched.report_duty($1, $2, $3, $4, $5, $6::text::jsonb, $7)";
const DUTIES: &str = "SELECT (SELECT coalesce(jsonb_agg(to_jsonb(d)), '[]') FROM sched.duties($1) d) AS duties, \
    (SELECT count(*) FROM sched.worker WHERE pool = $1 AND state = 'ready') AS workers";

/// A row of `sched.duties`.
#[derive(Deserialize)]
struct Duty {
    kind: String,
    owner: Option<String>,
    job_id: i64,
    target: String,
    body: String,
    token: String,
    known: Value,
}

/// A connection with one owner's rights.
type Connection = (Client, Endpoint);

pub async fn run(context: &Context) -> Infallible {
    let (mut connections, mut pause) = (HashMap::new(), PAUSE_PER_WORKER);
    loop {
        context.jobs.until_awake().await;
        tokio::time::sleep(pause).await;
        // The session reports a database that is away.
        let mut row = context
            .jobs
            .query(DUTIES, &[])
            .await
            .unwrap_or_default()
            .pop()
            .unwrap_or_default();
        let mut by_owner: BTreeMap<_, Vec<Duty>> = BTreeMap::new();
        for duty in serde_json::from_value::<Vec<Duty>>(row["duties"].take()).unwrap_or_default() {
            by_owner.entry(duty.owner.clone()).or_default().push(duty);
        }
        let all = by_owner.into_iter().map(|(owner, duties)| {
            let mut connection = connections.remove(&owner).flatten();
            async move {
                let mut has_more = false;
                for duty in &duties {
                    has_more |= duty.fulfil(context, &mut connection).await;
                }
                ((owner, connection), has_more)
            }
        });
        let done = futures::future::join_all(Vec::from_iter(all)).await;
        let workers = row["workers"].as_u64().unwrap_or(0).clamp(1, 60) as u32;
        let jitter = 0.5 + f64::from(uuid::Uuid::new_v4().as_bytes()[0]) / 256.0;
        pause = if done.iter().any(|own| own.1) {
            Duration::ZERO
        } else {
            (PAUSE_PER_WORKER * workers).mul_f64(jitter)
        };
        connections = done.into_iter().map(|own| own.0).collect();
    }
}

impl Duty {
    /// Returns true if further duties may have become due.
    async fn fulfil(&self, context: &Context, connection: &mut Option<Connection>) -> bool {
        let work = async {
            let open = match connection.take().filter(|(client, _)| !client.is_closed()) {
                Some(open) => open,
                None => self.connect(context).await?,
            };
            let result = self.evaluate(context.jobs.pool(), &open.0).await;
            *connection = Some(open);
            result.map_err(|error| Error::other(describe(&error)))
        };
        let result = tokio::time::timeout(TIMEOUT, work)
            .await
            .unwrap_or_else(|late| Err(late.into()));
        if result.as_ref().is_ok_and(|own| {
            self.known
                .as_i64()
                .is_some_and(|known| own.parse() == Ok(known))
        }) {
            return false;
        }
        let (value, error) = (
            result.as_ref().ok(),
            result
                .as_ref()
                .err()
                .map(|error| format!("{:.500}", error.to_string())),
        );
        let params: Params<'_> = &[
            &self.kind,
            &self.job_id,
            &self.target,
            &self.token,
            &value,
            &error,
        ];
        let has_started = context
            .jobs
            .execute_alone(REPORT, params)
            .await
            .and_then(|rows| first_field::<bool>(&rows));
        has_started.is_ok_and(|has_started| has_started || self.kind == "notify" && value.is_some())
    }

    async fn connect(&self, context: &Context) -> io::Result<Connection> {
        let mut identity = Identity::of(&context.runners)?;
        if let Some(owner) = &self.owner {
            identity.login = Some(
                context
                    .logins
                    .of(owner)
                    .fresh(context, None)
                    .await
                    .map_err(Error::other)?,
            );
        }
        let endpoint = Endpoint::open(&identity)?;
        let login = Login::parse_with(&endpoint.url, |_| None).map_err(Error::other)?;
        let (client, driver) = login.connect().await.map_err(Error::other)?;
        tokio::spawn(driver);
        Ok((client, endpoint))
    }

    /// Returns JSON. A prepared statement is a single one, so an expression cannot end its transaction.
    async fn evaluate(&self, pool: i32, client: &Client) -> Result<String, tokio_postgres::Error> {
        let body = &self.body;
        let sql = match &*self.kind {
            "scale" => {
                format!("SELECT least(greatest(ceil(({body}\n)::float8), 0), 1000)::int4::text")
            }
            "place" => format!(
                "SELECT coalesce(jsonb_agg(worker.worker_id), '[]')::text FROM sched.worker worker \
                 WHERE worker.pool = {pool} AND worker.state = 'ready' AND ({body}\n)"
            ),
            _ => {
                return client
                    .execute(PUBLISH, &[&self.target, body, &self.token])
                    .await
                    .map(|_| "null".into());
            }
        };
        client.batch_execute(BEGIN).await?;
        let row = client.query_one(&sql, &[]).await;
        client.batch_execute("ROLLBACK").await?;
        row?.try_get(0)
    }
}
