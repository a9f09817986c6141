-- Some of the $3 events after position $2 of partition $1, without those of the tables $4: the inserts
-- and updates that have the subject $5 in some field or concern the rows $6, and the deletes of the
-- transactions $7.
SELECT table_oid::int8, transaction_id, (extract(epoch FROM at) * 1000000)::int8,
       key::text, old_row::text, new_row::text
FROM dbos_provenance_feed($1::int4, $2::int8, $3::int4) e
WHERE CASE
    WHEN kind NOT IN ('insert', 'update', 'delete') OR table_oid::int8 IN (SELECT unnest($4::int8[])) THEN false
    -- A name that no database has may be an earlier name of this one.
    WHEN database_name IN (SELECT datname::text FROM pg_database WHERE datname <> current_database()) THEN false
    WHEN kind = 'delete' THEN transaction_id IN (SELECT unnest($7::int8[]))
    ELSE table_oid::text || ' ' || key::text IN (SELECT unnest($6::text[]))
         OR EXISTS (SELECT 1 FROM jsonb_each_text(e.new_row) f WHERE f.value = $5::text)
    END
