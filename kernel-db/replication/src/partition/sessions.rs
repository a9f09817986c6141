//! Client sessions: which numbered requests were executed, and what was answered (I11).
//!
//! A session's requests carry numbers; of the newest 1,024 the outcome is kept, so that a retry, or a duplicate that comes
//! late, is answered and not executed. A number below that window is refused. Sessions are bounded: the longest unused is
//! evicted, which the log records; a request under an evicted session is refused for ever, as the state store remembers.
//! Outcomes that say "try again" are not kept: nothing was executed.
//!
//! In each partition, a session id belongs to the user and database that have used it first. Any
//! other owner's requests are stored under a key that is derived from the id and that owner. The
//! first owner keeps the plain id.
//!
//! A request may name the oldest id that its client still awaits. Its entry then releases the older
//! outcomes: their bytes are dropped, and their ids stay, so that they never run again.
//!
//! Outcomes take a bounded part of memory; past it those of the longest unused sessions are read from the state store.
//!
//! This is the leader's copy. At each opening it has of every session the newest number only, so that a new leader serves at once;
//! outcomes from before are read from the state store when they are asked for. Recency of sessions is not stored, so it begins anew
//! then.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::apply::payload::{self, ErrorReply};
use super::batch::Batch;
use kernel_base::error::{Class, Error, Result, Subject};
use kernel_base::fingerprint::{self, Fingerprint, TRAILER_BYTES};
use kernel_storage::StateStore;

/// Requests of one session whose outcome is kept.
pub const WINDOW: u64 = 1024;

/// First byte of a kept outcome.
const OK: u8 = 0;
const FAILED: u8 = 1;

/// The outcome of a request as it is kept. Its record is a tag, the body and the fingerprint's trailer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredResponse {
    tag: u8,
    /// The reply, or an encoded `ErrorReply`.
    body: Bytes,
    fingerprint: Option<Fingerprint>,
}

/// What is known of a numbered request.
pub enum Seen {
    /// Never executed.
    New,
    /// Executed; the outcome as it was recorded.
    Done(StoredResponse),
    /// Cannot be told any more, or not yet, or was never valid.
    Refused(Error),
}

#[derive(Default)]
struct Session {
    newest: u64,
    /// As [`Fingerprint::owner`]. `None` until an outcome with a fingerprint has been seen.
    owner: Option<u64>,
    /// The newest at the opening: of requests up to it the state store knows which were executed.
    opened_at: u64,
    /// The outcomes of ids below it have left memory.
    released: u64,
    /// By number modulo the window; grows to what the session uses. An outcome that is not here is in the state store.
    ring: Vec<Option<(u64, Option<StoredResponse>)>>,
    /// Of the outcomes that are here.
    bytes: usize,
}

pub struct Sessions<S> {
    store: Arc<S>,
    live: LruCache<u128, Session>,
    /// Evicted, and perhaps not applied yet: the newest last.
    leaving: VecDeque<u128>,
    max: usize,
    /// Of all outcomes in memory.
    bytes: usize,
    bytes_max: usize,
}

impl<S: StateStore> Sessions<S> {
    /// `max` sessions are remembered, and `bytes_max` bytes of their outcomes in memory.
    pub fn load(store: &Arc<S>, max: usize, bytes_max: usize) -> Result<Self> {
        let mut sessions = Self {
            store: Arc::clone(store),
            live: LruCache::unbounded(),
            leaving: VecDeque::new(),
            max: max.max(1),
            bytes: 0,
            bytes_max,
        };
        for (id, newest) in store.newest_requests()? {
            let session = Session {
                newest,
                opened_at: newest,
                ..Session::default()
            };
            sessions.live.put(id, session);
        }
        Ok(sessions)
    }

