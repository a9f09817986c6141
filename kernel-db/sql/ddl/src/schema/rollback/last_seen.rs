//! The last definitions of the objects that a rollback brings back.
//!
//! A privilege may have been revoked between the rollback's time and the DROP.

use std::collections::BTreeMap;

use super::{is_lasting, namesakes, visible};
use kernel_sql_engine::catalog::{Catalog, Object};

/// Dropped objects, each as it was just before its DROP. The history may no longer have all.
#[derive(Clone, Debug, Default)]
pub struct LastSeen(BTreeMap<u32, Object>);

impl LastSeen {
    /// The objects of `then` that `now` lacks, and whose last definition is still unknown.
    pub fn wanted(&self, now: &Catalog, then: &Catalog) -> Vec<u32> {
        let oids = dropped(now, then).map(Object::oid);
        oids.filter(|oid| !self.has(*oid)).collect()
    }

    /// Those of `oids` that `earlier` has and `later` lacks, as `earlier` has them.
    pub fn lost_between(oids: &[u32], earlier: &Catalog, later: &Catalog) -> Vec<Object> {
        let gone = oids.iter().filter(|oid| visible(later, **oid).is_none());
        gone.filter_map(|oid| visible(earlier, *oid).cloned())
            .collect()
    }

    /// The first definition of an object counts.
    pub fn add(&mut self, objects: Vec<Object>) {
        for object in objects {
            self.0.entry(object.oid()).or_insert(object);
        }
    }

    pub(super) fn has(&self, oid: u32) -> bool {
        self.0.contains_key(&oid)
    }

    /// `now` with the dropped objects of `then`, each in its newest known definition.
    pub(super) fn latest(&self, now: &Catalog, then: &Catalog) -> Catalog {
        let mut latest = now.clone();
        for old in dropped(now, then) {
            let last = self.0.get(&old.oid()).unwrap_or(old);
            for oid in namesakes(now, last) {
                if then.object(oid).is_none() {
                    latest.uninstall(oid);
                }
            }
            latest.install(last.clone());
        }
        latest
    }
}

fn dropped<'a>(now: &'a Catalog, then: &'a Catalog) -> impl Iterator<Item = &'a Object> {
    then.objects().filter(move |object| {
        let oid = object.oid();
        is_lasting(then, object) && visible(then, oid).is_some() && visible(now, oid).is_none()
    })
}
