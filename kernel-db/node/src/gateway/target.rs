//! Routing: where the statements of an implicit transaction run.

use std::sync::Arc;
use std::time::Duration;

use super::Gateway;
use super::plans::CachedPlan;
use kernel_base::error::{Error, Result};
use kernel_sql::prepare::{Kind, Route};
use kernel_sql::{Value, codec};

/// Where a transaction runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// Touches no table: right here.
    Here,
    /// In one partition, through its leader.
    Group(u32),
    /// Reads several partitions, or tables of the node itself.
    Read(Vec<u32>),
    /// Writes in several partitions, or in one that is not known before: at the gateway. With its
    /// home partition.
    Several(u32),
    /// May run DDL or dynamic SQL. With its home partition.
    Dynamic(u32),
}

impl Gateway {
    /// Works out where the statements run, all of them together.
    #[inline]
    pub(super) fn target<'p>(
        &self,
        plans: &[Arc<CachedPlan>],
        mut params: impl Iterator<Item = &'p [Value]> + Clone,
        session: Option<(u128, u64)>,
    ) -> Result<Target> {
        if plans.iter().any(|p| p.is_dynamic()) {
            return Ok(Target::Dynamic(self.lasting_home(params.next(), session)));
        }
        let timed = plans.iter().any(|p| p.prepared.is_timed());
        if timed && (plans.len() > 1 || plans.iter().any(|p| p.reads_system())) {
            return Err(Error::unsupported(
                "AS OF SYSTEM TIME together with other statements or with tables of schema dbos",
            )
            .hint("send the SELECT on its own, and read only user tables in it"));
        }
        let mut groups = Vec::new();
        let (mut writes, mut anywhere, mut system) = (false, false, false);
        for (plan, params) in plans.iter().zip(params.clone()) {
            let changes = plan.prepared.writes();
            writes |= changes;
            system |= plan.reads_system();
            if plan.prepared.kind == Kind::Explain {
                if plans.len() == 1 && plan.prepared.explains_with_statistics() {
                    return Ok(Target::Read(self.placement.partition_groups().collect()));
                }
                continue;
            }
            match plan.prepared.route(params)? {
                Route::Anywhere => anywhere |= changes,
                // Nearly all: no list for it.
                Route::Slot(slot)
                    if plans.len() == 1 && !(timed || system || self.is_long_read(plans)) =>
                {
                    return Ok(Target::Group(self.placement.group_of(slot)));
                }
                Route::Slot(slot) => groups.push(self.placement.group_of(slot)),
                Route::Slots(slots) => {
                    groups.extend(slots.into_iter().map(|s| self.placement.group_of(s)))
                }
                Route::AllRead | Route::AllWrite => {
                    groups.extend(self.placement.partition_groups())
                }
                Route::Ddl | Route::Session => {
                    return Err(Error::unsupported("a session command in this position"));
                }
            }
        }
        groups.sort_unstable();
        groups.dedup();
        if writes && (groups.len() > 1 || system) {
            // I11: a change of a table with a home may give the request another route. Only that
            // home learns of the change, and can refuse the earlier attempt.
            let home = session.and_then(|_| plans.iter().find_map(|plan| plan.homes().next()));
            return Ok(Target::Several(match home {
                Some(slot) => self.placement.group_of(slot),
                None => self.home_of(params.next(), session),
            }));
        }
        Ok(match groups.len() {
            // The past of one partition is read like that of several: at the gateway, from its
            // history.
            1.. if timed => Target::Read(groups),
            _ if system => Target::Read(groups),
            0 if anywhere => Target::Group(self.cluster.any_group(session)),
            0 => Target::Here,
            1 if !self.is_long_read(plans) => Target::Group(groups[0]),
            _ => Target::Read(groups),
        })
    }

    /// True if a statement for `group` should run as a batch plan at a snapshot, because it aggregates
    /// many rows. The limit on rows that only a snapshot has must not make it fail.
    #[inline]
    pub(super) fn reads_columns(&self, plans: &[Arc<CachedPlan>], group: u32) -> bool {
        matches!(plans, [only] if only.prepared.aggregates_many_rows())
            && self.config.read_rows_max >= self.config.run_limit_steps
            && (self.event_loop.role(group)).is_some_and(|role| role.is_leader)
    }

    /// True if an event loop would give the statement up.
    #[inline]
    pub(super) fn is_long(&self, plan: &CachedPlan) -> bool {
        let prepared = &plan.prepared;
        prepared.is_large
            || prepared.cost.steps() > self.config.run_limit_steps
            || !prepared.cost.is_short() && prepared.reads_home()
    }

    fn is_long_read(&self, plans: &[Arc<CachedPlan>]) -> bool {
        is_plain_read(plans) && plans.iter().any(|plan| self.is_long(plan))
    }

    /// The partition that remembers a request which runs at the gateway (I11): the same for the
    /// same request, so that a retry finds it, and if possible one that the request writes in
    /// anyway. Procedures are mostly called with a partition key as their first argument.
    fn home_of(&self, params: Option<&[Value]>, session: Option<(u128, u64)>) -> u32 {
        match params.and_then(|p| p.first()) {
            Some(value) => self.placement.group_of(codec::slot(value)),
            None => self.cluster.any_group(session),
        }
    }

    /// As `home_of`, for a transaction that may outlast a repartitioning. Its home never changes.
    pub(super) fn lasting_home(
        &self,
        params: Option<&[Value]>,
        session: Option<(u128, u64)>,
    ) -> u32 {
        let first = self.config.partitions;
        match (session, params.and_then(|p| p.first())) {
            (None, _) => self.home_of(params, None),
            (Some(_), Some(value)) => u32::from(codec::slot(value)) % first + 1,
            (Some((session, _)), None) => (session % u128::from(first)) as u32 + 1,
        }
    }
}

/// Needs no locks: it may see a snapshot, as reads of several partitions do.
pub(super) fn is_plain_read(plans: &[Arc<CachedPlan>]) -> bool {
    plans
        .iter()
        .all(|plan| plan.prepared.is_plain_read || plan.prepared.reads_home())
}

/// True if the statements of one partition cannot run at its leader. The leader takes no locks one
/// by one, so it cannot time a wait for one, and it runs no large plan.
pub(super) fn runs_at_gateway(plans: &[Arc<CachedPlan>], lock_wait: Option<Duration>) -> bool {
    plans
        .iter()
        .any(|plan| plan.prepared.is_large || lock_wait.is_some() && plan.prepared.writes())
}

/// The number of one partition among `groups`.
pub(super) fn partition_in(groups: &[u32]) -> u32 {
    groups.first().map_or(0, |group| group - 1)
}
