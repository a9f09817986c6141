//! The heap of a merge. It holds the indexes of the inputs, and the caller compares their heads.

#[derive(Default)]
pub struct Heap(Vec<usize>);

impl Heap {
    pub fn new(inputs: Vec<usize>, is_less: impl Fn(usize, usize) -> bool) -> Self {
        let mut heap = Self(inputs);
        for at in (0..heap.0.len() / 2).rev() {
            heap.sift_down(at, &is_less);
        }
        heap
    }

    /// The input with the least head.
    #[inline]
    pub fn first(&self) -> Option<usize> {
        self.0.first().copied()
    }

    /// Restores the order after the first input has advanced or ended.
    #[inline]
    pub fn advanced(&mut self, has_more: bool, is_less: impl Fn(usize, usize) -> bool) {
        if !has_more {
            self.0.swap_remove(0);
        }
        self.sift_down(0, &is_less);
    }

    #[inline]
    fn sift_down(&mut self, mut at: usize, is_less: &impl Fn(usize, usize) -> bool) {
        let heap = &mut self.0;
        while 2 * at + 1 < heap.len() {
            let left = 2 * at + 1;
            let child =
                left + usize::from(left + 1 < heap.len() && is_less(heap[left + 1], heap[left]));
            if !is_less(heap[child], heap[at]) {
                break;
            }
            heap.swap(at, child);
            at = child;
        }
    }
}
