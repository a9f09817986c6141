//! Apply, by a node's apply thread and in the gaps of its event loop.

use super::world::{Event, World};
use kernel_base::error::Result;
use kernel_replication::partition::Input;
use kernel_replication::partition::apply::ApplyJob;

impl World {
    pub fn queue_apply(&mut self, node: u64, group: u32, job: ApplyJob) {
        if !self.plan.applies_in_gaps() {
            return self.give_to_apply_thread(node, group, job);
        }
        let member = self.node(node).machine.member_mut(group);
        match member.unapplied.push(job) {
            Some(job) => self.give_to_apply_thread(node, group, job),
            None => self.await_gap(node, group),
        }
    }

    fn give_to_apply_thread(&mut self, node: u64, group: u32, job: ApplyJob) {
        self.totals
            .add("snapshots installed", u64::from(job.install.is_some()));
        let mut took = self.disk_time(node);
        if job.install.is_some() && self.plan.installs_slowly() {
            took += self.rng.range(200_000, 2_000_000);
        }
        let now = self.now;
        let place = self.node(node);
        place.machine.member_mut(group).applies.push_back(job);
        let free = &mut place.apply_free[group as usize - 1];
        *free = (*free).max(now) + took;
        let done = *free;
        let life = place.machine.life;
        self.at(done, Event::ApplyDone(node, group, life));
    }

    pub fn apply_done(&mut self, node: u64, group: u32) -> Result<()> {
        let Some(report) = self.node(node).machine.member_mut(group).do_apply()? else {
            return Ok(());
        };
        self.await_gap(node, group);
        self.input(node, group, Input::Applied(report))
    }

    fn await_gap(&mut self, node: u64, group: u32) {
        let machine = &self.node(node).machine;
        if machine.member(group).unapplied.can_step(0) {
            let life = machine.life;
            self.after(10, 2_000, Event::Gap(node, group, life));
        }
    }

    /// Now and then the loop has found no gap, and gives its entries to the thread.
    pub fn gap(&mut self, node: u64, group: u32) -> Result<()> {
        let is_busy = self.rng.permille(100);
        let member = self.node(node).machine.member_mut(group);
        if is_busy && let Some(backlog) = member.unapplied.hand_over() {
            self.give_to_apply_thread(node, group, backlog);
            return Ok(());
        }
        let step = member.apply_in_gap()?;
        if let Some(job) = step.for_thread {
            self.give_to_apply_thread(node, group, job);
        }
        let Some(report) = step.report else {
            return Ok(());
        };
        self.totals.add("steps of apply in gaps", 1);
        self.await_gap(node, group);
        self.input(node, group, Input::Applied(report))
    }
}
