//! What the constraints must react to when a statement ends.
//!
//! [`fire`] runs the referential actions in rounds, which may queue more events, and then the
//! checks. A deferred check waits in [`Deferred`](super::Deferred) for SET CONSTRAINTS or the commit.

use super::deferrable_keys::{self, Duplicate};
use super::foreign_keys::{Firing, Reference};
use super::{ExecCtx, triggers};
use kernel_base::error::Result;

pub(super) enum Event {
    Reference(Reference),
    Duplicate(Box<Duplicate>),
}

/// Handles the events from `first` on, and those that their actions cause.
pub(super) fn fire(first: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut firing = Firing::default();
    let mut duplicates = Vec::new();
    while ctx.events.len() > first {
        let mut references = Vec::new();
        for event in ctx.events.split_off(first) {
            match event {
                Event::Reference(reference) => references.push(reference),
                Event::Duplicate(duplicate) => duplicates.push(duplicate),
            }
        }
        if !triggers::is_replica(ctx)? {
            firing.round(references, ctx)?;
        }
    }
    firing.check(ctx)?;
    let mut due = Vec::new();
    for duplicate in duplicates {
        if ctx.state.deferred.defers_duplicate(&duplicate) {
            ctx.state.deferred.add_duplicate(duplicate);
        } else {
            due.push(duplicate);
        }
    }
    deferrable_keys::check_all(&Vec::from_iter(due.iter().map(Box::as_ref)), ctx)
}
