SELECT at, transaction_id, actor, kind, table_name, key, old_row, new_row FROM event_of_node
WHERE kind IN ('insert', 'update', 'delete', 'truncate') AND at > $since ORDER BY at, partition_id, position
