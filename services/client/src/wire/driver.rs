//! The task that serves the socket of a tokio-postgres connection.
//!
//! A request wakes that task. If the request comes from a thread outside the runtime, the wake-up
//! costs more than the write. Within [`sending_here`], the requesting thread therefore polls the
//! connection itself. The task still reads the response.

use std::cell::RefCell;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker, ready};

use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use tokio::task::JoinHandle;

use crate::connection::lock;

thread_local! {
    /// Within `sending_here`: the connections that this thread has woken.
    static WOKEN: RefCell<Option<Vec<Arc<Driver>>>> = const { RefCell::new(None) };
}

struct Driver {
    /// None once it has ended.
    connection: Mutex<Option<BoxFuture<'static, ()>>>,
    task: AtomicWaker,
}

impl Driver {
    /// `waker` is this driver's.
    fn poll(&self, waker: &Waker) -> Poll<()> {
        let mut connection = lock(&self.connection);
        if let Some(open) = connection.as_mut() {
            ready!(open.as_mut().poll(&mut Context::from_waker(waker)));
            *connection = None;
        }
        Poll::Ready(())
    }
}

impl Wake for Driver {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let note = |woken: &RefCell<Option<Vec<_>>>| {
            let mut woken = woken.borrow_mut();
            woken.as_mut().map(|all| all.push(Arc::clone(self)))
        };
        if WOKEN.try_with(note).ok().flatten().is_none() {
            self.task.wake();
        }
    }
}

/// An aborted task closes the socket, although the socket's waker refers to the driver.
struct Task(Arc<Driver>);

impl Drop for Task {
    fn drop(&mut self) {
        *lock(&self.0.connection) = None;
    }
}

pub(super) fn spawn(connection: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let task = Task(Arc::new(Driver {
        connection: Mutex::new(Some(Box::pin(connection))),
        task: AtomicWaker::new(),
    }));
    let waker = Waker::from(Arc::clone(&task.0));
    tokio::spawn(poll_fn(move |cx| {
        let Task(driver) = &task;
        driver.task.register(cx.waker());
        driver.poll(&waker)
    }))
}

/// Serves the woken connections when it is dropped, so that a panic loses no wake-up.
struct Sending;

impl Drop for Sending {
    fn drop(&mut self) {
        for driver in WOKEN.take().unwrap_or_default() {
            if driver.poll(&Waker::from(Arc::clone(&driver))).is_ready() {
                driver.task.wake();
            }
        }
    }
}

/// Runs `work`, which must not block, and then writes the requests that it has made to their sockets.
pub fn sending_here<T>(work: impl FnOnce() -> T) -> T {
    WOKEN.with_borrow_mut(|woken| {
        woken.get_or_insert_default();
    });
    let _sending = Sending;
    work()
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[tokio::test]
    async fn the_requesting_thread_serves_the_connection_only_within_sending_here() {
        let (requests, mut received) = unbounded_channel();
        let (sent, mut socket) = unbounded_channel();
        let task = spawn(async move {
            while let Some(request) = received.recv().await {
                sent.send(request).unwrap();
            }
        });
        requests.send(1).unwrap();
        assert_eq!(socket.recv().await, Some(1));
        sending_here(|| requests.send(2)).unwrap();
        assert_eq!(socket.try_recv(), Ok(2));
        requests.send(3).unwrap();
        assert!(socket.try_recv().is_err());
        assert_eq!(socket.recv().await, Some(3));
        sending_here(|| drop(requests));
        task.await.unwrap();
    }
}
