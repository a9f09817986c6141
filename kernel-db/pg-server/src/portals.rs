//! Portals of one connection: statements that were bound to parameters.

use std::collections::HashMap;
use std::rc::Rc;

use super::budget::Held;
use super::format::Formats;
use super::queue::Cursor;
use super::reader::Prepared;
use kernel_sql::Value;

pub(super) struct Portal {
    pub prepared: Rc<Prepared>,
    pub params: Vec<Value>,
    pub formats: Formats,
    /// Set by the first Execute.
    pub cursor: Option<Rc<Cursor>>,
    /// Of one that may outlive its message: for itself and its parameters.
    pub held: Option<Held>,
    /// Savepoints that were there before it. It ends when the block returns to one of them.
    pub savepoints: usize,
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Portals {
    /// The one without a name, which nearly all requests use: it is not searched for.
    unnamed: Option<Portal>,
    named: HashMap<String, Portal>,
}

impl Portals {
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Portal> {
        match name.is_empty() {
            true => self.unnamed.as_mut(),
            false => self.named.get_mut(name),
        }
    }

    pub fn insert(&mut self, name: &str, portal: Portal) {
        match name.is_empty() {
            true => self.unnamed = Some(portal),
            false => drop(self.named.insert(name.to_owned(), portal)),
        }
    }

    pub fn remove(&mut self, name: &str) {
        match name.is_empty() {
            true => self.unnamed = None,
            false => drop(self.named.remove(name)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.unnamed.is_none() && self.named.is_empty()
    }

    pub fn clear(&mut self) {
        self.unnamed = None;
        self.named.clear();
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Portal> {
        self.unnamed.iter_mut().chain(self.named.values_mut())
    }

    pub fn retain(&mut self, keep: impl Fn(&Portal) -> bool) {
        drop(self.unnamed.take_if(|portal| !keep(portal)));
        self.named.retain(|_, portal| keep(portal));
    }
}