    /// Looks up a client's request. Also returns the key under which its outcome must be recorded.
    pub fn find(&mut self, id: u128, number: u64, asker: Option<Fingerprint>) -> (u128, Seen) {
        let key = match asker.map_or(Ok(id), |asker| self.key_of(id, asker.owner)) {
            Ok(key) => key,
            Err(error) => return (id, Seen::Refused(error)),
        };
        let seen = self.look_up(key, number);
        if let (Seen::Done(outcome), Some(asker)) = (&seen, asker)
            && outcome.fingerprint.is_some_and(|first| first != asker)
        {
            let message = format!(
                "request id {number} of this session was used for another statement or other parameters"
            );
            let hint = "give each new request a new id, and each client its own dbos.session";
            return (
                key,
                Seen::Refused(Error::invalid_parameter(message).hint(hint)),
            );
        }
        (key, seen)
    }

    fn key_of(&mut self, id: u128, owner: u64) -> Result<u128> {
        let plain = self
            .live
            .peek(&id)
            .map(|session| (session.owner, session.newest));
        if plain.is_some_and(|(first, _)| first == Some(owner)) {
            return Ok(id);
        }
        let derived = xxh3_128_with_seed(&id.to_be_bytes(), owner);
        if self.live.contains(&derived) {
            return Ok(derived);
        }
        let first = match plain {
            Some((None, newest)) => self.load_owner(id, newest)?,
            known => known.and_then(|(first, _)| first),
        };
        Ok(if first.is_some_and(|first| first != owner) {
            derived
        } else {
            id
        })
    }

    /// Reads the owner of a session that an earlier leader has served.
    fn load_owner(&mut self, id: u128, newest: u64) -> Result<Option<u64>> {
        let record = self.store.reply(id, newest).map_err(|error| {
            Error::unknown(format!("cannot read the owner of this session: {error}"))
        })?;
        let owner = record.and_then(|record| Some(Fingerprint::of_stored(&record)?.owner));
        if let Some(session) = self.live.peek_mut(&id) {
            session.owner = owner;
        }
        Ok(owner)
    }

    fn look_up(&mut self, id: u128, number: u64) -> Seen {
        let Some(session) = self.live.get(&id) else {
            return match self.is_evicted(id) {
                Ok(false) => Seen::New,
                Ok(true) => Seen::Refused(
                    Error::new(sqlstate::PROTOCOL_VIOLATION, "the session was evicted: too many newer sessions").hint(
                        "open a new session; requests that got no reply may or may not have been executed",
                    ),
                ),
                Err(error) => Seen::Refused(Error::unknown(format!(
                    "could not read the session's eviction record: {error}"
                ))),
            };
        };
        if number.saturating_add(WINDOW) <= session.newest {
            return Seen::Refused(
                Error::new(
                    sqlstate::PROTOCOL_VIOLATION,
                    format!(
                        "request {number} is too old: the session is at {}",
                        session.newest
                    ),
                )
                .hint(format!(
                    "at most {WINDOW} requests of a session may be in flight"
                )),
            );
        }
        match session.ring.get((number % WINDOW) as usize) {
            Some(Some((held, outcome))) if *held == number => match outcome {
                Some(outcome) => Seen::Done(outcome.clone()),
                None => self.stored(id, number).unwrap_or_else(|| {
                    Seen::Refused(Error::retry(
                        sqlstate::CANNOT_CONNECT_NOW,
                        "the outcome of this request is being written",
                    ))
                }),
            },
            _ if number <= session.opened_at => self.stored(id, number).unwrap_or(Seen::New),
            _ => Seen::New,
        }
    }

    fn is_evicted(&self, id: u128) -> Result<bool> {
        Ok(self.leaving.contains(&id) || self.store.is_evicted(id)?)
    }

    /// Lets the state store answer for those whose eviction is applied.
    fn forget_left(&mut self) {
        while let Some(oldest) = self.leaving.front() {
            // An error keeps it here.
            if !self.store.is_evicted(*oldest).unwrap_or(false) {
                return;
            }
            self.leaving.pop_front();
        }
    }

