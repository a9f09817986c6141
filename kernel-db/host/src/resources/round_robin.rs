//! A queue that serves roles in turn, and each role's items in their order.

use std::collections::VecDeque;

/// No inner queue is empty.
pub struct RoundRobin<T>(VecDeque<(u32, VecDeque<T>)>);

impl<T> Default for RoundRobin<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> RoundRobin<T> {
    pub const fn new() -> Self {
        Self(VecDeque::new())
    }

    fn of(&mut self, role: u32) -> &mut VecDeque<T> {
        let at = self.0.iter().position(|(own, _)| *own == role);
        let at = at.unwrap_or_else(|| {
            self.0.push_back((role, VecDeque::new()));
            self.0.len() - 1
        });
        &mut self.0[at].1
    }

    pub fn push(&mut self, role: u32, item: T) {
        self.of(role).push_back(item);
    }

    /// Puts an item before the others of its role.
    pub fn push_first(&mut self, role: u32, item: T) {
        self.of(role).push_front(item);
    }

    pub fn peek(&self) -> Option<&T> {
        self.0.front()?.1.front()
    }

    pub fn pop(&mut self) -> Option<T> {
        self.pop_where(|_| true)
    }

    /// Takes an item of the first role that is ready. The roles before it keep their places.
    pub fn pop_where(&mut self, is_ready: impl Fn(u32) -> bool) -> Option<T> {
        let at = self.0.iter().position(|(role, _)| is_ready(*role))?;
        let (role, mut items) = self.0.remove(at)?;
        let item = items.pop_front();
        if !items.is_empty() {
            self.0.push_back((role, items));
        }
        item
    }

    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.0.retain_mut(|(_, items)| {
            items.retain(&keep);
            !items.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_of_one_role_delays_another_by_one_item() {
        let mut queue = RoundRobin::new();
        "abcd".chars().for_each(|item| queue.push(1, item));
        "XY".chars().for_each(|item| queue.push(2, item));
        queue.push_first(1, 'z');
        queue.retain(|item| *item != 'c');
        assert_eq!(
            String::from_iter(std::iter::from_fn(|| queue.pop())),
            "zXaYbd"
        );
    }
}
