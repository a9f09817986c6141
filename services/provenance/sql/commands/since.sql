-- The time that is the interval $1 ago, or else the time $2.
SELECT coalesce(now() - $1::text::interval, $2::text::timestamptz)::text
