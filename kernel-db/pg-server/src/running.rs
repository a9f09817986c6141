//! The transactions that a connection has submitted and not responded to, on either path.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesOrdered;

use super::backend::{Failed, Lane, Outcome};
use super::direct::{DirectCalls, DirectReply};
use super::pipelined::{FREE_DEPTH, Pipelined};
use kernel_base::error::{Error, Result};

type Finished = Result<Vec<Outcome>, Failed>;

pub struct Running {
    general: RefCell<FuturesOrdered<LocalBoxFuture<'static, Finished>>>,
    /// Results from `general` that wait behind a call on the short path.
    finished: RefCell<VecDeque<Finished>>,
    direct: Option<Rc<dyn DirectCalls>>,
    /// Of both paths.
    count: Cell<usize>,
    lane: Cell<Lane>,
    pipelined: Arc<Pipelined>,
}

impl Drop for Running {
    fn drop(&mut self) {
        let counted = self.count.get().saturating_sub(FREE_DEPTH);
        self.pipelined.remove(counted);
    }
}

impl Running {
    pub fn new(direct: Option<Rc<dyn DirectCalls>>, pipelined: Arc<Pipelined>) -> Self {
        Self {
            general: RefCell::default(),
            finished: RefCell::default(),
            direct,
            count: Cell::new(0),
            lane: Cell::new(Lane::Any),
            pipelined,
        }
    }

    /// False while the connection must wait for the end of one of its transactions.
    pub fn has_room(&self) -> bool {
        self.count.get() < FREE_DEPTH || self.pipelined.has_room()
    }

    /// The backend's short path, if it has one.
    pub fn direct(&self) -> Option<&dyn DirectCalls> {
        self.direct.as_deref()
    }

    /// True if a transaction on the general path has not been taken yet.
    pub fn has_general(&self) -> bool {
        !self.general.borrow().is_empty() || !self.finished.borrow().is_empty()
    }

    /// The lane of the running transactions, if there are any.
    pub fn lane(&self) -> Option<Lane> {
        (self.count.get() > 0).then(|| self.lane.get())
    }

    pub fn push(&self, lane: Lane, submitted: LocalBoxFuture<'static, Finished>) {
        self.general.borrow_mut().push_back(submitted);
        self.add(lane);
    }

    /// Counts a transaction. For a call on the short path, the backend holds everything else.
    pub fn add(&self, lane: Lane) {
        if self.count.get() == 0 || lane != Lane::Any {
            self.lane.set(lane);
        }
        if self.count.replace(self.count.get() + 1) >= FREE_DEPTH {
            self.pipelined.add();
        }
    }

    fn remove(&self) {
        if self.count.replace(self.count.get() - 1) > FREE_DEPTH {
            self.pipelined.remove(1);
        }
    }

    /// The result of the oldest transaction, which is on the general path.
    pub fn poll_general(&self, cx: &mut Context<'_>) -> Poll<Finished> {
        let next = match self.finished.borrow_mut().pop_front() {
            None => ready!(self.general.borrow_mut().poll_next_unpin(cx)),
            finished => finished,
        };
        self.remove();
        Poll::Ready(next.unwrap_or_else(lost))
    }

    /// The result of the oldest transaction, which is on the short path.
    pub fn poll_direct(&self, cx: &mut Context<'_>) -> Poll<DirectReply> {
        let reply = match &self.direct {
            Some(direct) => direct.poll_reply(cx),
            None => Poll::Ready(DirectReply::General(lost())),
        };
        if reply.is_ready() {
            self.remove();
            return reply;
        }
        // Later transactions have deadlines, and a retry of the oldest may wait for their ends.
        let mut general = self.general.borrow_mut();
        while !general.is_empty()
            && let Poll::Ready(Some(finished)) = general.poll_next_unpin(cx)
        {
            self.finished.borrow_mut().push_back(finished);
        }
        Poll::Pending
    }
}

fn lost() -> Finished {
    Err(Error::internal("a transaction got lost").into())
}
