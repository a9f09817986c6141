//! Follows the log of notifications while any connection of this node listens.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::gateway::{Connections, Gateway};
use kernel_base::context::Context;
use kernel_base::error::{Class, Error, Result};
use kernel_base::notifications::Page;
use kernel_base::transaction::DEFAULT_USER;
use kernel_host::tasks::spawn_local;
use kernel_pg_server::{Bound, ConnInfo, read_outcomes};
use kernel_sql::Value;

const READ: &str = "SELECT pg_catalog.dbos_notifications($1::int8, $2::int8)";
/// One read waits this long for a notification.
const WAIT_MS: i64 = 2000;
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Delivers notifications to one event loop's connections.
pub struct Listeners {
    gateway: Rc<Gateway>,
    connections: Rc<Connections>,
    /// The position up to which the log has been delivered, while a task follows it.
    position: Cell<Option<u64>>,
}

impl Listeners {
    pub fn new(gateway: &Rc<Gateway>, connections: &Rc<Connections>) -> Rc<Self> {
        Rc::new(Self {
            gateway: Rc::clone(gateway),
            connections: Rc::clone(connections),
            position: Cell::default(),
        })
    }

    /// Returns a position after which the caller gets all notifications, if it registers its
    /// channel before it yields.
    pub async fn start_listening(self: Rc<Self>) -> Result<u64> {
        let head = self.read_notifications(None).await?.head;
        if let Some(position) = self.position.get() {
            return Ok(position.max(head));
        }
        self.position.set(Some(head));
        spawn_local(self.follow_notifications());
        Ok(head)
    }

    async fn follow_notifications(self: Rc<Self>) {
        while let Some(position) = self.position.get() {
            let page = self.read_notifications(Some(position)).await;
            let connections = self.connections.list();
            let listeners: Vec<_> = connections
                .iter()
                .filter(|info| info.follows_log())
                .collect();
            match page {
                _ if listeners.is_empty() => break,
                Ok(page) => {
                    for notification in page.entries.into_iter().map(Rc::new) {
                        self.position.set(Some(notification.position));
                        listeners.iter().for_each(|info| info.offer(&notification));
                    }
                }
                // The log outlives its leader, so nothing is lost by waiting.
                Err(error)
                    if error.class() != Class::Request
                        || error.sqlstate() == sqlstate::QUERY_CANCELED =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(error) => {
                    let message = "terminating connection: notifications may have been lost";
                    let reason = Error::new(sqlstate::ADMIN_SHUTDOWN, message)
                        .detail(error.message().to_owned());
                    listeners
                        .iter()
                        .for_each(|info| info.stop_listening(reason.clone()));
                    break;
                }
            }
        }
        self.position.set(None);
    }

    /// Waits for entries after a position. Without one it returns the head at once.
    async fn read_notifications(&self, after: Option<u64>) -> Result<Page> {
        let info = Rc::new(ConnInfo::new(
            String::new(),
            None,
            0,
            Context::of_user(DEFAULT_USER),
        ));
        let statement = Rc::new(self.gateway.prepare(&info, &READ.into(), &[]).await?);
        let params = match after {
            Some(after) => [after as i64, WAIT_MS],
            None => [-1, 0],
        };
        let params = params.map(Value::Int8).to_vec();
        let submitted = self
            .gateway
            .submit(&info, vec![Bound { statement, params }], None);
        // This is no client, so it must not be listed as one.
        self.connections.forget(info.pid);
        let outcomes = read_outcomes(submitted.await).map_err(|failed| failed.error)?;
        match outcomes
            .first()
            .and_then(|outcome| outcome.rows.first()?.first())
        {
            Some(Value::Bytea(page)) => Page::from_bytes(page),
            _ => Err(Error::internal("the log of notifications returned no page")),
        }
    }
}
