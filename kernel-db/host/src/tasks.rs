//! Spawns tasks without compiling the runtime's task machinery again for each of them.
//!
//! tokio instantiates several kilobytes of code for every type of future or closure that it spawns.
//! These functions box their argument first, so that all callers share one instance.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::future::LocalBoxFuture;
use tokio::task::{JoinError, JoinHandle};

type AnyResult = Box<dyn Any + Send>;

/// As `tokio::task::spawn_local`.
pub fn spawn_local(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

#[inline(never)]
fn spawn_boxed(task: LocalBoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::task::spawn_local(task)
}

/// As `tokio::task::spawn_blocking`.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Blocking<T> {
    Blocking {
        handle: spawn_boxed_blocking(Box::new(|| Box::new(work()))),
        result: PhantomData,
    }
}

#[inline(never)]
fn spawn_boxed_blocking(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(work)
}

/// The result of work on a thread. The work goes on if this is dropped.
pub struct Blocking<T> {
    handle: JoinHandle<AnyResult>,
    result: PhantomData<fn() -> T>,
}

impl<T> Blocking<T> {
    pub fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }
}

impl<T: 'static> Future for Blocking<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.handle).poll(context).map_ok(unbox)
    }
}

/// The value that its caller has boxed as a `T`.
pub fn unbox<T: 'static>(value: AnyResult) -> T {
    match value.downcast() {
        Ok(value) => *value,
        Err(_) => unreachable!("a boxed value has changed its type"),
    }
}
