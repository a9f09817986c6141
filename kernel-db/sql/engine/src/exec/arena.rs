//! The arena: buffers that the statements of a thread reuse, so that a short call allocates only what
//! outlives it.
//!
//! A [`Pooled`] vector returns its memory to the arena when it is dropped. The arena keeps a bounded
//! number of small buffers per element type, and frees the others.

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};
use std::thread::LocalKey;

use bytes::Bytes;

use crate::Value;

/// Idle buffers of one element type.
const BUFFERS_MAX: usize = 32;
const BUFFER_BYTES_MAX: usize = 16 << 10;

/// A stack of empty buffers. The places from `len` on have no memory.
pub struct Pool<T> {
    len: Cell<usize>,
    buffers: [Cell<Vec<T>>; BUFFERS_MAX],
}

impl<T> Pool<T> {
    const fn new() -> Self {
        Self {
            len: Cell::new(0),
            buffers: [const { Cell::new(Vec::new()) }; BUFFERS_MAX],
        }
    }

    #[inline]
    fn pop(&self) -> Vec<T> {
        let top = self.len.get().wrapping_sub(1);
        let Some(buffer) = self.buffers.get(top) else {
            return Vec::new();
        };
        self.len.set(top);
        buffer.take()
    }

    /// Frees `buffer`, which is empty, if the pool is full.
    #[inline]
    fn push(&self, buffer: Vec<T>) {
        match self.buffers.get(self.len.get()) {
            Some(place) => {
                self.len.set(self.len.get() + 1);
                // The vector that was there has no memory, so it needs no destructor.
                std::mem::forget(place.replace(buffer));
            }
            None => free(buffer),
        }
    }
}

#[cold]
fn free<T>(buffer: Vec<T>) {
    drop(buffer);
}

/// An element type that has a pool.
pub trait Element: Sized + 'static {
    fn pool() -> &'static LocalKey<Pool<Self>>;
    fn clear(elements: &mut Vec<Self>);
}

macro_rules! elements {
    ($($element:ty: $clear:expr),*) => {
        $(impl Element for $element {
            #[inline]
            fn pool() -> &'static LocalKey<Pool<Self>> {
                thread_local!(static POOL: Pool<$element> = const { Pool::new() });
                &POOL
            }

            #[inline]
            fn clear(elements: &mut Vec<Self>) {
                $clear(elements);
            }
        })*
    };
}

elements!(u8: Vec::clear, Value: clear_values, Bytes: Vec::clear, (Bytes, Bytes): Vec::clear);

/// Saves the call of a destructor for each value that has nothing to free.
#[inline]
fn clear_values(values: &mut Vec<Value>) {
    for value in values.iter_mut().filter(|value| !value.is_plain()) {
        *value = Value::Null;
    }
    while let Some(plain) = values.pop() {
        std::mem::forget(plain);
    }
}

/// A vector whose memory belongs to the arena.
#[derive(Debug, PartialEq)]
pub struct Pooled<T: Element>(ManuallyDrop<Vec<T>>);

impl<T: Element> Default for Pooled<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Element> Pooled<T> {
    /// An empty vector.
    #[inline(always)]
    pub fn new() -> Self {
        T::pool().with(Pool::pop).into()
    }

    /// Gets a buffer of the arena, unless it has memory.
    #[inline]
    pub fn make_room(&mut self) {
        if self.0.capacity() == 0 {
            std::mem::forget(std::mem::take(self));
        }
    }

    /// Takes the memory out of the arena. `From` gives it back.
    #[inline]
    pub fn into_vec(self) -> Vec<T> {
        std::mem::take(&mut ManuallyDrop::new(self).0)
    }
}

impl<T: Element + Clone> Pooled<T> {
    #[inline(always)]
    pub fn copy_of(elements: &[T]) -> Self {
        let mut copy = Self::new();
        copy.extend_from_slice(elements);
        copy
    }
}

impl<T: Element> From<Vec<T>> for Pooled<T> {
    #[inline]
    fn from(elements: Vec<T>) -> Self {
        Self(ManuallyDrop::new(elements))
    }
}

impl<T: Element> Drop for Pooled<T> {
    #[inline]
    fn drop(&mut self) {
        if self.0.capacity() > 0 {
            give_back(&mut self.0);
        }
    }
}

/// Leaves `buffer` without memory.
#[inline(never)]
fn give_back<T: Element>(buffer: &mut Vec<T>) {
    if buffer.capacity() <= BUFFER_BYTES_MAX / size_of::<T>() {
        T::clear(buffer);
        // A thread that is ending has no pool.
        let kept = T::pool().try_with(|pool| pool.push(std::mem::take(buffer)));
        if kept.is_ok() {
            return;
        }
    }
    free(std::mem::take(buffer));
}

impl<T: Element> Deref for Pooled<T> {
    type Target = Vec<T>;

    #[inline]
    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T: Element> DerefMut for Pooled<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_buffer_comes_back_empty_and_a_large_one_is_freed() {
        let address = Pooled::copy_of(b"row").as_ptr();
        let again = Pooled::<u8>::new();
        assert_eq!((again.as_ptr(), again.len()), (address, 0));
        drop(Pooled::copy_of(&[0_u8; BUFFER_BYTES_MAX + 1]));
        assert_eq!(Pooled::<u8>::new().capacity(), 0);
    }

    #[test]
    fn idle_buffers_are_bounded() {
        let buffers: Vec<_> = (0..100).map(|_| Pooled::copy_of(b"row")).collect();
        drop(buffers);
        assert_eq!(u8::pool().with(|pool| pool.len.get()), BUFFERS_MAX);
    }
}
