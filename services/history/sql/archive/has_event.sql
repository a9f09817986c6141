-- True if the partition $1 has, or may have had, an event of the time $3 at the position $2.
SELECT count(*) > 0 FROM dbos_provenance_feed($1::int4, $2::int8 - 1, 1) e
WHERE e.kind = 'expired' OR (extract(epoch FROM e.at) * 1000000)::int8 = $3::int8
