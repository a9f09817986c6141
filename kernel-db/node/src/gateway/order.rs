//! Order of one connection's transactions across retries.
//!
//! Transactions are submitted as they come and usually need no second attempt. One that does waits until everything
//! older on its connection is finished, and everything newer is held back until it is, so that a client that pipelines sees
//! its effects in its own order even while a leader moves. Those that were held, or were refused behind it, are then submitted one behind
//! the other, without waiting for each other's ends: a connection that is never idle is pipelined again.
//!
//! What is on its way to a leader already cannot be held back. Where the order counts it says what it is behind (`Place`), and a leader
//! refuses it if that has not run there.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeBounds;
use std::rc::Rc;

use tokio::sync::Notify;
use tokio::time::Instant;

use kernel_replication::partition::Place;

/// The transactions of one connection that are not finished.
pub struct Order {
    /// The connection's name at leaders.
    pipeline: u64,
    /// Number of the last place given.
    placed: Cell<u64>,
    /// The newest that had a place and is finished.
    finished: Cell<u64>,
    open: RefCell<Open>,
    /// Those that are held or tried again.
    waiting: RefCell<BTreeSet<u64>>,
    /// Whoever waits until nothing older does, or is open.
    turns: Sleepers,
    /// Whoever waits until nothing newer is at a leader.
    overtaken: Sleepers,
    /// When a leader last answered one of them.
    answered: Cell<Option<Instant>>,
}

/// The stages of the open transactions, by number. The oldest is always at the front.
#[derive(Default)]
struct Open {
    /// The number of transactions before the front. Numbers start at 1.
    dropped: u64,
    /// `None`: finished.
    stages: VecDeque<Option<Stage>>,
}

impl Open {
    /// Returns the new transaction's number.
    fn push(&mut self, stage: Stage) -> u64 {
        self.stages.push_back(Some(stage));
        self.dropped + self.stages.len() as u64
    }

    fn get(&self, number: u64) -> Option<Stage> {
        let index = number.checked_sub(self.dropped + 1)?;
        *self.stages.get(index as usize)?
    }

    /// Changes the stage of an open transaction, and returns the old one.
    fn replace(&mut self, number: u64, stage: Option<Stage>) -> Option<Stage> {
        let index = (number - self.dropped - 1) as usize;
        let before = std::mem::replace(&mut self.stages[index], stage);
        while self.stages.front() == Some(&None) {
            self.stages.pop_front();
            self.dropped += 1;
        }
        before
    }

    /// The stages before the open transaction `number`.
    fn before(&self, number: u64) -> impl Iterator<Item = Stage> {
        let count = (number - self.dropped - 1) as usize;
        self.stages.iter().take(count).flatten().copied()
    }
}

/// Transactions that wait, each woken alone: thousands may be held at once.
#[derive(Default)]
struct Sleepers(RefCell<BTreeMap<u64, Rc<Notify>>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Submitted,
    /// With a place at a leader.
    Placed,
    /// Behind one that was held or is tried again.
    Held,
    Retrying,
}

/// One transaction's place; given back when dropped.
pub struct Ticket {
    order: Rc<Order>,
    number: u64,
    /// Its answer comes from here, not from a leader.
    asks_nobody: Cell<bool>,
}

/// A transaction that is looked into before it is submitted.
pub struct Held {
    order: Rc<Order>,
    number: u64,
    /// Before and afterwards.
    stage: Stage,
}

impl Stage {
    fn waits(self) -> bool {
        matches!(self, Self::Held | Self::Retrying)
    }
}

impl Default for Order {
    fn default() -> Self {
        Self {
            pipeline: rand::random(),
            placed: Cell::new(0),
            finished: Cell::new(0),
            open: RefCell::default(),
            waiting: RefCell::default(),
            turns: Sleepers::default(),
            overtaken: Sleepers::default(),
            answered: Cell::new(None),
        }
    }
}

