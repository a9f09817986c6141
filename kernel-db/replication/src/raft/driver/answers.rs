//! Answers to a leader beside raft-rs.
//!
//! To whatever begins below what is committed here raft-rs says that it holds all up to there, as every leader does too. One does not if
//! a majority had lost it with the operating system and a person has accepted that: it would count its own entries there as held here.
//! So this member says yes only to what the leader has shown, and where the logs differ its node must stop.

use raft::eraftpb::{Message, MessageType};

use super::Driver;
use kernel_base::error::{Error, Result};

impl Driver {
    /// True if the message has its answer, and is not for raft-rs. An error if its leader lacks what is committed here.
    pub(super) fn answers(&mut self, message: &Message) -> Result<bool> {
        let Some(index) = self.shown(message)? else {
            return Ok(false);
        };
        // A later term comes with a heartbeat, and then the leader repeats the message.
        if message.term == self.node.raft.term {
            self.said.push(answer_to(message, index));
        }
        Ok(true)
    }

    /// Up to where the message shows that its leader holds what is committed here. None if it holds all of that, or the message is about
    /// later entries: raft-rs answers rightly.
    fn shown(&self, message: &Message) -> Result<Option<u64>> {
        let log = &self.node.raft.raft_log;
        let begin = match message.get_msg_type() {
            MessageType::MsgSnapshot => {
                let metadata = message.get_snapshot().get_metadata();
                (metadata.index, metadata.term)
            }
            _ => (message.index, message.log_term),
        };
        if begin.0 > log.committed || message.term < self.node.raft.term {
            return Ok(None);
        }
        let term_of = |index| log.term(index).unwrap_or(0);
        let newest = term_of(log.committed);
        // Who wrote the newest holds them all.
        if newest == message.term {
            return Ok(None);
        }
        let entries = message.get_entries().iter().map(|e| (e.index, e.term));
        let committed = entries.take_while(|(index, _)| *index <= log.committed);
        let (index, term) = committed.last().unwrap_or(begin);
        let differs = match term_of(index) {
            // The log here begins later.
            0 => term > newest,
            held => held != term,
        };
        if differs {
            let group = self.config.group;
            return Err(Error::internal(format!(
                "group {group}: entry {index} is committed here, and its leader lacks it after an accepted loss"
            ))
            .hint(kernel_base::error::REPLACE_NODE_HINT));
        }
        Ok((index < log.committed).then_some(index.min(log.persisted)))
    }

    /// Of a member of nothing: the log from its beginning would not do, since the first members are not in it.
    pub(super) fn ask_for_checkpoint(&mut self, append: &Message) {
        let mut answer = answer_to(append, append.index);
        (answer.reject, answer.request_snapshot) = (true, 1);
        self.said.push(answer);
    }
}

fn answer_to(message: &Message, index: u64) -> Message {
    let mut answer = Message::default();
    answer.set_msg_type(MessageType::MsgAppendResponse);
    (answer.from, answer.to, answer.term) = (message.to, message.from, message.term);
    answer.index = index;
    answer
}
