//! A call whose Bind, Describe, Execute and Sync have arrived together, and that the short path
//! (`direct`) has declined. Most are statements of an explicit transaction.
//!
//! The reader takes the same steps as for single messages, but it reads the messages in its input
//! buffer, and admits them as one. A call whose Bind would fail is left to the general path.

use bytes::{Buf, BytesMut};
use pgwire::messages::extendedquery::Execute;

use super::direct::{Messages, read_params};
use super::format::SHARED_BYTES_MIN;
use super::long_input;
use super::reader::{Reader, StatementKind};

impl Reader {
    /// Handles the Bind and the Describe of the call at the start of `input`, and removes all its
    /// messages. [`Self::run_call`] must follow. False: nothing was done.
    #[inline]
    pub(super) fn bind_call(&mut self, input: &mut BytesMut, body_bytes_max: usize) -> bool {
        let body_bytes_max = body_bytes_max.min(SHARED_BYTES_MIN);
        let Some(messages) = Messages::at_start_of(input, body_bytes_max) else {
            return false;
        };
        let bytes = messages.bytes;
        let is_bound = self.bind_messages(messages).is_some();
        if is_bound {
            input.advance(bytes);
        }
        is_bound
    }

    fn bind_messages(&mut self, mut messages: Messages<'_>) -> Option<()> {
        let is_ordinary = !self.skipping && self.load.is_none() && self.unsettled.is_empty();
        if !is_ordinary || !self.queue.share.has_room(messages.bytes) {
            return None;
        }
        self.undo_failed_names();
        let prepared = self.prepared.get(messages.bind.statement)?.clone();
        // COPY FROM gives the Sync another meaning.
        if matches!(prepared.kind, StatementKind::Utility(_)) {
            return None;
        }
        let mut params = Vec::with_capacity(prepared.shape.params.len());
        let context = self.info.context();
        read_params(&mut messages.bind, None, &prepared, &context, &mut params)?;
        self.portals.remove("");
        let formats = messages.bind.result_formats;
        self.add_portal("", prepared, params, formats).ok()?;
        if messages.describe {
            self.describe_portal("").ok()?;
        }
        self.queue.is_followed.set(true);
        self.queue.share.take(messages.bytes);
        self.part.bytes += messages.bytes;
        Some(())
    }

    /// Handles the Execute and the Sync of the call that [`Self::bind_call`] has accepted.
    pub(super) async fn run_call(&mut self) {
        long_input::await_turn(self, 0).await;
        if let Err(error) = self.execute(Execute::new(None, 0)).await {
            self.lose_count();
            self.fail(error).await;
            self.flush_part().await;
        }
        self.undo_failed_names();
        self.finish().await;
    }
}