    /// An outcome that is not in memory, if the state store has it.
    fn stored(&self, id: u128, number: u64) -> Option<Seen> {
        // It was executed: whoever asks must not take this for a refusal.
        let unread = |error| {
            Error::unknown(format!(
                "the outcome of this request cannot be read: {error}"
            ))
        };
        let record = self.store.reply(id, number).transpose()?;
        if record.as_ref().is_ok_and(Bytes::is_empty) {
            let message =
                "this request has already run, and its stored response was purged or released";
            return Some(Seen::Refused(Error::unknown(message)));
        }
        let outcome = record.and_then(|record| StoredResponse::from_record(&record));
        Some(outcome.map_or_else(|error| Seen::Refused(unread(error)), Seen::Done))
    }

    /// Keeps an outcome. Returns the session that had to go for it.
    pub fn record(&mut self, id: u128, number: u64, outcome: StoredResponse) -> Option<u128> {
        let mut gone = None;
        if self.live.len() >= self.max
            && !self.live.contains(&id)
            && let Some((oldest, session)) = self.live.pop_lru()
        {
            self.bytes -= session.bytes;
            // I11: remembered for ever, so that its requests are never executed a second time.
            self.forget_left();
            self.leaving.push_back(oldest);
            gone = Some(oldest);
        }
        self.keep(id, number, outcome);
        gone
    }

    /// Releases the outcomes of ids below `awaits_from`, together with the outcome of this session
    /// that `batch` has just got.
    pub fn release(&mut self, id: u128, awaits_from: u64, batch: &mut Batch) {
        if awaits_from > 0
            && let Some(below) = batch.add_release(id, awaits_from)
            && let Some(session) = self.live.peek_mut(&id)
        {
            self.bytes -= session.bytes;
            session.release(below);
            self.bytes += session.bytes;
        }
    }

    fn keep(&mut self, id: u128, number: u64, outcome: StoredResponse) {
        let session = self.live.get_or_insert_mut(id, Session::default);
        self.bytes -= session.bytes;
        session.put(number, outcome);
        self.bytes += session.bytes;
        if self.bytes > self.bytes_max {
            self.forget(self.bytes_max / 2);
        }
    }

    /// Leaves outcomes to the state store, those of the longest unused sessions first, until `enough` bytes are left.
    fn forget(&mut self, enough: usize) {
        for (_, session) in self.live.iter_mut().rev() {
            if self.bytes <= enough {
                return;
            }
            let excess = self.bytes - enough;
            self.bytes -= session.bytes;
            session.forget(excess);
            self.bytes += session.bytes;
        }
    }

    /// Frees most outcomes, because the node is short of memory.
    pub fn give_way(&mut self) {
        self.forget(self.bytes_max / 8);
    }

    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// Of the outcomes in memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// (session, newest number), most recently used first.
    pub fn iter(&self) -> impl Iterator<Item = (u128, u64)> + '_ {
        self.live.iter().map(|(id, session)| (*id, session.newest))
    }
}

impl Session {
    fn put(&mut self, number: u64, outcome: StoredResponse) {
        self.newest = self.newest.max(number);
        self.owner = self.owner.or_else(|| Some(outcome.fingerprint?.owner));
        let place = (number % WINDOW) as usize;
        if self.ring.len() <= place {
            self.ring.resize(place + 1, None);
        }
        let older = self.ring[place].as_ref().is_none_or(|(n, _)| *n < number);
        if older {
            self.bytes += outcome.len();
            let before = self.ring[place].replace((number, Some(outcome)));
            self.bytes -= before.and_then(|(_, old)| old).map_or(0, |old| old.len());
        }
    }

    /// I11: the ring keeps the ids.
    fn release(&mut self, below: u64) {
        for number in below.saturating_sub(WINDOW).max(self.released)..below {
            if let Some(Some((held, outcome))) = self.ring.get_mut((number % WINDOW) as usize)
                && *held < below
            {
                self.bytes -= outcome.take().map_or(0, |gone| gone.len());
            }
        }
        self.released = self.released.max(below);
    }

    /// Lets go of outcomes with so many bytes or more, the oldest first.
    fn forget(&mut self, excess: usize) {
        let enough = self.bytes.saturating_sub(excess);
        for next in 1..=WINDOW {
            if self.bytes <= enough {
                return;
            }
            let place = (self.newest % WINDOW + next) % WINDOW;
            if let Some(Some((_, outcome))) = self.ring.get_mut(place as usize) {
                self.bytes -= outcome.take().map_or(0, |gone| gone.len());
            }
        }
    }
}

