//! DBOS Transact for Rust, given a URL and the version that it requires.
//!
//! usage: transact-check URL
//!
//! The library creates the database and runs its migrations. Version 0.5 has no API for
//! transactions, streams, schedules, debouncing or patches.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use dbos::sysdb::types::WorkflowStatus;
use dbos::{
    Client, ClientConfig, Config, DBOS, Enqueue, EnqueueOptions, Error, ForkFrom, Message,
    QueueConflict, QueueOptions, RateLimit, Result, RunOptions, StartOptions, WorkflowHandle,
    WorkflowRef,
};

const PATIENCE: Duration = Duration::from_secs(240);
const POLL: Duration = Duration::from_millis(50);
const VERSION: &str = "1";

/// The labels of the steps that have run.
static EXECUTED: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn take_executed() -> Vec<String> {
    std::mem::take(&mut EXECUTED.lock().unwrap())
}

async fn record(label: String) -> Result<String> {
    dbos::step("record", || async {
        EXECUTED.lock().unwrap().push(label.clone());
        Ok(label.clone())
    })
    .await
}

async fn two_steps((): ()) -> Result<String> {
    Ok(record("a".into()).await? + &record("b".into()).await?)
}

/// Receives this many messages, and publishes them as an event.
async fn receiver(count: usize) -> Result<Vec<u32>> {
    dbos::set_event("waiting", &true).await?;
    let mut messages = Vec::new();
    for _ in 0..count {
        messages.extend(dbos::recv::<u32, _>(None, PATIENCE).await?);
    }
    dbos::set_event("received", &messages).await?;
    Ok(messages)
}

async fn sleeper(duration: Duration) -> Result<()> {
    dbos::sleep(duration).await
}

fn with_id(id: &str) -> RunOptions<'_> {
    RunOptions {
        workflow_id: Some(id),
        ..RunOptions::default()
    }
}

