//! Replays the statements that DBOS Transact for Python 3.9.0 sends for a workflow.
//!
//! The library spends more processor time on a step than the server does, so it cannot show the
//! server's speed. This replay has the library's tables, indexes, transactions and round trips.
//! Each client has its own connection, prepares its statements, and never pipelines them.
//!
//! Left out: the library's polls of its schedules and of idle queues, and the pause between two
//! polls of a queue.

mod dequeue;
mod execution;
mod session;
mod tables;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::future::try_join_all;
use tokio::sync::Semaphore;

use self::dequeue::Dispatcher;
use self::execution::Workflow;
use self::session::Session;
use crate::run::{Prepared, Progress, expect_equal, operation};

/// Steps of a workflow in the shapes `direct` and `queue`.
const STEPS: u64 = 3;
/// More operations in flight wait for a connection. The private PostgreSQL accepts 300.
pub(crate) const CONNECTIONS_MAX: u32 = 256;
/// How often the library looks for delayed and overdue workflows.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Covers the setup of a run, and a server's clock that is behind.
const CLOCK_SLACK_MS: i64 = 60_000;

/// What one operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A workflow of three steps that its caller runs.
    Direct,
    /// A workflow of three steps that is enqueued, dequeued and run. Its caller reads the result.
    Queue,
    /// One step of a workflow that lasts for the whole run.
    Step,
}

impl Shape {
    pub const ALL: [(&'static str, Self); 3] = [
        ("direct", Self::Direct),
        ("queue", Self::Queue),
        ("step", Self::Step),
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec {
    pub shape: Shape,
    /// Finished workflows that the tables hold before the run. They are retained for later runs.
    pub stored: u32,
}

/// One connection, and in the shape `step` the workflow that it extends.
struct Client {
    session: Session,
    running: Option<Workflow>,
}

/// The application of one run.
struct Application {
    spec: Spec,
    /// Unique to the run. It also names the application's queue and version.
    name: String,
    /// The run's rows are newer than this, so its check need not read those of earlier runs.
    since_ms: i64,
    idle: RefCell<Vec<Client>>,
    /// One permit for each idle client.
    available: Semaphore,
    dispatcher: Dispatcher,
    swept_at: Cell<Instant>,
}

pub(crate) async fn prepare(
    urls: &[String],
    spec: Spec,
    in_flight: u32,
    progress: Progress<'_>,
) -> anyhow::Result<Prepared> {
    let url = urls.first().context("the target has no URL")?;
    let name = uuid::Uuid::new_v4().simple().to_string();
    let admin = tables::create(url, spec.stored, progress).await?;
    tables::register(&admin, &name).await?;

    let schema = tables::schema(spec.stored);
    let connections = in_flight.min(CONNECTIONS_MAX) as usize;
    let connect = async |url: &String| {
        let session = Session::connect(url, schema).await?;
        let running = match spec.shape {
            Shape::Step => Some(Workflow::start(&session, &name).await?),
            Shape::Direct | Shape::Queue => None,
        };
        anyhow::Ok(Client { session, running })
    };
    let clients = try_join_all(urls.iter().cycle().take(connections).map(connect)).await?;
    let application = Rc::new(Application {
        spec,
        name,
        since_ms: execution::now_ms() - CLOCK_SLACK_MS,
        idle: RefCell::new(clients),
        available: Semaphore::new(connections),
        dispatcher: Dispatcher::new(Session::connect(url, schema).await?),
        swept_at: Cell::new(Instant::now()),
    });

    let shared = application.clone();
    let operation = operation(async move |_| shared.operate().await);
    Ok(Prepared::new(operation, move |acknowledged| async move {
        application.verify(&admin, acknowledged).await?;
        tables::clean_up(&admin, spec.stored).await
    }))
}

impl Application {
    async fn operate(&self) -> anyhow::Result<()> {
        let _permit = self.available.acquire().await?;
        let client = self.idle.borrow_mut().pop();
        let mut client = client.context("no connection is idle")?;
        let result = self.operate_on(&mut client).await;
        self.idle.borrow_mut().push(client);
        result
    }

    async fn operate_on(&self, client: &mut Client) -> anyhow::Result<()> {
        let session = &client.session;
        if self.swept_at.get().elapsed() >= SWEEP_INTERVAL {
            self.swept_at.set(Instant::now());
            execution::sweep(session, &self.name).await?;
        }
        if let Some(workflow) = &mut client.running {
            return workflow.step(session, &self.name).await;
        }
        let queued = self.spec.shape == Shape::Queue;
        let mut workflow = if queued {
            let id = execution::enqueue(session, &self.name).await?;
            self.dispatcher.dequeue(id, &self.name).await?
        } else {
            Workflow::start(session, &self.name).await?
        };
        for _ in 0..STEPS {
            workflow.step(session, &self.name).await?;
        }
        workflow.finish(session).await?;
        if queued {
            workflow.read_result(session).await?;
        }
        Ok(())
    }

    /// Checks that the tables hold exactly the acknowledged workflows and steps, with their outputs.
    async fn verify(&self, admin: &Session, acknowledged: u64) -> anyhow::Result<()> {
        let clients = self.idle.take();
        for workflow in clients.iter().filter_map(|client| client.running.as_ref()) {
            workflow.finish(admin).await?;
        }
        let (workflows, steps) = match self.spec.shape {
            Shape::Step => (clients.len() as u64, acknowledged),
            Shape::Direct | Shape::Queue => (acknowledged, acknowledged * STEPS),
        };
        let run: dbos_client::Params<'_> = &[&self.name, &self.since_ms];
        let counts = admin.one("count_workflows", run).await?;
        expect_equal("workflows", counts.try_get(0)?, workflows)?;
        expect_equal("finished workflows", counts.try_get(1)?, workflows)?;
        let counts = admin.one("count_steps", run).await?;
        expect_equal("steps", counts.try_get(0)?, steps)
    }
}