impl StoredResponse {
    /// It shares the memory of `reply`, which must not count in `Unsent`.
    pub fn of_reply(reply: Bytes, asker: Option<Fingerprint>) -> Self {
        Self {
            tag: OK,
            body: reply,
            fingerprint: asker,
        }
    }

    /// None if it must not be kept: the request may be tried again.
    pub fn of(result: &Result<Bytes>, asker: Option<Fingerprint>) -> Option<Self> {
        match result {
            Ok(reply) => Some(Self::of_reply(reply.clone(), asker)),
            Err(error) if error.class() == Class::Request => {
                let reply = ErrorReply {
                    class: 0,
                    sqlstate: error.sqlstate().to_owned(),
                    message: error.message().to_owned(),
                    detail: error.get_detail().map(str::to_owned),
                    hint: error.get_hint().map(str::to_owned),
                    position: error.position(),
                    subject: error.subject().map(|subject| payload::Subject {
                        table: subject.table.clone(),
                        column: subject.column.clone(),
                        constraint: subject.constraint.clone(),
                    }),
                };
                Some(Self {
                    tag: FAILED,
                    body: reply.encode_to_vec().into(),
                    fingerprint: asker,
                })
            }
            Err(_) => None,
        }
    }

    /// The length of its record without the tag.
    pub fn len(&self) -> usize {
        self.body.len() + self.fingerprint.map_or(0, |_| TRAILER_BYTES)
    }

    /// Appends its record.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.tag);
        out.extend_from_slice(&self.body);
        if let Some(fingerprint) = self.fingerprint {
            out.extend_from_slice(&fingerprint.trailer());
        }
    }

    /// As it is stored.
    pub fn record(&self) -> Bytes {
        let mut record = Vec::with_capacity(1 + self.len());
        self.encode(&mut record);
        record.into()
    }

    /// The reverse of `record`.
    pub fn from_record(record: &Bytes) -> Result<Self> {
        let Some(&tag @ (OK | FAILED)) = record.first() else {
            return Err(Error::internal("a stored request result is malformed"));
        };
        let (body, fingerprint) = fingerprint::split(record.slice(1..));
        Ok(Self {
            tag,
            body,
            fingerprint,
        })
    }

    /// What the request was answered.
    pub fn result(self) -> Result<Bytes> {
        if self.tag == OK {
            return Ok(self.body);
        }
        let reply = ErrorReply::decode(self.body).map_err(|error| {
            Error::internal(format!("a stored request result does not decode: {error}"))
        })?;
        let mut error = Error::new(&reply.sqlstate, reply.message);
        if let Some(detail) = reply.detail {
            error = error.detail(detail);
        }
        if let Some(hint) = reply.hint {
            error = error.hint(hint);
        }
        if let Some(position) = reply.position {
            error = error.at(position);
        }
        if let Some(subject) = reply.subject {
            error = error.about(Subject {
                table: subject.table,
                column: subject.column,
                constraint: subject.constraint,
            });
        }
        Err(error)
    }
}

/// What a client will be told, as a commit records it for a numbered request; None if it must not be kept: the request may
/// be tried again.
pub fn encode_outcome(result: &Result<Bytes>) -> Option<Bytes> {
    encode_outcome_for(result, None)
}

/// As [`encode_outcome`], with the request's fingerprint.
pub fn encode_outcome_for(result: &Result<Bytes>, asker: Option<Fingerprint>) -> Option<Bytes> {
    StoredResponse::of(result, asker).map(|outcome| outcome.record())
}

