-- The gaps and the changes of the table $oid after a moment, archived or not.
SELECT * FROM (
    SELECT partition_id, position, at, kind, key, old_row, new_row FROM event
    WHERE lost IS NOT NULL OR (table_oid = $oid AND kind IN ('insert', 'update', 'delete', 'truncate'))
    UNION ALL
    SELECT * FROM live_event
) e WHERE at > $since
