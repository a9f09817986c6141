"""A plain Ray application: it counts the primes below a million in 20 tasks."""

import math

import ray  # type: ignore[import-not-found, unused-ignore]

LIMIT = 1_000_000
STEP = 50_000


def count_primes(start: int, end: int) -> int:
    numbers = range(max(start, 2), end)
    return sum(all(n % d for d in range(2, math.isqrt(n) + 1)) for n in numbers)


if __name__ == "__main__":
    ray.init()
    task = ray.remote(count_primes)
    counts = [task.remote(start, start + STEP) for start in range(0, LIMIT, STEP)]
    print(f"{sum(ray.get(counts))} primes")
