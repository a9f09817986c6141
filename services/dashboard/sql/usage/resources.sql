-- What the pool, worker, job or task ($3) with the id $4 and the name $5 has used in pool $2, in steps
-- of $1 seconds. Disk and network are in bytes per second.
SELECT s.at, s.cpu_s / s.seconds AS cpus, s.memory_byte_s / s.seconds AS memory,
       s.read_bytes / s.seconds AS read, s.written_bytes / s.seconds AS written,
       s.received_bytes / s.seconds AS received, s.sent_bytes / s.seconds AS sent
FROM dbos_usage.sample s
WHERE s.step_s = $1::int4 AND s.pool = $2::int4 AND s.kind = $3::text AND s.id = $4::int8 AND s.name = $5::text
ORDER BY s.at
