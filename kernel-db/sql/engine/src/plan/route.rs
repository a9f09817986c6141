//! Which slots a statement touches.

use super::expr::Expr;
use crate::prepare::Route;
use crate::{Value, codec};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::transaction::Slot;

/// How one table access or routine call finds its partition.
#[derive(Debug, Clone)]
pub enum Site {
    /// By the home of a table.
    Home(Slot),
    /// By the value of an expression over constants and parameters: a partition key.
    Key(Expr),
    /// By one of several values.
    AnyOf(Vec<Expr>),
    /// By one of the elements of an array.
    Elements(Expr),
    /// By keys that the run computes, if it computes any. A statement that writes starts in the
    /// partition of its other sites, and is repeated by the gateway if it needs this one.
    Computed,
    /// Not known before it runs.
    Unknown,
}

/// How a statement finds its partition.
#[derive(Debug, Clone)]
pub enum Routing {
    /// No table is touched.
    Nothing,
    Sites(Vec<Site>),
}

impl Routing {
    pub fn from_sites(sites: Vec<Site>) -> Self {
        if sites.is_empty() {
            Self::Nothing
        } else {
            Self::Sites(sites)
        }
    }

    /// The one parameter every access is keyed by, if that is how it routes: what makes a procedure single-partition.
    /// Computed keys do not count: see [`Routing::may_leave`].
    pub fn single_param(&self) -> Option<usize> {
        let mut found = None;
        for site in self.fixed_sites() {
            let Site::Key(Expr::Param(param)) = site else {
                return None;
            };
            if found.is_some_and(|f| f != *param) {
                return None;
            }
            found = Some(*param);
        }
        found
    }

    /// The expression that keys the only access, apart from computed keys.
    pub fn single_key(&self) -> Option<&Expr> {
        let mut sites = self.fixed_sites();
        match (sites.next(), sites.next()) {
            (Some(Site::Key(key)), None) => Some(key),
            _ => None,
        }
    }

    /// True if no table is touched, except by computed keys.
    pub fn is_free(&self) -> bool {
        self.fixed_sites().next().is_none()
    }

    fn fixed_sites(&self) -> impl Iterator<Item = &Site> {
        let sites = match self {
            Self::Nothing => &[][..],
            Self::Sites(sites) => sites,
        };
        sites.iter().filter(|site| !matches!(site, Site::Computed))
    }

    fn has(&self, is_wanted: fn(&Site) -> bool) -> bool {
        matches!(self, Self::Sites(sites) if sites.iter().any(is_wanted))
    }

    pub fn is_unknown(&self) -> bool {
        self.has(|site| matches!(site, Site::Unknown))
    }

    /// The home of the first table that has one.
    pub fn home(&self) -> Option<Slot> {
        self.fixed_sites().find_map(|site| match site {
            Site::Home(slot) => Some(*slot),
            _ => None,
        })
    }

    pub fn may_leave(&self) -> bool {
        self.has(|site| matches!(site, Site::Computed))
    }

    /// Keeps one constant key for each slot.
    pub fn drop_repeated_slots(&mut self) {
        let Self::Sites(sites) = self else { return };
        let mut seen = std::collections::HashSet::new();
        let mut is_needed = |key: &Expr| {
            let mut slots = Slots::default();
            add(key, false, &[], &mut slots).is_err() || seen.insert(slots.first)
        };
        sites.retain_mut(|site| match site {
            Site::Key(key) => is_needed(key),
            Site::AnyOf(keys) => {
                keys.retain(&mut is_needed);
                keys.shrink_to_fit();
                true
            }
            _ => true,
        });
        sites.shrink_to_fit();
    }

    /// The slots touched under `params`.
    pub fn route(&self, params: &[Value], writes: bool) -> Result<Route> {
        let Self::Sites(sites) = self else {
            return Ok(Route::Anywhere);
        };
        let everywhere = if writes {
            Route::AllWrite
        } else {
            Route::AllRead
        };
        let mut slots = Slots::default();
        for site in sites {
            let added = match site {
                Site::Home(slot) => {
                    slots.add(*slot);
                    continue;
                }
                Site::Key(expr) => add(expr, false, params, &mut slots),
                Site::Elements(array) => add(array, true, params, &mut slots),
                Site::AnyOf(list) => list
                    .iter()
                    .try_for_each(|e| add(e, false, params, &mut slots)),
                Site::Computed if writes => Ok(()),
                Site::Computed | Site::Unknown => return Ok(everywhere),
            };
            match added {
                // This runs on the event loop: a key that takes long to work out counts as unknown.
                Err(error) if error.is_restart(Restart::TooLong) => return Ok(everywhere),
                // The run reports bad data, if it reaches the access at all.
                Err(error) if error.sqlstate().starts_with("22") => return Ok(everywhere),
                added => added?,
            }
        }
        if slots.first.is_none() && self.may_leave() {
            return Ok(everywhere);
        }
        Ok(slots.route())
    }
}

/// The slots of a function's statements, if it uses a table with a home and needs no partition key.
#[derive(Clone, Debug, Default)]
pub struct HomeSlots {
    slots: Vec<Slot>,
    home: Option<Slot>,
    needs_key: bool,
}

impl HomeSlots {
    /// Adds a statement. Its computed keys do not count: see [`Routing::may_leave`].
    pub fn add(&mut self, routing: &Routing) {
        self.home = self.home.or(routing.home());
        for site in routing.fixed_sites() {
            match site {
                Site::Home(slot) => self.slots.push(*slot),
                Site::Key(Expr::Const(key)) => self.slots.push(codec::slot(key)),
                _ => self.needs_key = true,
            }
        }
        let home = self.home;
        self.slots
            .sort_unstable_by_key(|slot| (Some(*slot) != home, *slot));
        self.slots.dedup();
    }

    /// Adds code whose statements are unknown.
    pub fn require_key(&mut self) {
        self.needs_key = true;
    }

    /// The home comes first.
    pub fn get(&self) -> Option<&[Slot]> {
        (self.home.is_some() && !self.needs_key).then_some(&self.slots)
    }
}

/// Slots found so far. Mostly it is one: nothing is allocated for it.
#[derive(Default)]
struct Slots {
    first: Option<Slot>,
    /// Each another one than `first`.
    others: Vec<Slot>,
}

impl Slots {
    fn add(&mut self, slot: Slot) {
        if *self.first.get_or_insert(slot) != slot {
            self.others.push(slot);
        }
    }

    fn route(self) -> Route {
        let (first, mut slots) = (self.first.unwrap_or(0), self.others);
        if slots.is_empty() {
            return Route::Slot(first);
        }
        slots.push(first);
        slots.sort_unstable();
        slots.dedup();
        Route::Slots(slots)
    }
}

/// A null key matches no row: it asks for no slot.
fn add(expr: &Expr, is_list: bool, params: &[Value], slots: &mut Slots) -> Result<()> {
    let value = match expr {
        Expr::Param(i) => params
            .get(*i)
            .ok_or_else(|| Error::new(sqlstate::PROTOCOL_VIOLATION, "a parameter has no value"))?,
        Expr::Const(value) => value,
        other => &super::super::exec::eval_pure(other, params)?,
    };
    match value {
        Value::Null => {}
        Value::Array { items, .. } if is_list => {
            let keys = items.iter().filter(|i| !i.is_null());
            keys.for_each(|key| slots.add(codec::slot(key)));
        }
        value => slots.add(codec::slot(value)),
    }
    Ok(())
}
