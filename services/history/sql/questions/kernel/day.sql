-- The start and the end of a day in the session's time zone.
SELECT (extract(epoch FROM $1::text::date::timestamptz) * 1000000)::int8,
       (extract(epoch FROM ($1::text::date + 1)::timestamptz) * 1000000)::int8
