-- How many events were not recorded since $1.
SELECT coalesce(sum(lost), 0)::int8 FROM dbos_provenance_between($1::text::timestamptz, 'infinity') WHERE kind = 'gap'
