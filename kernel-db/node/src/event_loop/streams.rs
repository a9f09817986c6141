//! Requests with many replies: the standing calls that this loop's gateway has registered.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

use kernel_base::error::Result;

/// Receives each reply of a request during the event loop's turn. An error is the last.
pub type Stream = Rc<dyn Fn(Result<Bytes>)>;

/// By request id. The node's limit of standing calls bounds them.
#[derive(Default)]
pub(super) struct Streams(RefCell<BTreeMap<u64, Stream>>);

impl Streams {
    pub fn insert(&self, id: u64, stream: Stream) {
        self.0.borrow_mut().insert(id, stream);
    }

    /// Drops a reply that follows an error. The gateway asks for its result again by request id.
    pub fn deliver(&self, id: u64, reply: Result<Bytes>) {
        let stream = match reply {
            Ok(_) => self.0.borrow().get(&id).cloned(),
            Err(_) => self.0.borrow_mut().remove(&id),
        };
        if let Some(stream) = stream {
            stream(reply);
        }
    }
}
