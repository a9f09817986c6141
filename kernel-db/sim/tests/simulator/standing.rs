//! Standing calls. Each group has a queue of numbered messages, a consumer and a watcher.
//!
//! The consumer takes one message with each result, so the result with request id `n` must be message
//! `n`, in every registration. The watcher reads the number of messages that were sent, which must
//! grow from result to result. A run comes to rest only when both have seen the last message.
//!
//! A consumer that is *at most once* may miss messages. It must get none twice, none out of order,
//! and none before the entry that takes it has committed.
//!
//! Clients lose their connections, and leave registrations behind that go on using their credits.
//! They release the stored responses of the results that they have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;

use super::load::{decode, encode, key};
use super::plan::Plan;
use super::world::{Event, World};
use kernel_base::error::{Class, Error, Result};
use kernel_replication::partition::{
    Input, Request, Scan, Standing, Store, Task, Transaction, TxnEnv, Waited,
};
use kernel_storage::StateSnapshot;

/// The messages by number, and one row with the number of the last.
const QUEUE: u32 = 140;
const SENT: u32 = 141;
const CREDITS: u64 = 8;
/// Above the sessions of the other clients.
const FIRST_SESSION: u128 = 1 << 100;

enum Work {
    Send(u64),
    /// Counts its runs that find no message.
    Take(Arc<AtomicU64>),
    Count,
}

impl Transaction for Work {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let sent = key((SENT, 0));
        match self {
            Self::Count => Ok(store.get(&sent, None)?.unwrap_or_else(|| encode(&[0]))),
            Self::Send(count) => {
                let last = store.get(&sent, None)?.map_or(0, |row| decode(&row)[0]);
                for number in last + 1..=last + count {
                    store.put(&key((QUEUE, number)), encode(&[number]), None)?;
                }
                store.put(&sent, encode(&[last + count]), None)?;
                Ok(Bytes::new())
            }
            Self::Take(empty_runs) => {
                let (from, to, mut rows) = (key((QUEUE, 0)), key((QUEUE, u64::MAX)), Vec::new());
                let first = Scan {
                    from: &from,
                    to: &to,
                    reverse: false,
                    limit: 1,
                    slot: None,
                };
                store.scan(first, &mut rows)?;
                let Some((key, message)) = rows.pop() else {
                    empty_runs.fetch_add(1, Ordering::Relaxed);
                    return Ok(Bytes::new());
                };
                store.delete(&key, None).map(|()| message)
            }
        }
    }

    fn read_only(&self) -> bool {
        matches!(self, Self::Count)
    }
}

struct Subscriber {
    group: u32,
    consumes: bool,
    at_most_once: bool,
    /// The messages that any of its registrations has got, if it is at most once.
    received: BTreeSet<u64>,
    /// The request id of its next result.
    next: u64,
    /// The number in its last result.
    last: Option<u64>,
    /// The request of its present registration.
    current: Option<u64>,
}

struct Registration {
    subscriber: usize,
    /// With its term.
    node: (u64, u64),
    next: u64,
    /// `None`: it ends with its first result.
    credit_end: Option<Arc<AtomicU64>>,
    awaited: Arc<AtomicU64>,
    cancel: Arc<AtomicBool>,
}

pub struct Subscribers {
    all: Vec<Subscriber>,
    /// By request id, also those that their clients have left.
    registrations: BTreeMap<u64, Registration>,
    empty_runs: Arc<AtomicU64>,
}

impl Subscribers {
    pub fn new(plan: &Plan) -> Self {
        let groups = (1..=plan.groups).filter(|_| plan.has_standing_calls());
        let of_group = |group| {
            [true, false].map(|consumes| Subscriber {
                group,
                consumes,
                at_most_once: consumes && plan.stores_no_results(),
                received: BTreeSet::new(),
                next: 1,
                last: None,
                current: None,
            })
        };
        Self {
            all: groups.flat_map(of_group).collect(),
            registrations: BTreeMap::new(),
            empty_runs: Arc::default(),
        }
    }

