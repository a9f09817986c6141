//! Starts a request on the thread that has read it from Linux.
//!
//! That thread also sends the request's statement. The request becomes a task only when something
//! wakes it, which is usually the response. So the runtime sleeps until the response arrives.

use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

use futures::future::BoxFuture;
use tokio::runtime::Handle;

use crate::lock;

enum Stage {
    Starting,
    Waiting(BoxFuture<'static, ()>),
    Woken,
}

struct Started {
    runtime: Handle,
    stage: Mutex<Stage>,
}

impl Wake for Started {
    fn wake(self: Arc<Self>) {
        let stage = std::mem::replace(&mut *lock(&self.stage), Stage::Woken);
        if let Stage::Waiting(request) = stage {
            self.runtime.spawn(request);
        }
    }
}

/// Runs `request` on this thread until it must wait, and from there on as a task.
pub(crate) fn run(runtime: &Handle, request: impl Future<Output = ()> + Send + 'static) {
    let _entered = runtime.enter();
    let mut request = Box::pin(request);
    let started = Arc::new(Started {
        runtime: runtime.clone(),
        stage: Mutex::new(Stage::Starting),
    });
    let waker = Waker::from(Arc::clone(&started));
    let poll = || request.as_mut().poll(&mut Context::from_waker(&waker));
    if dbos_client::sending_here(poll).is_ready() {
        return;
    }
    let mut stage = lock(&started.stage);
    if matches!(*stage, Stage::Starting) {
        *stage = Stage::Waiting(request);
    } else {
        drop(stage);
        runtime.spawn(request);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_request_becomes_a_task_when_it_is_woken() {
        let runtime = Handle::current();
        let (response, awaited) = oneshot::channel();
        let (reply, replied) = oneshot::channel();
        run(&runtime, async { reply.send(awaited.await).unwrap() });
        assert_eq!(runtime.metrics().num_alive_tasks(), 0);
        response.send(7).unwrap();
        assert_eq!(replied.await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn a_wake_up_during_the_start_is_not_lost() {
        let (reply, replied) = oneshot::channel();
        run(&Handle::current(), async {
            let (response, mut awaited) = oneshot::channel();
            assert!(futures::poll!(&mut awaited).is_pending());
            response.send(()).unwrap();
            futures::pending!();
            reply.send(()).unwrap();
        });
        replied.await.unwrap();
    }
}
