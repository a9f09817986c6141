//! A histogram of latencies in microseconds, with four buckets per power of two.

/// Latencies of more than about an hour share the last bucket.
const BUCKETS: usize = 124;

#[derive(Clone)]
pub struct Histogram {
    counts: [u64; BUCKETS],
    pub max_us: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self {
            counts: [0; BUCKETS],
            max_us: 0,
        }
    }
}

impl Histogram {
    #[inline]
    pub fn record(&mut self, us: u64) {
        self.counts[bucket_of(us)] += 1;
        self.max_us = self.max_us.max(us);
    }

    /// Adds latencies to the bucket that ends at `upper_us`.
    pub fn add_bucket(&mut self, upper_us: u64, count: u64) {
        self.counts[bucket_of(upper_us.saturating_sub(1))] += count;
    }

    pub fn merge(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        self.max_us = self.max_us.max(other.max_us);
    }

    /// The upper bound and the count of each bucket that is not empty, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let used = self.counts.iter().enumerate().filter(|(_, n)| **n > 0);
        used.map(|(bucket, count)| (lower_us(bucket + 1), *count))
    }

    /// Interpolates within the bucket. None if the histogram is empty.
    pub fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let mut rank = self.counts.iter().sum::<u64>() as f64 * quantile;
        for (upper, count) in self.buckets() {
            if rank <= count as f64 {
                let lower = lower_us(bucket_of(upper - 1)) as f64;
                let us = lower + (upper as f64 - lower) * rank / count as f64;
                return Some(us.round().min(self.max_us as f64) / 1000.0);
            }
            rank -= count as f64;
        }
        None
    }
}

#[inline]
fn bucket_of(us: u64) -> usize {
    let shift = (us | 4).ilog2() - 2;
    (4 * shift as usize + (us >> shift) as usize).min(BUCKETS - 1)
}

fn lower_us(bucket: usize) -> u64 {
    match bucket {
        0..4 => bucket as u64,
        _ => (4 + bucket as u64 % 4) << (bucket / 4 - 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_latency_is_within_the_bounds_of_its_bucket() {
        for us in (0..5000).chain([1 << 20, (1 << 32) - 1]) {
            let bucket = bucket_of(us);
            assert!((lower_us(bucket)..lower_us(bucket + 1)).contains(&us));
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_are_close_to_the_exact_ones() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.quantile_ms(0.5), None);
        (1..=10_000).for_each(|us| histogram.record(us));
        assert!((histogram.quantile_ms(0.5).unwrap() - 5.0).abs() < 0.01);
        assert!((9.8..=10.0).contains(&histogram.quantile_ms(0.99).unwrap()));
    }
}
