//! Spawns and joins futures without compiling that machinery again for each of them.
//!
//! tokio and the crate `futures` instantiate kilobytes of code for every type that they spawn or join.
//! These functions box their arguments first, so that all callers share one instance.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::future::LocalBoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::task::{JoinError, JoinHandle};

use kernel_base::error::Result;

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

/// As `futures::future::join_all`.
pub fn join_all<F: Future>(
    futures: impl IntoIterator<Item = F>,
) -> impl Future<Output = Vec<F::Output>> {
    let infallible = futures.into_iter().map(|future| future.map(Ok));
    try_join_all(infallible).map(Result::unwrap_or_default)
}

/// As `futures::future::try_join_all`.
pub fn try_join_all<T, F: Future<Output = Result<T>>>(
    futures: impl IntoIterator<Item = F>,
) -> impl Future<Output = Result<Vec<T>>> {
    let futures = Vec::from_iter(futures);
    async move {
        let mut results: Vec<Option<T>> = futures.iter().map(|_| None).collect();
        let mut boxed = Vec::with_capacity(futures.len());
        for (future, result) in futures.into_iter().zip(&mut results) {
            boxed.push(future.map_ok(|value| *result = Some(value)).boxed_local());
        }
        try_join_boxed(boxed).await?;
        Ok(results.into_iter().flatten().collect())
    }
}

#[inline(never)]
fn try_join_boxed(futures: Vec<LocalBoxFuture<'_, Result<()>>>) -> LocalBoxFuture<'_, Result<()>> {
    futures::future::try_join_all(futures)
        .map_ok(drop)
        .boxed_local()
}

/// The result of work on a thread. The work goes on if this is dropped.
pub struct Blocking<T> {
    handle: JoinHandle<AnyResult>,
    result: PhantomData<fn() -> T>,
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

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_base::error::Error;

    #[tokio::test]
    async fn joined_results_keep_their_order_and_an_error_ends_the_wait() {
        let after = |yields: usize| async move {
            for _ in 0..yields {
                tokio::task::yield_now().await;
            }
            yields
        };
        assert_eq!(join_all([3, 0, 1].map(after)).await, [3, 0, 1]);
        let never = std::future::pending::<Result<()>>().boxed_local();
        let failed = async { Err(Error::cancelled()) }.boxed_local();
        assert_eq!(try_join_all([never, failed]).await, Err(Error::cancelled()));
    }
}