    pub fn owns(&self, id: u64) -> bool {
        self.registrations.contains_key(&id)
    }

    /// True if the subscribers of `group` have seen all that its `store` says was sent.
    pub fn have_all(&self, group: u32, store: &dyn StateSnapshot) -> bool {
        let has_all = |subscriber: &Subscriber| {
            let sent = store.get(&key((SENT, 0))).ok().flatten();
            let Some(last) = sent.map(|sent| decode(&sent.value)[0]) else {
                return true;
            };
            if subscriber.at_most_once {
                return matches!(store.get(&key((QUEUE, last))), Ok(None));
            }
            subscriber.last == Some(last)
        };
        self.all.iter().filter(|s| s.group == group).all(has_all)
    }

    /// Takes a reply to the request `id`. Returns true if it is a result that a client has received.
    pub fn hear(&mut self, id: u64, reply: Result<Bytes>) -> Result<bool> {
        let Some(mut registration) = self.registrations.remove(&id) else {
            return Ok(false);
        };
        let subscriber = &mut self.all[registration.subscriber];
        let is_current = subscriber.current.take_if(|own| *own == id).is_some();
        let number = match reply {
            Ok(reply) => decode(&reply).first().copied(),
            Err(error) if is_current && error.class() == Class::Request => return Err(error),
            Err(_) => {
                registration.cancel.store(true, Ordering::Relaxed);
                return Ok(false);
            }
        };
        let end = registration.credit_end.as_ref();
        let has_credit = end.is_none_or(|end| registration.next < end.load(Ordering::Relaxed));
        let is_right = if subscriber.at_most_once {
            number.is_some_and(|number| subscriber.received.insert(number))
                && (!is_current || number > subscriber.last)
        } else if subscriber.consumes {
            number == Some(registration.next)
        } else {
            !is_current || number > subscriber.last
        };
        if !is_right || !has_credit {
            let (next, last) = (registration.next, subscriber.last);
            return Err(Error::internal(format!(
                "result {next} of standing call {id} is {number:?} after {last:?}; credit: {has_credit}"
            )));
        }
        registration.next += 1;
        if is_current {
            (subscriber.next, subscriber.last) = (registration.next, number);
        }
        if registration.credit_end.is_some() {
            subscriber.current = subscriber.current.or(is_current.then_some(id));
            self.registrations.insert(id, registration);
        }
        Ok(is_current)
    }
}

impl World {
    /// I4: if the leader has applied all that is committed, a message that it delivers is gone.
    pub fn check_is_taken(&self, node: u64, group: u32, id: u64, reply: &Bytes) -> Result<()> {
        let subscriber = &self.subscribers.all[self.subscribers.registrations[&id].subscriber];
        let member = self.nodes[node as usize - 1].machine.member(group);
        let status = member.replica().map(|replica| replica.status());
        if !subscriber.at_most_once || status.is_none_or(|s| s.applied < s.commit) {
            return Ok(());
        }
        let number = decode(reply)[0];
        let sent = member.store().get(&key((SENT, 0)))?;
        let is_sent = sent.is_some_and(|sent| decode(&sent.value)[0] >= number);
        if is_sent && member.store().get(&key((QUEUE, number)))?.is_none() {
            return Ok(());
        }
        let message = format!("I4: n{node} delivers message {number} before its commit");
        Err(Error::internal(message))
    }