impl Order {
    pub fn enter(self: &Rc<Self>) -> Ticket {
        let ticket = Ticket {
            order: Rc::clone(self),
            number: self.open.borrow_mut().push(Stage::Submitted),
            asks_nobody: Cell::new(false),
        };
        if self.holds_new_ones() {
            ticket.set(Stage::Held);
        }
        ticket
    }

    /// True if a transaction that enters now must wait for its turn.
    pub fn holds_new_ones(&self) -> bool {
        !self.waiting.borrow().is_empty()
    }
}

impl Ticket {
    /// True if it must not be submitted before `turn`.
    pub fn is_held(&self) -> bool {
        self.stage() == Some(Stage::Held)
    }

    fn stage(&self) -> Option<Stage> {
        self.order.open.borrow().get(self.number)
    }

    /// For the attempt that is sent now, behind the one that was sent before.
    pub fn place(&self) -> Place {
        if self.stage() == Some(Stage::Submitted) {
            self.set(Stage::Placed);
        }
        let order = &self.order;
        order.placed.set(order.placed.get() + 1);
        Place {
            pipeline: order.pipeline,
            number: order.placed.get(),
            follows: self.is_behind_placed(),
        }
    }

    pub fn asks_nobody(&self) {
        self.asks_nobody.set(true);
    }

    pub fn answered(&self) {
        if !self.asks_nobody.get() {
            self.order.answered.set(Some(Instant::now()));
        }
    }

    /// Since when no leader answers this connection, for a transaction that was submitted then: those behind it do not search as long again.
    pub fn searches_since(&self, submitted: Instant) -> Instant {
        let answered = self.order.answered.get();
        answered.map_or(submitted, |answered| answered.max(submitted))
    }

    /// Waits until everything older has been submitted, and nothing of it is tried again.
    pub async fn turn(&self) {
        let turns = &self.order.turns;
        turns.until(self.number, || !self.is_behind_waiting()).await;
        self.set(Stage::Submitted);
    }

    /// Holds newer transactions back for as long as what it returns lives.
    pub fn hold_back(&self) -> Held {
        let stage = self.stage().unwrap_or(Stage::Submitted);
        self.set(Stage::Retrying);
        Held {
            order: Rc::clone(&self.order),
            number: self.number,
            stage,
        }
    }

    /// Holds newer transactions back, and waits until this is the oldest.
    pub async fn first(&self) {
        self.set(Stage::Retrying);
        self.until_oldest().await;
    }

    /// After a refusal because the one ahead has not run: waits until that is finished; or, if it was refused like this one, until it has been
    /// submitted again.
    pub async fn again(&self) {
        let follows = self.is_behind_waiting();
        self.set(Stage::Held);
        if !follows {
            self.until_oldest().await;
        }
        self.turn().await;
    }

    /// Holds newer transactions back. True if something older is tried again: then this one need only wait for its turn. Otherwise waits until it
    /// is the oldest, whose retry finds the way for all.
    pub async fn follows_a_retry(&self) -> bool {
        if self.is_behind_waiting() {
            self.set(Stage::Held);
            return true;
        }
        self.first().await;
        false
    }

    /// True if something newer has run, or may have, although this must be tried again. Waits until nothing newer is at a leader.
    pub async fn is_overtaken(&self) -> bool {
        let order = &self.order;
        let none_is_newer = || order.newest_placed() <= Some(self.number);
        order.overtaken.until(self.number, none_is_newer).await;
        order.finished.get() > self.number
    }

    async fn until_oldest(&self) {
        let open = &self.order.open;
        let is_oldest = || open.borrow().before(self.number).next().is_none();
        self.order.turns.until(self.number, is_oldest).await;
    }

    fn is_behind_waiting(&self) -> bool {
        let waiting = self.order.waiting.borrow();
        waiting.first().is_some_and(|oldest| *oldest < self.number)
    }

    fn is_behind_placed(&self) -> bool {
        let open = self.order.open.borrow();
        let mut before = open.before(self.number);
        before.any(|stage| stage == Stage::Placed)
    }

    fn set(&self, stage: Stage) {
        self.order.set(self.number, stage);
    }
}

