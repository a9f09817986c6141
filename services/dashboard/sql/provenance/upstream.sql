-- Where the data of node $1 came from: the nearest recorded edges of its lineage.
-- A path names a file of the user whose files `dbos fs` shows by default.
SELECT depth, source, target, kind, at
FROM provenance.upstream(
    provenance.with_partial(
        CASE WHEN NOT starts_with($1::text, '/') THEN $1
             WHEN to_regclass('fs.access') IS NULL THEN 'file:dbos:' || $1
             ELSE 'file:' || current_user || ':' || $1 END, true),
    $2::text::interval)
ORDER BY depth, at, source, target
LIMIT 201
