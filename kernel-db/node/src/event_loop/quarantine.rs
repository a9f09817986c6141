//! Replicas that are damaged and take no part in their groups.
//!
//! To its group, a quarantined replica has crashed. Its files stay until the group has removed it as
//! a member (`admin/membership/rebuild.rs`), so a quarantine alone loses nothing. It is not recorded on disk:
//! a node that starts again tries to open the replica.

use std::rc::Rc;

use super::{EventLoop, Group, Groups};
use kernel_base::error::{Error, Result};
use kernel_host::process::fatal;

pub enum Quarantined {
    /// A read has found the damage.
    Open(Rc<Group>),
    /// The state store did not open. The function deletes the replica.
    Unopened(Box<dyn Fn() -> Result<()>>),
}

impl EventLoop {
    /// Takes the error of a write to the state store of `group`. After damage, the next maintenance
    /// quarantines the replica. Any other error ends the process, and so does the loss of the only copy.
    pub fn fail_replica(&self, group: u32, error: &Error) {
        let replica = self.group(group);
        let has_copy = self.placement().voters(group).len() > 1;
        if error.sqlstate() != sqlstate::DATA_CORRUPTED || replica.is_some() && !has_copy {
            fatal(error);
        }
        if let Some(replica) = replica {
            replica.store.note_damage(error.clone());
            replica.has_failed.set(true);
        }
    }

    /// Stops the replica of `group`, which must not be the leader.
    pub fn quarantine(&self, group: u32, damage: &Error) {
        let mut groups = Groups::clone(&self.groups());
        let Some(replica) = groups.remove(&group) else {
            return;
        };
        *self.groups.borrow_mut() = Rc::new(groups);
        self.announce(group);
        self.hold(group, Quarantined::Open(replica), damage);
    }

    pub fn hold(&self, group: u32, replica: Quarantined, damage: &Error) {
        let cause = damage.message();
        tracing::error!(group, "a damaged replica will be rebuilt: {cause}");
        self.quarantined.borrow_mut().insert(group, replica);
    }

    pub fn quarantined_groups(&self) -> Vec<u32> {
        self.quarantined.borrow().keys().copied().collect()
    }

    /// Deletes a quarantined replica that is no longer a member of its group.
    pub fn discard(&self, group: u32) -> Result<()> {
        match self.quarantined.borrow().get(&group) {
            Some(Quarantined::Open(replica)) => self.delete(group, replica),
            Some(Quarantined::Unopened(delete)) => delete()?,
            None => {}
        }
        self.quarantined.borrow_mut().remove(&group);
        Ok(())
    }
}