impl Order {
    fn set(&self, number: u64, stage: Stage) {
        let before = self.open.borrow_mut().replace(number, Some(stage));
        self.changed(number, before, Some(stage));
    }

    fn newest_placed(&self) -> Option<u64> {
        let open = self.open.borrow();
        let placed = |stage: &Option<Stage>| *stage == Some(Stage::Placed);
        let index = open.stages.iter().rposition(placed)?;
        Some(open.dropped + 1 + index as u64)
    }

    /// The stage of transaction `number` was `before` and is `now`; none if it is not open.
    fn changed(&self, number: u64, before: Option<Stage>, now: Option<Stage>) {
        let waits = |stage: Option<Stage>| stage.is_some_and(Stage::waits);
        let mut waiting = self.waiting.borrow_mut();
        match (waits(before), waits(now)) {
            (false, true) => waiting.insert(number),
            (true, false) => waiting.remove(&number),
            _ => false,
        };
        // All others wait for the oldest.
        if let Some(oldest) = waiting.first() {
            self.turns.wake(*oldest..=*oldest);
        }
        if before == Some(Stage::Placed) && !self.overtaken.0.borrow().is_empty() {
            self.overtaken.wake(self.newest_placed().unwrap_or(0)..);
        }
    }
}

impl Sleepers {
    /// Looks again whenever `number` is woken.
    async fn until(&self, number: u64, is_so: impl Fn() -> bool) {
        if is_so() {
            return;
        }
        let woken = Rc::new(Notify::new());
        self.0.borrow_mut().insert(number, Rc::clone(&woken));
        while !is_so() {
            woken.notified().await;
        }
        self.0.borrow_mut().remove(&number);
    }