fn on(queue: Enqueue<'_>) -> StartOptions<'_> {
    StartOptions {
        queue: Some(queue),
        ..StartOptions::default()
    }
}

struct Application {
    dbos: DBOS,
    echo: WorkflowRef<String, String>,
    parent: WorkflowRef<String, String>,
    two_steps: WorkflowRef<(), String>,
    receiver: WorkflowRef<usize, Vec<u32>>,
    sleeper: WorkflowRef<Duration, ()>,
}

impl Application {
    async fn launch(url: &str) -> Result<Self> {
        let dbos = DBOS::new(Config {
            app_version: Some(VERSION.into()),
            ..Config::new("check", url)
        });
        let echo = dbos.register_workflow("echo", record)?;
        let child = echo.clone();
        let parent = move |label: String| {
            let child = child.clone();
            async move { Ok::<_, Error>(child.run(label).await?.to_uppercase()) }
        };
        let application = Self {
            echo,
            parent: dbos.register_workflow("parent", parent)?,
            two_steps: dbos.register_workflow("two_steps", two_steps)?,
            receiver: dbos.register_workflow("receiver", receiver)?,
            sleeper: dbos.register_workflow("sleeper", sleeper)?,
            dbos,
        };
        application.dbos.launch().await?;
        application.queue("plain", |_| ()).await?;
        Ok(application)
    }

    async fn queue(&self, name: &str, limit: impl FnOnce(&mut QueueOptions)) -> Result<()> {
        let mut options = QueueOptions {
            polling_interval: POLL,
            ..QueueOptions::default()
        };
        limit(&mut options);
        let conflict = QueueConflict::UpdateIfLatestVersion;
        self.dbos.register_queue(name, options, conflict).await?;
        Ok(())
    }

    async fn enqueue(&self, label: &str, queue: Enqueue<'_>) -> Result<WorkflowHandle<String>> {
        self.echo.start_with(label.into(), on(queue)).await
    }

    /// Starts a workflow that occupies the queue until [`Self::release`].
    async fn occupy(&self, queue: Enqueue<'_>) -> Result<WorkflowHandle<Vec<u32>>> {
        let handle = self.receiver.start_with(1, on(queue)).await?;
        let waiting = self
            .dbos
            .get_event(handle.workflow_id(), "waiting", PATIENCE);
        assert_eq!(waiting.await?, Some(true));
        Ok(handle)
    }

    async fn release(&self, handle: WorkflowHandle<Vec<u32>>) -> Result<()> {
        self.dbos.send(handle.workflow_id(), &7).await?;
        assert_eq!(handle.result().await?, [7]);
        Ok(())
    }

    async fn steps_forks_and_children(&self) -> Result<()> {
        for _ in 0..2 {
            assert_eq!(self.two_steps.run_with((), with_id("once")).await?, "ab");
        }
        assert_eq!(take_executed(), ["a", "b"]);
        assert_eq!(self.dbos.list_workflow_steps("once").await?.len(), 2);

        let fork: WorkflowHandle<String> = self.dbos.fork("once", ForkFrom::Step(1)).await?;
        assert_eq!(fork.result().await?, "ab");
        assert_eq!(take_executed(), ["b"]);

        assert_eq!(self.parent.run("child".into()).await?, "CHILD");
        assert_eq!(take_executed(), ["child"]);
        Ok(())
    }

    async fn concurrency_and_priorities(&self) -> Result<()> {
        let limit = |queue: &mut QueueOptions| {
            queue.concurrency = Some(1);
            queue.priority_enabled = true;
        };
        self.queue("serial", limit).await?;
        let first = self.occupy(Enqueue::new("serial")).await?;
        let mut handles = Vec::new();
        for priority in [3, 1, 2] {
            let queue = Enqueue {
                priority: Some(priority),
                ..Enqueue::new("serial")
            };
            handles.push(self.enqueue(&priority.to_string(), queue).await?);
        }
        let other = self.enqueue("other queue", Enqueue::new("plain")).await?;
        other.result().await?;
        self.release(first).await?;
        for handle in handles {
            handle.result().await?;
        }
        assert_eq!(take_executed(), ["other queue", "1", "2", "3"]);
        Ok(())
    }

    async fn rate_limit(&self) -> Result<()> {
        let period = Duration::from_secs(3);
        let limit = Some(RateLimit { limit: 1, period });
        self.queue("limited", |queue| queue.rate_limit = limit)
            .await?;
        let started = Instant::now();
        let first = self.enqueue("first", Enqueue::new("limited")).await?;
        let second = self.enqueue("second", Enqueue::new("limited")).await?;
        first.result().await?;
        second.result().await?;
        assert!(started.elapsed() >= period - POLL);
        assert_eq!(take_executed(), ["first", "second"]);
        Ok(())
    }

    async fn partitions(&self) -> Result<()> {
        let limit = |queue: &mut QueueOptions| queue.partition_concurrency = Some(1);
        self.queue("partitioned", limit).await?;
        let partition = |key| Enqueue {
            partition_key: Some(key),
            ..Enqueue::new("partitioned")
        };
        let busy = self.occupy(partition("a")).await?;
        let behind = self.enqueue("behind", partition("a")).await?;
        self.enqueue("beside", partition("b"))
            .await?
            .result()
            .await?;
        self.release(busy).await?;
        behind.result().await?;
        assert_eq!(take_executed(), ["beside", "behind"]);
        Ok(())
    }

    async fn deduplication(&self) -> Result<()> {
        let unique = || Enqueue {
            deduplication_id: Some("key"),
            ..Enqueue::new("plain")
        };
        let first = self.occupy(unique()).await?;
        let refused = self.enqueue("twin", unique()).await.unwrap_err();
        assert!(
            format!("{refused:?}").contains("QueueDeduplicated"),
            "{refused:?}"
        );
        self.release(first).await?;
        self.enqueue("free", unique()).await?.result().await?;
        assert_eq!(take_executed(), ["free"]);
        Ok(())
    }

    async fn messages_and_events(&self) -> Result<()> {
        let numbers: Vec<u32> = (0..8).collect();
        let handle = self.receiver.start(numbers.len()).await?;
        let id = handle.workflow_id();
        let messages: Vec<_> = numbers.iter().map(|n| Message::new(id, n)).collect();
        self.dbos.send_bulk(&messages).await?;
        let received = self.dbos.get_event::<Vec<u32>>(id, "received", PATIENCE);
        assert_eq!(received.await?.as_ref(), Some(&numbers));

        let refused = self.dbos.send("nobody", &0).await.unwrap_err();
        assert!(
            format!("{refused:?}").contains("NonExistentWorkflow"),
            "{refused:?}"
        );
        Ok(())
    }

    async fn sleep_and_timeout(&self) -> Result<()> {
        let started = Instant::now();
        self.sleeper.run_with(4 * POLL, with_id("sleeper")).await?;
        assert!(started.elapsed() >= 3 * POLL);
        assert_eq!(self.dbos.list_workflow_steps("sleeper").await?.len(), 1);

        let options = RunOptions {
            timeout: POLL.into(),
            ..with_id("overdue")
        };
        self.sleeper.run_with(PATIENCE, options).await.unwrap_err();
        let overdue: WorkflowHandle<()> = self.dbos.retrieve_workflow("overdue")?;
        assert_eq!(overdue.status().await?, WorkflowStatus::Cancelled);
        Ok(())
    }

    async fn cancel_and_resume(&self) -> Result<()> {
        let delayed = Enqueue {
            delay: Some(PATIENCE),
            ..Enqueue::new("plain")
        };
        let handle = self.enqueue("resumed", delayed).await?;
        self.dbos.cancel(handle.workflow_id()).await?;
        assert_eq!(handle.status().await?, WorkflowStatus::Cancelled);
        let resumed: WorkflowHandle<String> = self.dbos.resume(handle.workflow_id()).await?;
        resumed.result().await?;
        assert_eq!(take_executed(), ["resumed"]);
        Ok(())
    }

    async fn client_and_versions(&self, url: &str) -> Result<()> {
        let client = Client::connect(ClientConfig {
            app_name: Some("check".into()),
            ..ClientConfig::new(url)
        });
        let client = client.await?;
        let latest = client.latest_application_version().await?;
        assert_eq!(latest.unwrap().version_name, VERSION);
        let options = EnqueueOptions {
            app_version: Some("other"),
            ..EnqueueOptions::new("plain")
        };
        let other: WorkflowHandle<String> = client.enqueue_with("echo", "other", options).await?;
        let own: WorkflowHandle<String> = client.enqueue("echo", "plain", "own").await?;
        assert_eq!(own.result().await?, "own");
        assert_eq!(other.status().await?, WorkflowStatus::Enqueued);
        client.close().await;
        Ok(())
    }
}

async fn check(url: &str) -> Result<()> {
    let application = Application::launch(url).await?;
    application.steps_forks_and_children().await?;
    application.concurrency_and_priorities().await?;
    application.rate_limit().await?;
    application.partitions().await?;
    application.deduplication().await?;
    application.messages_and_events().await?;
    application.sleep_and_timeout().await?;
    application.cancel_and_resume().await?;
    application.client_and_versions(url).await?;

    // A second launch finds its migrations applied, and recovers the unfinished workflow.
    let pending = application.occupy(Enqueue::new("plain")).await?;
    application.dbos.shutdown().await;
    let application = Application::launch(url).await?;
    let recovered = application.dbos.retrieve_workflow(pending.workflow_id())?;
    application.release(recovered).await?;
    application.dbos.shutdown().await;
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let url = std::env::args().nth(1).expect("usage: transact-check URL");
    let checked = tokio::time::timeout(PATIENCE, check(&url)).await;
    checked.expect("the checks end in time")?;
    println!("passed");
    Ok(())
}
