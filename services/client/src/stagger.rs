//! Staggered connection attempts.
//!
//! A paused server accepts a connection and then sends nothing. Trying servers strictly in turn
//! would cost a full timeout for each such server.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};

/// The head start of each attempt over the next. A healthy server normally answers well within it.
const HEAD_START: Duration = Duration::from_millis(200);

/// Returns the result of the first attempt that succeeds, and drops the others.
///
/// Attempts start in order: the next one starts when one fails, or after 200 ms without a result.
///
/// # Errors
/// The error of the attempt that failed last, or `None` if there are no attempts.
pub async fn first_success<T, E, F>(attempts: Vec<F>) -> Result<T, Option<E>>
where
    F: Future<Output = Result<T, E>>,
{
    let mut waiting = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    let mut last = None;
    loop {
        running.extend(waiting.next());
        let finished = match waiting.len() {
            0 => Ok(running.next().await),
            _ => tokio::time::timeout(HEAD_START, running.next()).await,
        };
        match finished {
            Ok(Some(Ok(value))) => return Ok(value),
            Ok(Some(Err(error))) => last = Some(error),
            Ok(None) => return Err(last),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    /// `None` stands for a server that never answers.
    async fn race(servers: &[Option<Result<u8, u8>>]) -> Result<u8, Option<u8>> {
        async fn attempt(server: &Option<Result<u8, u8>>) -> Result<u8, u8> {
            match server {
                Some(result) => *result,
                None => pending().await,
            }
        }
        first_success(servers.iter().map(attempt).collect()).await
    }

    #[tokio::test]
    async fn a_silent_server_does_not_block_the_next_one() {
        assert_eq!(race(&[None, Some(Err(1)), Some(Ok(2))]).await, Ok(2));
    }

    #[tokio::test]
    async fn earlier_servers_are_preferred_and_the_last_error_is_returned() {
        assert_eq!(race(&[Some(Ok(1)), Some(Ok(2))]).await, Ok(1));
        assert_eq!(race(&[Some(Err(1)), Some(Err(2))]).await, Err(Some(2)));
        assert_eq!(race(&[]).await, Err(None));
    }
}
