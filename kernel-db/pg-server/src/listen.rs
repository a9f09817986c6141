//! LISTEN and UNLISTEN, and the notifications that wait for a connection's client.
//!
//! The channels are a hidden setting, so a rollback undoes LISTEN as it undoes SET. Notifications
//! are sent only between transactions, when that setting holds the committed channels.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use pgwire::messages::response::NotificationResponse;

use super::backend::ConnInfo;
use super::reader::Reader;
use super::reply;
use kernel_base::error::{Error, Result};
use kernel_base::notifications::{Notification, truncated_channel};
use kernel_sql_types::settings::LISTENING;

/// A client that lets more wait is disconnected.
const WAITING_BYTES_MAX: usize = 16 << 20;
const NOTIFICATION_OVERHEAD: usize = 160;
/// The node itself notifies this channel when a change mark moves. It is in no log.
const MARKS_CHANNEL: &str = "dbos.change_marks";
const CHANNELS_MAX: usize = 1024;
/// Of one write to the socket.
const WRITE_BYTES: usize = 64 << 10;

/// What a connection listens to.
#[derive(Default)]
pub struct Inbox {
    /// Each channel that it may be listening to, with the log's position when it began.
    channels: RefCell<BTreeMap<String, u64>>,
    waiting: RefCell<VecDeque<Rc<Notification>>>,
    bytes: Cell<usize>,
    waker: RefCell<Option<Waker>>,
}

fn size(notification: &Notification) -> usize {
    NOTIFICATION_OVERHEAD + notification.payload.len()
}

/// A channel as a word of the setting.
fn word(channel: &str) -> String {
    channel.bytes().map(|byte| format!("{byte:02x}")).collect()
}

impl ConnInfo {
    pub fn is_listening(&self) -> bool {
        !self.inbox.channels.borrow().is_empty()
    }

    /// True if it listens to a channel of the log of notifications.
    pub fn follows_log(&self) -> bool {
        let channels = self.inbox.channels.borrow();
        channels.keys().any(|channel| channel != MARKS_CHANNEL)
    }

    /// Reports that a change mark has moved, unless such a report is still waiting.
    pub fn offer_marks(&self) {
        let is_waiting = |waiting: &Rc<Notification>| waiting.channel == MARKS_CHANNEL;
        if self.inbox.channels.borrow().contains_key(MARKS_CHANNEL)
            && !self.inbox.waiting.borrow().iter().any(is_waiting)
        {
            self.offer(&Rc::new(Notification {
                position: u64::MAX,
                database_id: self.context().database_id,
                channel: MARKS_CHANNEL.into(),
                ..Notification::default()
            }));
        }
    }

    /// Queues a notification if the connection listens to its channel.
    pub fn offer(&self, notification: &Rc<Notification>) {
        let inbox = &self.inbox;
        let since = inbox.channels.borrow().get(&notification.channel).copied();
        if since.is_none_or(|since| since >= notification.position)
            || self.context().database_id != notification.database_id
        {
            return;
        }
        inbox.bytes.set(inbox.bytes.get() + size(notification));
        if inbox.bytes.get() > WAITING_BYTES_MAX {
            let message = "terminating connection: it has not received its notifications";
            return self.stop_listening(Error::limit_exceeded(message));
        }
        inbox
            .waiting
            .borrow_mut()
            .push_back(Rc::clone(notification));
        inbox.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Closes the connection, so that its client learns that notifications are missing.
    pub fn stop_listening(&self, reason: Error) {
        self.inbox.channels.take();
        self.inbox.waiting.take();
        self.activity.terminate_with(reason);
    }

    /// Encodes waiting notifications into an empty `out`, if the connection is between transactions.
    pub(crate) fn poll_notifications(
        &self,
        cx: &Context<'_>,
        out: &mut BytesMut,
    ) -> Poll<Result<()>> {
        let inbox = &self.inbox;
        if !self.is_listening() || self.activity.transaction_us.get().is_some() {
            return Poll::Pending;
        }
        while out.len() < WRITE_BYTES
            && let Some(next) = inbox.waiting.borrow_mut().pop_front()
        {
            inbox.bytes.set(inbox.bytes.get() - size(&next));
            let (channel, payload) = (next.channel.clone(), next.payload.clone());
            reply::put(out, &NotificationResponse::new(next.pid, channel, payload))?;
        }
        if !out.is_empty() {
            return Poll::Ready(Ok(()));
        }
        inbox.waker.replace(Some(cx.waker().clone()));
        Poll::Pending
    }
}

impl Reader {
    pub(super) async fn listen(&mut self, channel: &str) -> Result<()> {
        let channel = truncated_channel(channel);
        let mut words = self.channel_words();
        if words.contains(&word(channel)) {
            return Ok(());
        } else if words.len() >= CHANNELS_MAX {
            let message = format!("a connection may listen to {CHANNELS_MAX} channels");
            return Err(Error::limit_exceeded(message));
        }
        if self.info.branch.is_some() {
            return Err(kernel_base::branch::refused("listen for notifications"));
        }
        let position = match channel {
            MARKS_CHANNEL => u64::MAX - 1,
            _ => self.backend.listen().await?,
        };
        let channels = &self.info.inbox.channels;
        channels
            .borrow_mut()
            .entry(channel.into())
            .or_insert(position);
        words.insert(word(channel));
        self.set_channel_words(words)
    }

    /// `None` means all channels.
    pub(super) fn unlisten(&mut self, channel: Option<&str>) -> Result<()> {
        let mut words = self.channel_words();
        if words.is_empty() {
            return Ok(());
        }
        words.retain(|own| channel.is_some_and(|channel| *own != word(truncated_channel(channel))));
        self.set_channel_words(words)
    }

    /// Forgets the channels that the transaction has left, or whose LISTEN was rolled back.
    pub(super) fn settle_channels(&self) {
        if !self.info.is_listening() {
            return;
        }
        let (inbox, words) = (&self.info.inbox, self.channel_words());
        let (mut channels, mut waiting) = (inbox.channels.borrow_mut(), inbox.waiting.borrow_mut());
        if channels.len() > words.len() {
            channels.retain(|channel, _| words.contains(&word(channel)));
            waiting.retain(|notification| channels.contains_key(&notification.channel));
            inbox.bytes.set(waiting.iter().map(|n| size(n)).sum());
        }
    }

    fn channel_words(&self) -> BTreeSet<String> {
        let words = self.settings.values().get(LISTENING).into_iter();
        words
            .flat_map(|words| words.split_terminator(' '))
            .map(Into::into)
            .collect()
    }

    fn set_channel_words(&mut self, words: BTreeSet<String>) -> Result<()> {
        self.save_settings();
        let words = Vec::from_iter(words).join(" ");
        self.settings.assign(LISTENING, Some(words), false)?;
        self.took_effect_all(&[]);
        Ok(())
    }
}
