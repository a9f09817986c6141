-- Ids start again if a queue is created again, so the sender is the last one before the delivery.
SELECT r.at, last_actor(w.actor, w.at, 0) AS sender, r.actor AS receiver, r.object AS message
FROM access r JOIN access_ever w ON w.identity = r.identity AND w.at <= r.at
WHERE r.action = 'read' AND r.container LIKE 'queue:%' AND r.at >= $since AND r.at < $until
  AND w.action = 'write' AND w.container LIKE 'queue:%' AND w.at < $until
GROUP BY r.at, r.transaction_id, r.actor, r.object
