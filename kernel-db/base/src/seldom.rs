//! Lists that most statements leave empty.

use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};

/// A vector whose destructor is one comparison while it has no memory.
pub struct Seldom<T>(ManuallyDrop<Vec<T>>);

impl<T> Default for Seldom<T> {
    #[inline]
    fn default() -> Self {
        Self(ManuallyDrop::default())
    }
}

impl<T> Drop for Seldom<T> {
    #[inline(always)]
    fn drop(&mut self) {
        #[cold]
        fn free<T>(elements: &mut Vec<T>) {
            *elements = Vec::new();
        }
        if self.0.capacity() > 0 {
            free(&mut self.0);
        }
    }
}

impl<T> Deref for Seldom<T> {
    type Target = Vec<T>;

    #[inline]
    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T> DerefMut for Seldom<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.0
    }
}