    fn wake(&self, numbers: impl RangeBounds<u64>) {
        for (_, sleeper) in self.0.borrow().range(numbers) {
            sleeper.notify_one();
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let order = &self.order;
        for sleepers in [&order.turns, &order.overtaken] {
            sleepers.0.borrow_mut().remove(&self.number);
        }
        let before = order.open.borrow_mut().replace(self.number, None);
        if before == Some(Stage::Placed) {
            order.finished.set(order.finished.get().max(self.number));
        }
        order.changed(self.number, before, None);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        // Its ticket may be gone.
        let is_open = self.order.open.borrow().get(self.number).is_some();
        if is_open {
            self.order.set(self.number, self.stage);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake, Waker};

    use futures::FutureExt;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn of_many_that_wait_only_the_next_is_woken() {
        let order = Rc::new(Order::default());
        let a = order.enter();
        assert!(a.first().now_or_never().is_some());
        let held = [(); 100].map(|()| order.enter());
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let mut turns = held.each_ref().map(|ticket| Box::pin(ticket.turn()));
        for turn in &mut turns {
            assert!(
                turn.poll_unpin(&mut Context::from_waker(&waker))
                    .is_pending()
            );
        }
        drop(a);
        for (turn, done) in turns.into_iter().zip(1..) {
            assert_eq!(wakes.0.load(Ordering::Relaxed), done);
            assert!(turn.now_or_never().is_some());
        }
    }

    #[test]
    fn a_retry_waits_for_older_and_holds_newer() {
        let order = Rc::new(Order::default());
        let (a, b) = (order.enter(), order.enter());
        assert!(!a.is_held() && !b.is_held());
        let mut waiting = Box::pin(b.first());
        assert!((&mut waiting).now_or_never().is_none());
        let (c, d) = (order.enter(), order.enter());
        assert!(c.is_held() && d.is_held());
        drop(a);
        assert!((&mut waiting).now_or_never().is_some());
        drop(waiting);
        assert!(c.turn().now_or_never().is_none());
        drop(b);
        // In their order, and without waiting for each other's ends.
        assert!(d.turn().now_or_never().is_none());
        assert!(c.turn().now_or_never().is_some());
        assert!(d.turn().now_or_never().is_some());
        let e = order.enter();
        assert!(!e.is_held(), "the connection is pipelined again");
        drop((c, d, e));
        assert!(order.open.borrow().stages.is_empty() && order.waiting.borrow().is_empty());
    }

    #[test]
    fn what_is_looked_into_holds_newer_only_as_long() {
        let order = Rc::new(Order::default());
        let a = order.enter();
        let held = a.hold_back();
        let b = order.enter();
        assert!(b.is_held() && b.turn().now_or_never().is_none());
        drop(held);
        assert!(b.turn().now_or_never().is_some());
        drop(a.hold_back());
        let held = b.hold_back();
        drop((a, b));
        drop(held);
        assert!(order.open.borrow().stages.is_empty() && order.waiting.borrow().is_empty());
    }

    #[test]
    fn what_was_refused_follows_the_one_ahead() {
        let order = Rc::new(Order::default());
        let [a, b, c] = [order.enter(), order.enter(), order.enter()];
        let follows = [&a, &b, &c].map(|ticket| ticket.place().follows);
        assert_eq!(follows, [false, true, true]);
        // `a` waits at the leader, which refuses the others.
        let (mut b_again, mut c_again) = (Box::pin(b.again()), Box::pin(c.again()));
        assert!((&mut b_again).now_or_never().is_none());
        assert!((&mut c_again).now_or_never().is_none());
        drop(a);
        assert!((&mut c_again).now_or_never().is_none());
        assert!(b_again.now_or_never().is_some());
        assert!(!b.place().follows);
        assert!(
            c_again.now_or_never().is_some(),
            "without waiting for b's end"
        );
        assert!(c.place().follows);
    }

    #[test]
    fn what_met_no_leader_either_does_not_search_one_after_another() {
        let order = Rc::new(Order::default());
        let [a, b, c, d] = [(); 4].map(|()| order.enter());
        for ticket in [&a, &b, &c, &d] {
            ticket.place();
        }
        assert_eq!(a.follows_a_retry().now_or_never(), Some(false));
        assert_eq!(b.follows_a_retry().now_or_never(), Some(true));
        let mut overtaken = Box::pin(b.is_overtaken());
        assert_eq!((&mut overtaken).now_or_never(), None, "c and d may run");
        assert_eq!(c.follows_a_retry().now_or_never(), Some(true));
        drop(d);
        assert_eq!(overtaken.now_or_never(), Some(true), "d has run");
        let mut c_turn = Box::pin(c.turn());
        drop(b);
        assert_eq!((&mut c_turn).now_or_never(), None);
        drop(a);
        assert!(c_turn.now_or_never().is_some());
    }

    #[test]
    fn what_follows_a_retry_does_not_wait_for_the_end_of_another_one() {
        let order = Rc::new(Order::default());
        let [a, b, c] = [(); 3].map(|()| order.enter());
        assert_eq!(a.follows_a_retry().now_or_never(), Some(false));
        for ticket in [&b, &c] {
            assert_eq!(ticket.follows_a_retry().now_or_never(), Some(true));
        }
        drop(a);
        assert!(c.turn().now_or_never().is_none(), "b is not sent yet");
        assert!(b.turn().now_or_never().is_some());
        assert!(c.turn().now_or_never().is_some());
    }

    #[test]
    fn whoever_is_tried_again_learns_that_he_was_overtaken() {
        let order = Rc::new(Order::default());
        let [a, b, c] = [order.enter(), order.enter(), order.enter()];
        for ticket in [&a, &b, &c] {
            ticket.place();
        }
        assert!(a.first().now_or_never().is_some());
        assert!(
            a.is_overtaken().now_or_never().is_none(),
            "others are on their way"
        );
        // `b` is refused, too.
        let mut b_again = Box::pin(b.first());
        assert!((&mut b_again).now_or_never().is_none());
        let mut overtaken = Box::pin(a.is_overtaken());
        assert!((&mut overtaken).now_or_never().is_none());
        drop(c);
        assert_eq!(overtaken.now_or_never(), Some(true));
        drop(a);
        assert!(b_again.now_or_never().is_some());
    }
}
