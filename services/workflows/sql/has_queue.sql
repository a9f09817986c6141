-- True if $1 is a registered queue, or the queue that every executor serves.
SELECT $1::text = '_dbos_internal_queue' OR EXISTS (SELECT 1 FROM {schema}.queues WHERE name = $1)