    /// Each subscriber takes a step, and each group may get messages.
    pub fn subscribers_step(&mut self) -> Result<()> {
        self.after(1_000, 150_000, Event::Subscribers);
        let empty_runs = self.subscribers.empty_runs.swap(0, Ordering::Relaxed);
        self.totals.add("standing runs in vain", empty_runs);
        for index in 0..self.subscribers.all.len() {
            let subscriber = &self.subscribers.all[index];
            let (group, consumes) = (subscriber.group, subscriber.consumes);
            // A leader that was deposed may be among them.
            let is_awake = |node: &u64| self.nodes[*node as usize - 1].paused_until <= self.now;
            let leaders = self.node_ids().filter(|node| self.leads(*node, group));
            let leaders: Vec<u64> = leaders.filter(is_awake).collect();
            if leaders.is_empty() {
                continue;
            }
            let leader = leaders[self.rng.range(0, leaders.len() as u64) as usize];
            if consumes && !self.calm && self.rng.permille(500) {
                let send = Task::Run(Arc::new(Work::Send(self.rng.range(1, 4))));
                let request = self.request_of(send);
                self.totals.add("standing sends", 1);
                self.input(leader, group, Input::Request(request))?;
            }
            self.subscriber_step(index, leader)?;
        }
        Ok(())
    }

    fn subscriber_step(&mut self, index: usize, leader: u64) -> Result<()> {
        let subscriber = &self.subscribers.all[index];
        let (group, next) = (subscriber.group, subscriber.next);
        let Some(id) = subscriber.current else {
            return self.register(index, leader);
        };
        let registration = &self.subscribers.registrations[&id];
        if registration.node != (leader, self.term_at(leader, group))
            || !self.calm && self.rng.permille(30)
        {
            // The node may not notice that the connection is gone.
            registration
                .cancel
                .store(self.rng.permille(500), Ordering::Relaxed);
            self.totals.add("standing calls left behind", 1);
            return self.register(index, leader);
        }
        let is_due = |end: &&Arc<AtomicU64>| end.load(Ordering::Relaxed) <= next + CREDITS / 2;
        let Some(end) = registration.credit_end.as_ref().filter(is_due) else {
            return Ok(());
        };
        registration.awaited.store(next, Ordering::Relaxed);
        end.store(next + CREDITS, Ordering::Relaxed);
        self.input(leader, group, Input::Resume { id })
    }

    fn register(&mut self, index: usize, node: u64) -> Result<()> {
        let subscriber = &self.subscribers.all[index];
        let (group, next) = (subscriber.group, subscriber.next);
        let is_forwarded = self.rng.permille(250);
        let credit_end = (!is_forwarded).then(|| Arc::new(AtomicU64::new(next + CREDITS)));
        let work = if subscriber.consumes {
            Work::Take(Arc::clone(&self.subscribers.empty_runs))
        } else {
            Work::Count
        };
        let awaited = Arc::new(AtomicU64::new(next));
        let standing = Standing {
            txn: Arc::new(work),
            has_rows: |reply| !reply.is_empty(),
            session: FIRST_SESSION + index as u128,
            first: next,
            credit_end: credit_end.clone(),
            awaited: Arc::clone(&awaited),
            last: subscriber
                .last
                .map(|last| Standing::digest(&encode(&[last]))),
            finishes: false,
            at_most_once: subscriber.at_most_once,
        };
        let registration = Registration {
            subscriber: index,
            node: (node, self.term_at(node, group)),
            next,
            credit_end,
            awaited,
            cancel: Arc::default(),
        };
        let mut request = self.request_of(Task::Stand(Arc::new(standing)));
        request.cancel = Some(Arc::clone(&registration.cancel));
        request.waited.gone = (!is_forwarded).then(Arc::default);
        self.subscribers.all[index].current = Some(request.id);
        self.subscribers
            .registrations
            .insert(request.id, registration);
        self.input(node, group, Input::Request(request))
    }

    /// 0 while the node is down.
    fn term_at(&self, node: u64, group: u32) -> u64 {
        let member = self.nodes[node as usize - 1].machine.member(group);
        member.replica().map_or(0, |replica| replica.status().term)
    }

    fn request_of(&mut self, task: Task) -> Request {
        self.sequence += 1;
        Request {
            id: u64::MAX - self.sequence,
            task,
            session: None,
            awaits_from: 0,
            seen: 0,
            cancel: None,
            waited: Waited::default(),
            place: None,
        }
    }
}
