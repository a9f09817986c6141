SELECT (extract(epoch FROM $1::text::interval) * 1000000)::int8
