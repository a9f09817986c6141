//! A disk that completes no write for seconds, while its node keeps sending and receiving.
//!
//! The node notices at a random time, which may also be after the stall has ended.

use kernel_base::error::Error;
use kernel_replication::partition::{Input, Role};

use super::world::World;

/// When the replicas of a node stand aside.
pub struct DiskStall {
    from_us: u64,
    until_us: u64,
    /// The life of the process whose replicas were told.
    told_in: Option<u64>,
}

impl World {
    pub fn stall_disk(&mut self, node: u64) {
        self.totals.add("fault: stalled disk", 1);
        self.note(node, 0, || "its disk stalls".into());
        let end_us = self.now + self.rng.range(500_000, 3_000_000);
        let stall = DiskStall {
            from_us: self.now + self.rng.range(0, 1_000_000),
            until_us: end_us + self.rng.range(500_000, 1_500_000),
            told_in: None,
        };
        let node = self.node(node);
        node.disk_stall = Some(stall);
        for free in node.apply_free.iter_mut().chain([&mut node.write_free]) {
            *free = end_us.max(*free);
        }
    }

    /// Runs at each tick. It fails if a replica that stands aside leads or campaigns.
    pub fn watch_disk(&mut self, node: u64) -> Result<(), Error> {
        let (now, place) = (self.now, self.node(node));
        let life = place.machine.is_up().then_some(place.machine.life);
        let Some(stall) = place
            .disk_stall
            .as_mut()
            .filter(|stall| stall.from_us <= now)
        else {
            return Ok(());
        };
        let was_told = std::mem::replace(&mut stall.told_in, life) == life;
        let is_aside = now < stall.until_us;
        place.disk_stall.take_if(|_| !is_aside);
        for group in 1..=self.plan.all_groups() {
            let status = self
                .node(node)
                .machine
                .member(group)
                .replica()
                .map(|replica| replica.status());
            // An only voter leads regardless, also into a joint configuration.
            let status = status.filter(|status| status.voters.len() > 1 && !status.joint);
            if status.is_some_and(|status| status.role != Role::Follower) {
                if was_told {
                    return Err(Error::internal(format!(
                        "n{node} g{group} does not stand aside"
                    )));
                }
                self.totals.add("replicas that stood aside", 1);
            }
            self.input(node, group, Input::StandAside(is_aside))?;
        }
        Ok(())
    }
}
