-- A row was what its first later change found, or else what it is now.
SELECT key, content FROM (
    SELECT key, first_value(content ORDER BY at NULLS LAST, partition_id, position) AS content FROM (
        SELECT key, old_row AS content, at, partition_id, position FROM later WHERE has_key_part(key)
        UNION ALL
        SELECT key, content, NULL AS at, 0 AS partition_id, 0 AS position FROM live_row
    ) v GROUP BY key
) f WHERE content IS NOT NULL