/// The reverse of `encode_outcome`.
pub fn decode_outcome(recorded: &Bytes) -> Result<Bytes> {
    StoredResponse::from_record(recorded)?.result()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_storage::memory::MemState;
    use kernel_storage::{AppliedEntry, SessionRecord};

    #[test]
    fn outcomes_that_left_memory_are_told_from_the_store() {
        let store = Arc::new(MemState::default());
        let mut sessions = Sessions::load(&store, 8, 1_000).unwrap();
        let outcome = |number: u64| StoredResponse::of_reply(vec![number as u8; 100].into(), None);
        for number in 1..=40 {
            assert_eq!(sessions.record(7, number, outcome(number)), None);
            assert!(sessions.bytes <= 1_000);
        }
        let told = |sessions: &mut Sessions<MemState>, number| match sessions.look_up(7, number) {
            Seen::New => panic!("{number} would be executed a second time"),
            Seen::Done(outcome) => Some(outcome),
            Seen::Refused(error) => {
                assert_eq!((error.sqlstate(), error.class()), ("57P03", Class::Retry));
                None
            }
        };
        assert_eq!(told(&mut sessions, 40), Some(outcome(40)));
        assert_eq!(told(&mut sessions, 1), None, "its entry is not applied");
        let entry = AppliedEntry {
            index: 1,
            term: 1,
            sessions: (1..=40)
                .map(|number| SessionRecord {
                    session: 7,
                    number,
                    reply: outcome(number).record(),
                })
                .collect(),
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
        let mut opened = Sessions::load(&store, 8, 1_000).unwrap();
        assert!(opened.bytes <= 1_000);
        for number in 1..=40 {
            assert_eq!(told(&mut sessions, number), Some(outcome(number)));
            assert_eq!(told(&mut opened, number), Some(outcome(number)));
        }
        assert!(matches!(opened.look_up(7, 41), Seen::New));
    }

    #[test]
    fn i11_a_released_id_never_runs_again_under_any_leader() {
        let store = Arc::new(MemState::default());
        let mut sessions = Sessions::load(&store, 8, 1 << 20).unwrap();
        let mut batch = Batch::default();
        let outcome = StoredResponse::of_reply("rows".into(), None);
        for number in 1..=5 {
            batch.add_outcome(7, number, &outcome);
            sessions.record(7, number, outcome.clone());
            // The last request tries to release more than it may.
            sessions.release(7, if number == 5 { 9 } else { number - 1 }, &mut batch);
        }
        assert_eq!(sessions.bytes(), outcome.len());
        assert!(matches!(sessions.look_up(7, 4), Seen::Refused(_)));
        let stamp = super::super::batch::Stamp {
            ts: 1,
            ceiling: 1,
            floor: 0,
        };
        let data = batch.encode(&stamp, Vec::new(), Vec::new(), &Default::default());
        let mut entry = raft::eraftpb::Entry::default();
        (entry.index, entry.data) = (1, data.into());
        let job = super::super::apply::ApplyJob {
            entries: vec![entry],
            ..Default::default()
        };
        super::super::apply::run(&*store, job).unwrap();
        for mut leader in [sessions, Sessions::load(&store, 8, 1 << 20).unwrap()] {
            for number in 1..5 {
                let seen = leader.look_up(7, number);
                assert!(matches!(seen, Seen::Refused(e) if e.class() == Class::Unknown));
            }
            assert!(matches!(leader.look_up(7, 5), Seen::Done(told) if told == outcome));
        }
    }

    #[test]
    fn an_evicted_session_is_refused_before_and_after_that_is_applied() {
        let store = Arc::new(MemState::default());
        let mut sessions = Sessions::load(&store, 1, 1_000).unwrap();
        let reply = || StoredResponse::of_reply(Bytes::new(), None);
        assert_eq!(sessions.record(1, 1, reply()), None);
        assert_eq!(sessions.record(2, 1, reply()), Some(1));
        let refused =
            |sessions: &mut Sessions<_>, id| matches!(sessions.look_up(id, 9), Seen::Refused(_));
        assert!(refused(&mut sessions, 1));
        let entry = AppliedEntry {
            index: 1,
            term: 1,
            evicted: vec![1],
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
        assert_eq!(sessions.record(3, 1, reply()), Some(2));
        assert_eq!(sessions.leaving, [2], "the store knows of the other");
        for (id, gone) in [(1, true), (2, true), (3, false), (4, false)] {
            assert_eq!(refused(&mut sessions, id), gone, "{id}");
        }
    }
}
