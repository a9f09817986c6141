-- The events since $1 on the rows $3, each given as 'OID KEY', and the truncations of their tables $2.
-- Reads are included if $4.
SELECT table_oid, kind, key::text, at, partition_id, position, transaction_id, user_name, job, workflow, mount
FROM dbos_provenance_between($1, 'infinity')
WHERE database_name = current_database() AND table_oid = ANY ($2::oid[]) AND (kind <> 'read' OR $4::bool)
    AND (kind = 'truncate' OR table_oid::text || ' ' || key::text IN (SELECT unnest($3::text[])))
