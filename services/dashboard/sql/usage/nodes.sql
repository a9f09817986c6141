-- What the nodes $2 to $3 have used, in steps of $1 seconds. Disk and network are in bytes per second.
SELECT s.at, s.cpu_s / s.seconds AS cpus, s.memory_byte_s / s.seconds AS memory,
       s.read_bytes / s.seconds AS read, s.written_bytes / s.seconds AS written,
       s.received_bytes / s.seconds AS received, s.sent_bytes / s.seconds AS sent,
       s.stored_byte_s / s.seconds AS stored, 'node ' || s.id AS label
FROM dbos_usage.sample s
WHERE s.step_s = $1::int4 AND s.pool = 0 AND s.kind = 'node' AND s.id BETWEEN $2::int8 AND $3::int8
ORDER BY s.id, s.at
