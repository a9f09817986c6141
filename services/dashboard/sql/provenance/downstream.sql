-- Where the data of node $1 went: the nearest edges of its lineage.
SELECT depth, source, target, kind, at
FROM provenance.downstream($1, $2::text::interval)
ORDER BY depth, at, source, target
LIMIT 201
