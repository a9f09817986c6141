-- Scales service $2 of pool $1 to $5 replicas, unless it has left its version $3 or its $4 replicas.
SELECT sched.scale_service($1::int4, $2::text, $5::int4)
WHERE NOT EXISTS (SELECT 1 FROM sched.service_list WHERE pool = $1 AND name = $2
                  AND (version <> $3::int4 OR replicas <> $4::int4))
