SELECT at, transaction_id, actor, action, file_name(object) AS object, block, container, identity, user_name,
       procedure_name, workflow, mount
FROM access WHERE at >= $since AND at < $until
